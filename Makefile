# Two commands do everything on a Debian or Ubuntu machine with a Rust toolchain:
#
#   make run     installs what the build needs, builds, and starts three nodes behind one address
#   make test    installs what the tests need, and runs every check and test that a change must pass
#
# One target directory outside the clone serves everything, so that each dependency is compiled once (scripts/cargo.sh).

export CARGO_TARGET_DIR ?= $(HOME)/.cache/quartet/target
export PYTHONDONTWRITEBYTECODE := 1
CARGO := cargo
QUARTET := $(CARGO_TARGET_DIR)/release/quartet

TARGETS := help run build release setup setup-tests quick core test test-long test-kubernetes test-install test-arm64 lint fix \
  bench bench-backlog bench-users bench-fleet bench-streams bench-links chaos-table screenshots clean
.PHONY: $(TARGETS)
.DEFAULT_GOAL := help

# After `make run --`, make takes `--port 2883` for two targets and `--port=2883` for a variable.
ifeq ($(firstword $(MAKECMDGOALS)),run)
ifneq ($(filter -%,$(MAKECMDGOALS)),)
RUN_WORDS := $(wordlist 2,$(words $(MAKECMDGOALS)),$(MAKECMDGOALS))
$(foreach word,$(filter $(TARGETS),$(RUN_WORDS)),$(error `$(word)` is also a target: write make run ARGS='$(RUN_WORDS)'))
$(sort $(RUN_WORDS)): run ; @:
endif
endif
RUN_FLAGS := $(RUN_WORDS) $(foreach flag,$(filter --% -p,$(.VARIABLES)),$(flag)=$($(flag)))
# A PORT in the environment is meant for another program.
ifeq ($(origin PORT),command line)
RUN_FLAGS += --port $(PORT)
endif

help: ## Show this list
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 18
	@echo
	@echo "Another port:     make run PORT=2883"
	@echo "Any flags:        make run -- --port 2883 --nodes 5"
	@echo "                  make run ARGS='--port 2883 --nodes 5'"

run: build ## Build and start a local cluster: three nodes, clients connect to port 1883
	@$(QUARTET) dev $(strip $(RUN_FLAGS)) $(ARGS)

build: setup ## Build the binary
	scripts/cargo.sh ship build --bin quartet
	@echo "built $(QUARTET)"

# An ARCH in the environment is meant for another program.
ifeq ($(origin ARCH),command line)
release:
	$(if $(filter-out arm64,$(ARCH)),$(error no build for `$(ARCH)`: write ARCH=arm64, or leave it out for this machine))
	@program=$$(scripts/arm64.sh build) && rm -f dist/arm64/quartet[-_]* && deploy/release/build.sh "$$program" dist/arm64
else
release: build ## Make package, archive, bill of materials and checksums in dist/; with ARCH=arm64 in dist/arm64/
	@rm -f dist/quartet[-_]*
	@deploy/release/build.sh $(QUARTET) dist
endif

setup:
	@scripts/setup.sh build

setup-tests:
	@scripts/setup.sh tests

# T=NAME is a test of the program `cluster`; T=protocol/NAME and T=guides/NAME are those of the two others.
quick: PROGRAM = $(if $(findstring /,$(T)),$(firstword $(subst /, ,$(T))),cluster)
quick: setup ## The process tests that have T in their name, on an unoptimised program: make quick T=failover
	$(if $(T),,$(error say which tests: make quick T=failover))
	@scripts/cargo.sh quick build --bin quartet --test $(PROGRAM)
	@QUARTET_BIN=$(CARGO_TARGET_DIR)/quick/release/quartet scripts/runner/main.py --only '$(lastword $(subst /, ,$(T)))' quick --test $(PROGRAM)

core: ## The tests of the pure crates, and 300 seeds of the simulation
	@scripts/core.sh

test: ## Everything a change must pass: format, lints, documents, tests
	@scripts/test.sh

test-long: ## The long runs: many seeds, larger model, more tries
	@scripts/test-long.sh

test-kubernetes: build ## docs/kubernetes.md on a real Kubernetes of three machines, all on this one (as root; ten minutes)
	@tests/kubernetes/run.sh

test-install: release ## Install the release on bare systems, and time it (as root)
	@tests/install/run.sh dist $(ARGS)
	@tests/install/production.sh dist/quartet_*.deb

test-arm64: build ## Chaos in a cluster of x86-64 and arm64 nodes, under qemu
	@program=$$(scripts/arm64.sh build) && tests/arm64/run.sh $(QUARTET) "$$program" $(ARGS)

lint: ## Format check, lints and documents, without running tests
	@scripts/setup.sh lint
	@scripts/lint.sh

fix: ## Format the code
	$(CARGO) fmt --all

bench: build ## Three nodes beside Mosquitto, NATS and RabbitMQ, in one run (docs/bench.md)
	@scripts/setup.sh bench
	@benches/setup.sh
	@benches/table.py $(ARGS)

screenshots: setup-tests build ## Take the pictures of docs/console.md again
	@NODE_PATH=$$(tests/clients/setup.sh browser) node tests/browser/console/screenshots.cjs $(QUARTET) 4883 $(ARGS)

bench-backlog: build ## Memory and speed with long queues (docs/measurements.md)
	@benches/backlog.py $(QUARTET) $(ARGS)

bench-users: build ## A fleet that comes back, and a million users (docs/measurements.md)
	@benches/users.py $(QUARTET) $(ARGS)

bench-fleet: build ## 50,000 connections, and their return after a kill (docs/measurements.md)
	@benches/fleet.py $(QUARTET) $(ARGS)

bench-streams: build ## Streams, work queues and delayed messages (docs/measurements.md)
	@benches/streams.py $(QUARTET) $(ARGS)

bench-links: setup-tests build ## Links to PostgreSQL, Kafka and a second cluster (docs/measurements.md)
	@benches/links.py $(QUARTET) $(ARGS)

chaos-table: build ## The same faults against Quartet and others (docs/measurements.md)
	@benches/chaos.py $(ARGS)

clean: ## Remove what was built
	$(CARGO) clean
