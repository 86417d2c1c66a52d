# `make help` lists the targets. A Debian with Python 3.15 and make is enough to start from.

ifneq ($(shell uname -s),Linux)
$(error ddhcp runs only on Linux; use a Linux container or virtual machine)
endif

VENV := .venv
BIN := $(VENV)/bin
WITH_VENV := PATH="$(CURDIR)/$(BIN):$$PATH"
# Namespace tests mostly wait for protocol timers, so they get more workers than there are cores.
JOBS ?= $(shell nproc)
NETNS_JOBS ?= 4
# The flood test runs alone: it needs one core for the flood and one for the server.
FLOOD_TEST := tests/netns/test_client_flood.py
# These only compute, and have no timeouts, so .ci/run lets them fill the pauses of the others.
MODEL_TESTS := tests/model tests/sim tests/core
# test-compiled runs these on the compiled build, so test-packages does not repeat their slow tests on the sources.
COMPILED_TESTS := tests/dhcp tests/dhcp6 tests/swarm tests/daemon tests/settings tests/setup tests/store tests/scenarios
# Of their quick tests, which have passed on the sources, CI repeats only those of compiled modules.
PACKET_PATH_TESTS := tests/dhcp tests/dhcp6 tests/swarm tests/store tests/scenarios tests/daemon/links \
	tests/daemon/test_effect_runner.py
PYTEST_ARGS ?=
PYTEST := $(BIN)/python -m pytest --dist worksteal
ON_COMPILED := -o pythonpath="build/compiled tests"
# Importing schemathesis would cost each worker seconds.
SLOW_NETNS := -m "slow and netns" -p no:schemathesis
FRESH_SEED := $${DDHCP_SEED:-$$(shuf -i 2-999999999 -n 1)}
STAGES ?=
SOAK_ARGS ?=
EVALUATION_ARGS ?=
SIM_ARGS ?= --seeds 20 --nodes 5 --clients 12
BENCH_ARGS ?=
# With 0, as in .ci/run, the tests marked `repetition` are left out, and what only they need is not built.
export DDHCP_REPETITIONS ?= 1
for_repetitions = $(if $(filter 0,$(DDHCP_REPETITIONS)),,$1)
SOURCES := $(shell find src/ddhcp -name '*.py')
SCRIPTS = $(shell grep -rlIE '^.(!.*[/ ](ba)?sh$$|!/bin/sh| shellcheck shell=)' .ci install model packaging tools)

# tools/unpack puts the programs that tests and builds need here. Nothing is installed on the host.
export PATH := $(CURDIR)/build/programs/bin:$(PATH):/usr/sbin:/sbin
# The tests start hundreds of Python processes.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: bench-setup evaluation flood fuzz kill-test mutation performance
.PHONY: help venv venv-dev demo test check format lint types docs site sim scenarios bench soak lock wheel pages deb clean
.PHONY: compiled test-all test-slow test-network test-emulated test-packages test-compiled
.PHONY: test-models test-flood test-programs quick-programs costly-tests
.DEFAULT_GOAL := help

help: ## list the targets
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/^([a-z-]+):.*## */  make \1\t/' | expand -t 18

venv: $(VENV)/runtime.stamp ## build .venv with ddhcp in it, from the lock file

venv-dev: $(VENV)/dev.stamp ## add the development tools to .venv

$(VENV)/runtime.stamp: requirements/runtime.lock pyproject.toml
	@tools/venv

# Installs a dependency group of pyproject.toml. uv takes a fraction of pip's time, but does not read pip's
# configuration, which may name the only reachable index. It writes no bytecode, since most modules are never imported.
LOCKED := --quiet --require-hashes --constraint requirements/dev.lock
install_group = tools/as-owner $(BIN)/uv pip install $(LOCKED) --python $(VENV) --group $1 || \
	tools/as-owner $(BIN)/pip install $(LOCKED) --disable-pip-version-check --group $1

$(VENV)/test.stamp: requirements/dev.lock $(VENV)/runtime.stamp
	@echo "Installing the development tools into $(VENV)"
	@tools/as-owner $(BIN)/pip install $(LOCKED) --disable-pip-version-check uv
	@$(call install_group,test)
	@tools/as-owner touch $@

$(VENV)/%.stamp: $(VENV)/test.stamp
	@$(call install_group,$*)
	@tools/as-owner touch $@

# The libraries of the wheel, and of the last release's, so that the tests of an installation need no network.
# A shallow clone lacks that release, and skips its tests.
LAST_RELEASE = $(shell sed -n 's/^    "[0-9.]*": "\(.*\)",$$/\1/p' tests/support/releases.py | tail -n 1)
DOWNLOAD := download --quiet --disable-pip-version-check --dest build/wheels --require-hashes -r
build/wheels.stamp: $(VENV)/runtime.stamp
	@$(BIN)/pip $(DOWNLOAD) requirements/runtime.lock
	@git show $(LAST_RELEASE):requirements/runtime.lock | $(BIN)/pip $(DOWNLOAD) /dev/stdin
	@touch $@

