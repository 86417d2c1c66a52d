# Runs .ci/run for every change. Each week and for a tag, runs every test and keeps the tested packages.
name: Check

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 3 * * 1"

permissions:
  contents: read

env:
  DDHCP_REQUIRE_ALL: "1"
  IS_FULL_RUN: ${{ github.ref_type == 'tag' || github.event_name == 'schedule' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: debian:12 # the compiled wheel needs at least its builder's glibc
      options: --privileged --init # the tests create namespaces, and wait for daemons to be reaped
    steps:
      # Without git, the checkout would have no history. The workspace belongs to the runner's user.
      - name: Install the build tools
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends build-essential ca-certificates git netbase procps \
            python3-venv
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
          git config --system --add safe.directory "$GITHUB_WORKSPACE/.git"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests run earlier releases
          persist-credentials: false
      - name: Compare the tag with the version
        if: github.ref_type == 'tag'
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" pyproject.toml
      - name: Allow user namespaces, which the runner's Ubuntu restricts
        run: sysctl --ignore kernel.apparmor_restrict_unprivileged_userns=0
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install the project's Python where every user can run it
        run: |
          micromamba create --quiet --yes --prefix /opt/python -c conda-forge "python=$(cat .python-version)"
          ln -s /opt/python/bin/python3.?? /usr/local/bin
      - run: make sim
      - if: env.IS_FULL_RUN != 'true'
        run: .ci/run
      - if: env.IS_FULL_RUN == 'true'
        run: make test-all
      - if: env.IS_FULL_RUN == 'true'
        uses: actions/upload-artifact@v6
        with:
          name: packages
          path: dist/
          if-no-files-found: error
