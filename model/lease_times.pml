/* Which lease time a wait follows when the operator changes it (docs/protocol.md, "Lease times and waits").
 *
 * Property: the address is never leased to two clients at once (the assertion in the waiter's last step).
 *
 * One server leases the address to client 1 without the waiter's knowledge, and is lost. The waiter leases the address
 * to client 2 when its wait is over. A third server, the witness, may pass the configuration on. The operator changes
 * the default lease time at any running server, and may move client 1 into a class with a longer one, which the wait
 * follows only if the stored binding shows it. README.md lists the assumptions.
 */

#ifndef MET
#define MET 1 /* 0: the waiter joins through the witness, and never meets the lost server */
#endif

/* Each rule can be left out with -DWITHOUT=NAME. */
#define KNOWN_LEASE_TIME 1     /* no lease is longer than the lease time at the last synchronisation */
#define RAISE_MAY_BE_OLD 2     /* a longer time counts for an earlier loss, unless the partners have agreed in between */
#define LOWERING_NEEDS_ALL 3   /* the former time counts until every server that is not down has the shorter one */
#define LOWERING_OUTWAITS 4    /* and then for as long as its leases last */
#define STORED_LEASES_COUNT 5  /* a server that joins allows for the lease time of the leases that it receives */
#define BINDING_KEEPS_TERM 6   /* a server that misses the waiter gives a class's time only if the binding has it */
/* An assumption, which can be left out in the same way. */
#define LONG_LEASE_IS_STORED 7 /* if the time is lowered before the waiter joins, the witness stores a longer lease */
#if defined(WITHOUT) && !WITHOUT
#error WITHOUT names no rule or assumption
#endif
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(name) (WITHOUT != name)
#define NEEDS(name, condition) (WITHOUT == name || (condition))

#define SHORT 1 /* ticks */
#define LONG 3
#define OF_CLASS 4
#define EDITS 3

#define WAITER 0
#define WITNESS 1
#define LOST 2

bit runs[3] = 1;
bit is_long[3]; /* the configured lease time */
byte version[3], edits;
bit knows_long; /* the lost server's lease time at its last synchronisation with the waiter, or else with the witness */
bit witness_stores_long;
bit is_in_class;
bit is_declared;
byte down_for;

/* The waiter's. */
bit has_joined = MET;
bit is_witness_down;
bit stores_class_term;
bit witness_agrees, lost_agrees; /* since the waiter's last edit */
bit has_agreed_after_loss;
bit long_counts, is_long_in_use;
byte long_for; /* ticks since the long time went out of use, counted down */

/* The ground truth. */
byte holder_remaining;

#define STEP d_step {
#define END ; retire_long() }

#define less(a) (a - (a > 0))
#define larger(a, b) (a > b -> a : b)
#define do_all_agree ((witness_agrees || is_witness_down) && (lost_agrees || is_declared))
#define is_raise_new (has_agreed_after_loss || is_declared && is_witness_down)
#define shortest_wait (stores_class_term -> OF_CLASS : SHORT)
#define has_waited (down_for >= shortest_wait && !(long_counts && down_for < LONG && (is_long_in_use || long_for)))

inline allow_for_long(counts) {
    long_counts = long_counts || counts;
    is_long_in_use = 1
}

inline retire_long() {
    if
    :: is_long_in_use && !is_long[WAITER] && NEEDS(LOWERING_NEEDS_ALL, do_all_agree) ->
        is_long_in_use = 0;
        long_for = (RULE(LOWERING_OUTWAITS) -> LONG : 0)
    :: else
    fi
}

inline configure(at, value, number) {
    if
    :: at == WAITER && value != is_long[WAITER] ->
        witness_agrees = 0;
        lost_agrees = 0;
        if
        :: value -> allow_for_long((!is_declared || RULE(RAISE_MAY_BE_OLD) && !is_raise_new))
        :: else
        fi
    :: else
    fi;
    is_long[at] = value;
    version[at] = number
}

inline share(a, b) {
    if
    :: version[a] < version[b] -> configure(a, is_long[b], version[b])
    :: version[b] < version[a] -> configure(b, is_long[a], version[a])
    :: else
    fi
}

inline edit(at) {
    printf("the operator changes the lease time at server %d\n", at);
    edits++;
    configure(at, !is_long[at], edits)
}

active proctype operator() {
end:
    do
    :: STEP edits < EDITS && has_joined -> edit(WAITER) END
    :: STEP edits < EDITS && runs[LOST] -> edit(LOST) END
    :: STEP edits < EDITS && runs[WITNESS] &&
            NEEDS(LONG_LEASE_IS_STORED, has_joined || !knows_long || witness_stores_long) -> edit(WITNESS) END
    :: STEP MET && !is_in_class ->
        printf("the operator changes the lease time of client 1 by a class\n");
        is_in_class = 1 END
    :: STEP !runs[LOST] && !is_declared ->
        printf("the lost server is declared down\n");
        is_declared = 1 END
    :: STEP !runs[WITNESS] && has_joined ->
        printf("the witness is declared down\n");
        is_witness_down = 1 END
    od
}

active proctype lost_server() {
end:
    do
    :: STEP runs[LOST] ->
        printf("the server leases the address to client 1\n");
        holder_remaining = larger(holder_remaining,
            (is_long[LOST] && NEEDS(KNOWN_LEASE_TIME, knows_long) -> LONG : SHORT)) END
    :: STEP runs[LOST] && is_in_class && NEEDS(BINDING_KEEPS_TERM, stores_class_term) ->
        printf("the server renews for the time of the class, and misses the waiter\n");
        holder_remaining = OF_CLASS END
    :: STEP runs[LOST] && is_in_class ->
        printf("the server renews for the time of the class, and the waiter stores that\n");
        holder_remaining = OF_CLASS;
        stores_class_term = 1 END
    :: STEP MET && runs[LOST] ->
        printf("the server answers the waiter\n");
        share(LOST, WAITER);
        knows_long = is_long[LOST];
        lost_agrees = 1 END
    :: STEP runs[LOST] && runs[WITNESS] && (MET || !has_joined) ->
        printf("the server synchronises with the witness\n");
        share(LOST, WITNESS);
        if /* the witness passes its leases on to a waiter that joins */
        :: !MET -> knows_long = is_long[LOST]; holder_remaining = 0; witness_stores_long = 0
        :: else
        fi END
    :: STEP !MET && runs[LOST] && runs[WITNESS] && !has_joined && knows_long ->
        printf("the witness stores a long lease of another address\n");
        witness_stores_long = 1 END
    :: STEP runs[LOST] ->
        printf("the server fails\n");
        runs[LOST] = 0 END
    od
}

active proctype witness() {
end:
    do
    :: STEP
        printf("the witness stops or starts\n");
        runs[WITNESS] = !runs[WITNESS] END
    :: STEP runs[WITNESS] ->
        printf("the witness answers the waiter, which joins if it is new\n");
        is_witness_down = 0;
        share(WITNESS, WAITER);
        if
        :: !has_joined && witness_stores_long && RULE(STORED_LEASES_COUNT) -> allow_for_long(1)
        :: else
        fi;
        has_joined = 1;
        witness_agrees = 1;
        has_agreed_after_loss = is_declared END
    od
}

active proctype waiter() {
end:
    do
    :: STEP has_joined && has_waited ->
        printf("the waiter leases the address to client 2\n");
        assert(holder_remaining == 0) END
    :: STEP
        printf("tick\n");
        down_for = down_for + (is_declared && down_for < OF_CLASS);
        long_for = less(long_for);
        holder_remaining = less(holder_remaining) END
    od
}