# Debian's Python for other architectures, which the tests run in emulation.
build/roots.stamp: tools/debian-root
	@echo "Unpacking Python for other architectures"
	@tools/debian-root forky armhf build/roots/armhf python3.15
	@tools/debian-root forky s390x build/roots/s390x python3.15
	@touch $@

build/packages.stamp: setup.py pyproject.toml packaging/wheels $(SOURCES) | pages
	@rm -f dist/*.whl
	@$(WITH_VENV) packaging/wheels dist
	@touch $@

# No stable Debian has Kea 3.0, so only a repetition uses it.
build/kea3.stamp: tools/debian-root
	@tools/debian-root forky $$(dpkg --print-architecture) build/roots/kea3 kea-dhcp4-server
	@touch $@

# Kea's shell, other clients of its API, Ansible, and the API server of Kubernetes.
build/automation.stamp: tools/debian-root $(VENV)/test.stamp
	@echo "Unpacking the automation tools"
	@$(call install_group,automation --upgrade --target build/automation)
	@tools/debian-root trixie $$(dpkg --print-architecture) build/roots/kea-shell kea-ctrl-agent
	@command -v micromamba >/dev/null || { echo "kube-apiserver comes from conda-forge; install micromamba" >&2; exit 1; }
	@micromamba create --quiet --yes --no-deps --root-prefix "$(CURDIR)/build/conda" --name kubernetes -c conda-forge \
		kubernetes-server=1.34
	@touch $@

build/system.stamp: tools/debian-system
	@tools/unpack image
	@echo "Installing a Debian with Python 3.15"
	@tools/debian-system build/roots/system
	@touch $@

build/image.stamp: build/system.stamp $(VENV)/dev.stamp tools/container-image tools/podman \
		$(wildcard packaging/container/*) $(SOURCES)
	@echo "Building the container image"
	@tools/container-image build/roots/system build/image
	@touch $@

build/compiled.stamp: build/packages.stamp
	@rm -rf build/compiled
	@$(BIN)/pip install --quiet --disable-pip-version-check --no-deps --target build/compiled dist/*manylinux*.whl
	@cp -r src/ddhcp/sim build/compiled/ddhcp
	@touch $@

compiled: build/compiled.stamp ## build the wheels, and unpack the compiled one in build/compiled, with the simulator

demo: venv ## watch a client keep its address while it roams through a mesh of three nodes
	@tools/as-owner tools/unpack demo || echo "Going on with the programs that this machine has."
	@./network-test demo

quick-programs:
	@tools/as-owner tools/unpack test || echo "Going on with the programs that this machine has."

test: ## run the quick tests, with real DHCP clients in network namespaces
	@$(MAKE) --no-print-directory --jobs 2 $(VENV)/test.stamp quick-programs
	@PYTHONPATH=tests tools/as-owner --stay-root $(BIN)/python -m support.quick_tests $(JOBS) $(NETNS_JOBS) $(PYTEST_ARGS)

costly-tests: $(VENV)/test.stamp quick-programs ## list the quick tests that do too much work as slow (PYTEST_ARGS=FILE for some)
	@$(PYTEST) -n $(JOBS) -m "not slow and not netns" --hypothesis-profile=quick --costly=list $(PYTEST_ARGS)

test-all: ## run .ci/run with all repetitions and a fresh seed (as root; DDHCP_SEED=N repeats a run, STAGES=... a part)
	@DDHCP_REPETITIONS=1 DDHCP_SEED=$(FRESH_SEED) .ci/run $(STAGES)

# Downloads ahead of the slow tests, so that no program is replaced while a test uses it.
test-programs: build/automation.stamp build/wheels.stamp $(call for_repetitions,build/kea3.stamp build/roots.stamp)
	@for groups in test "test slow" deb image; do tools/unpack $$groups || exit; done
	@tools/vm

test-slow: test-network test-emulated test-models test-packages test-compiled test-flood ## run the tests marked slow (as root)

# These need no build, so .ci/run compiles while they wait for their timers.
test-network: venv-dev build/automation.stamp $(call for_repetitions,build/kea3.stamp)
	@tools/unpack test slow
	@$(PYTEST) -n $(NETNS_JOBS) $(SLOW_NETNS) tests/netns --ignore $(FLOOD_TEST) $(PYTEST_ARGS)

test-emulated: venv-dev ## run the tests that need batman-adv, VLANs, bonds, WireGuard or a power cut, under an emulated kernel
	@tools/unpack test
	@$(BIN)/python -m pytest tests/emulated $(PYTEST_ARGS)

# The compiled core plays long simulations in less than half the time. The core's quick tests run on both builds.
test-models: compiled ## run the tests of the core and the simulator with the compiled package, and SPIN
	@tools/unpack test slow
	@status=0; \
	PYTHONPATH="$(CURDIR)/build/compiled" $(PYTEST) -n $(JOBS) $(ON_COMPILED) -m "slow and not interpreted" \
		$(MODEL_TESTS) $(PYTEST_ARGS) || status=1; \
	$(PYTEST) -n $(JOBS) -m "slow and interpreted" $(MODEL_TESTS) $(COMPILED_TESTS) $(PYTEST_ARGS) || status=1; \
	$(PYTEST) -n $(JOBS) $(ON_COMPILED) -m "not interpreted and not slow" tests/core $(PYTEST_ARGS) || status=1; \
	exit $$status

test-packages: venv-dev deb pages compiled build/wheels.stamp build/image.stamp \
		$(call for_repetitions,build/roots.stamp)
	@tools/unpack test slow
	@status=0; \
	$(PYTEST) -n $(NETNS_JOBS) $(SLOW_NETNS) --ignore tests/netns $(PYTEST_ARGS) || status=1; \
	$(PYTEST) -n $(JOBS) -m "slow and not netns and not emulated" $(PYTEST_ARGS) \
		$(addprefix --ignore ,$(MODEL_TESTS) $(COMPILED_TESTS)) || status=1; \
	exit $$status

test-flood: venv-dev
	@tools/unpack test
	@DDHCP_REPETITIONS=1 $(BIN)/python -m pytest $(FLOOD_TEST) $(PYTEST_ARGS)

test-compiled: compiled ## run the tests of the codecs and the daemon with the compiled package
	@tools/unpack test slow
	@status=0; \
	$(PYTEST) -n $(JOBS) $(ON_COMPILED) -m "slow and not interpreted" $(COMPILED_TESTS) $(PYTEST_ARGS) || status=1; \
	$(PYTEST) -n $(JOBS) $(ON_COMPILED) -m "not slow and not interpreted" $(PYTEST_ARGS) \
		$(or $(call for_repetitions,$(COMPILED_TESTS)),$(PACKET_PATH_TESTS)) || status=1; \
	exit $$status

check: lint types site test sim ## format, lint, strict types, manual, quick tests, a short simulation

scenarios: venv-dev ## regenerate the expected output in tests/scenarios (then review the diff)
	@$(BIN)/python -m pytest -q tests/scenarios --rewrite-scenarios

format: venv-dev ## format the code
	@$(BIN)/ruff format .
	@$(BIN)/ruff check --fix .

# A machine without Node.js 26 gets conda-forge's.
WITH_NODE := PATH="$(CURDIR)/build/node/envs/node/bin:$$PATH"
HAS_NODE := $(WITH_NODE) node -e 'process.exit(+(parseInt(process.versions.node) < 26))' 2>/dev/null
NPM := $(WITH_NODE) tools/as-owner npm --no-audit --no-fund --no-update-notifier --ignore-scripts --loglevel error
build/eslint.stamp: $(wildcard tools/eslint/*)
	@$(HAS_NODE) || command -v micromamba >/dev/null || \
		{ echo "ESLint needs Node.js 26; install it, or micromamba" >&2; exit 1; }
	@$(HAS_NODE) || \
		tools/as-owner micromamba create --quiet --yes --root-prefix "$(CURDIR)/build/node" --name node -c conda-forge nodejs=26
	@tools/as-owner mkdir -p build/eslint
	@tools/as-owner cp $^ build/eslint
	@$(NPM) ci --prefix build/eslint
	@tools/as-owner touch $@

lint: venv-dev build/eslint.stamp ## check format and style of Python, shell and JavaScript
	@$(BIN)/ruff format --check .
	@$(BIN)/ruff check .
	@tools/as-owner tools/unpack lint
	@shellcheck --external-sources --source-path=SCRIPTDIR $(SCRIPTS)
	@$(WITH_NODE) build/eslint/node_modules/.bin/eslint --config build/eslint/eslint.config.mjs src/ddhcp

types: venv-dev ## check types
	@$(BIN)/mypy

docs: venv-dev ## regenerate the reference pages
	@$(BIN)/python tools/documents.py

evaluation: compiled $(VENV)/evaluation.stamp ## measure simulated swarms, write docs/development/evaluation.md (EVALUATION_ARGS="--seeds 1" for less)
	@mkdir -p build
	@rm -f build/mixed.jsonl
	@PYTHONPATH="$(CURDIR)/build/compiled" $(BIN)/ddhcp-sim --classic 0.5 --seeds 40 --nodes 4 --clients 12 --json build/mixed.jsonl
	@PYTHONPATH="$(CURDIR)/build/compiled" $(BIN)/python -m ddhcp.sim.evaluate --mixed build/mixed.jsonl $(EVALUATION_ARGS)

sim: venv-dev ## simulate small swarms for a while (SIM_ARGS="--seeds 1000 --jobs 4" for more)
	@$(BIN)/ddhcp-sim $(SIM_ARGS)

# PostgreSQL starts itself through a shell.
build/kea.stamp: tools/debian-root
	@echo "Unpacking Kea 3.0 and PostgreSQL"
	@rm -rf build/roots/kea
	@tools/debian-root forky $$(dpkg --print-architecture) build/roots/kea kea-dhcp4-server kea-dhcp6-server \
		kea-admin postgresql dash
	@touch $@

bench-setup: venv-dev build/kea.stamp compiled ## download and compile all that `make bench` needs
	@tools/unpack bench

bench: bench-setup ## benchmark ddhcp against other DHCP servers (as root, on an idle machine)
	@$(BIN)/python -m bench $(BENCH_ARGS)

performance: venv-dev ## write the results of the latest `make bench` into the performance page, bench/RESULTS.md and README.md
	@$(BIN)/python -m bench.document

KILLS ?= 1000
kill-test: venv-dev ## kill the daemon under load, KILLS=1000 times, and check that no acknowledged lease is lost
	@$(BIN)/python -m bench.kills --kills $(KILLS)

EXAMPLES ?= 20000
fuzz: venv-dev ## fuzz the parsers and the core with a fresh seed (EXAMPLES=200000 for longer, PYTEST_ARGS="-k dhcp6")
	@DDHCP_FUZZ_EXAMPLES=$(EXAMPLES) DDHCP_SEED=$(FRESH_SEED) $(PYTEST) -n $(JOBS) tests/fuzz --patience=0 $(PYTEST_ARGS)

MUTATION_ARGS ?=
mutation: venv-dev $(VENV)/mutation.stamp ## plant small bugs, and list those that no test finds (MUTATION_ARGS="outbox store")
	@$(BIN)/python tools/mutate.py --jobs $(JOBS) $(MUTATION_ARGS)

PACKETS ?= 1000000
flood: venv-dev ## send a daemon a million malformed packets (PACKETS=20000 for fewer; as root)
	@$(BIN)/python -m bench.flood --debug --packets $(PACKETS)

soak: venv-dev ## run a mesh and a pair under faults for an hour each (SOAK_ARGS="--minutes 5" for a short one)
	@tools/unpack test
	@PYTHONPATH="$(CURDIR)/tests" $(BIN)/python -m support.soak $(SOAK_ARGS)
	@PYTHONPATH="$(CURDIR)/tests" $(BIN)/python -m support.soak --pair $(SOAK_ARGS)

site: $(VENV)/docs.stamp ## build the manual as HTML in site/
	@mkdir -p build
	@NO_MKDOCS_2_WARNING=1 $(BIN)/mkdocs build --strict >build/site.log 2>&1 || { cat build/site.log >&2; exit 1; }

wheel: build/packages.stamp ## build the wheels in dist/: compiled for this architecture, and pure Python
	@ls dist/*.whl

pages: venv-dev ## write the man pages and shell completions to build/pages
	@$(BIN)/python packaging/pages.py build/pages

build/deb.stamp: build/packages.stamp packaging/deb packaging/launcher README.md CHANGELOG.md \
		$(shell find docs $(addprefix packaging/,debian examples grafana prometheus systemd) -type f)
	@tools/unpack deb
	@rm -f dist/*.deb
	@for wheel in dist/*.whl; do $(WITH_VENV) packaging/deb $$wheel build/pages dist || exit; done
	@touch $@

deb: build/deb.stamp ## build the Debian packages in dist/: pure Python, and compiled for this machine

LOCK := $(BIN)/uv pip compile --quiet --universal --generate-hashes --no-emit-index-url --no-header --no-annotate \
	pyproject.toml --extra etcd --group build
lock: venv-dev build/eslint.stamp ## bring the lock files up to date with pyproject.toml and tools/eslint/package.json
	@$(LOCK) -o requirements/runtime.lock
	@$(LOCK) $(addprefix --group ,test dev automation docs evaluation mutation) --constraint requirements/runtime.lock \
		-o requirements/dev.lock
	@$(NPM) install --prefix tools/eslint --package-lock-only --omit-lockfile-registry-resolved

clean: ## remove everything that was built
	rm -rf $(VENV) build dist site src/*.egg-info .mypy_cache .ruff_cache .pytest_cache .hypothesis
	find . -name __pycache__ -type d -prune -exec rm -rf {} +
