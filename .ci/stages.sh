# Functions for .ci/run, which run commands as named stages, and report their output, times and failures.

RESULTS=build/ci
rm -rf "$RESULTS"
mkdir -p "$RESULTS"
trap 'for id in $(jobs -p); do kill -- "-$id" 2>/dev/null || true; done' EXIT

# stage NAME COMMAND...: run the command, and print its output when it ends. A failure does not end the script.
stage() {
    local name=$1 began=$SECONDS result=passed
    shift
    echo "=== $name starts at $(minutes "$began")"
    "$@" >"$RESULTS/$name.log" 2>&1 </dev/null || result=FAILED
    record "$name" "$result" "$began"
}

# after "NAME..." stage NAME COMMAND...: wait for these stages, and run the stage if all have passed.
after() {
    local needed
    for needed in $1; do
        await "$needed"
        if ! has_passed "$needed"; then
            echo "The stage $3 needs the stage $needed." >"$RESULTS/$3.log"
            record "$3" "NOT RUN" "$SECONDS"
            return
        fi
    done
    "${@:2}"
}

# beside COMMAND...: run a stage in the background.
beside() {
    set -m # a process group, to end the job with all its children
    "$@" &
    set +m
}

await() {
    until [ -e "$RESULTS/$1.result" ]; do sleep 0.2; done
}

has_passed() {
    grep -qx passed "$RESULTS/$1.result"
}

# record NAME RESULT BEGAN
record() {
    local line
    line=$(printf '%-9s %-7s %6s  (from %s)' "$1" "$2" "$(minutes $((SECONDS - $3)))" "$(minutes "$3")")
    {
        flock 9
        echo "$line" >&9
        echo "$2" >"$RESULTS/draft"
        mv "$RESULTS/draft" "$RESULTS/$1.result"
        cat "$RESULTS/$1.log"
        echo "=== $line"
    } 9>>"$RESULTS/summary"
}

minutes() {
    printf '%d:%02d' $(($1 / 60)) $(($1 % 60))
}

# Print the failed tests and the time of each stage, and fail unless all stages have passed.
summarize() {
    local failed
    wait
    echo
    grep -ahE '^(FAILED|ERROR) tests/' "$RESULTS"/*.log || true
    cat "$RESULTS/summary"
    echo "$(minutes "$SECONDS") in all, with DDHCP_SEED=$DDHCP_SEED"
    failed=$(awk '$2 != "passed" { printf " %s", $1 }' "$RESULTS/summary")
    if [ -n "$failed" ]; then
        echo "Failed stages:$failed"
        return 1
    fi
}
