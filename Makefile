# Two commands get you started on Linux with a Rust toolchain:
#
#   make run     installs what the build needs, makes the quick build, and starts three nodes behind one address
#   make test    runs the tests that need nothing more
#
# Both call plain cargo, so `cargo run -- dev` and `cargo test` share what they compile.

export PYTHONDONTWRITEBYTECODE := 1
CARGO := cargo
BUILT := $(or $(CARGO_TARGET_DIR),target)
QUICK := $(BUILT)/debug/quartet
QUARTET := $(BUILT)/release/quartet

# A CXX in the environment, as conda sets one, would take the place of scripts/cxx.sh. So that script calls it instead.
ifeq ($(origin CXX) $(words $(CXX)),environment 1)
export QUARTET_CXX := $(CXX)
unexport CXX
endif

# With huge pages for its heap, rustc needs about a twentieth less time. Its allocator has that option only on Linux.
ifeq ($(shell uname -s),Linux)
export MALLOC_CONF ?= thp:always,metadata_thp:always
endif

TARGETS := $(sort $(shell sed -n 's/^\([a-z][a-z0-9-]*\):.*/\1/p' $(lastword $(MAKEFILE_LIST))))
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
	@grep -hE '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 18
	@echo
	@echo "Another port:     make run PORT=2883"
	@echo "Any flags:        make run -- --port 2883 --nodes 5"
	@echo "                  make run ARGS='--port 2883 --nodes 5'"

run: build-quick ## Start a local cluster of the quick build: three nodes, clients connect to port 1883
	@$(QUICK) dev $(strip $(RUN_FLAGS)) $(ARGS)

build-quick: ## Make the quick build, target/debug/quartet
	@scripts/setup.sh build
	@scripts/prebuilt-rocksdb.sh start
	$(CARGO) build --locked --bin quartet

build: ## Make the release build: optimised, with RocksDB and OpenSSL compiled in
	@scripts/setup.sh build
	OPENSSL_NO_VENDOR=0 $(CARGO) build --locked --release --bin quartet
	@echo "built $(QUARTET)"

build-pgo: ## Make the profile-guided build: the release build, optimised again for a recorded load
	@scripts/setup.sh pgo
	@scripts/pgo.sh $(QUARTET)

# PGO=no leaves it out of a release, and PGO=yes has the benchmarks measure it.
$(if $(filter-out yes no,$(PGO)),$(error write PGO=yes or PGO=no, not `$(PGO)`))
RELEASED := $(if $(filter no,$(PGO)),build,build-pgo)
MEASURED := $(if $(filter yes,$(PGO)),build-pgo,build)

# An ARCH in the environment is meant for another program.
ifeq ($(origin ARCH),command line)
release: setup
	$(if $(filter-out arm64,$(ARCH)),$(error no build for `$(ARCH)`: write ARCH=arm64, or leave it out for this machine))
	@program=$$(scripts/arm64.sh build) && scripts/test-release.sh "$$program" arm64 && \
	  rm -f dist/arm64/quartet[-_]* && deploy/release/build.sh "$$program" dist/arm64
else
release: setup $(RELEASED) ## Test the profile-guided build, and package it in dist/; also with PGO=no or ARCH=arm64
	@scripts/test-release.sh $(QUARTET)
	@rm -f dist/quartet[-_]*
	@deploy/release/build.sh $(QUARTET) dist
endif

setup: ## Install what the quick build needs, for plain cargo
	@scripts/setup.sh build
	@scripts/prebuilt-rocksdb.sh install

setup-tests:
	@scripts/setup.sh tests

# T=NAME is a test of the programs `cluster` and `exactly_once`; T=protocol/NAME and T=guides/NAME are those of the two others.
quick: PROGRAMS = $(if $(findstring /,$(T)),$(firstword $(subst /, ,$(T))),cluster exactly_once)
quick: setup ## The process tests that have T in their name: make quick T=failover
	$(if $(T),,$(error say which tests: make quick T=failover))
	scripts/edit.sh test $(addprefix --test ,$(PROGRAMS)) '$(lastword $(subst /, ,$(T)))'

core: setup ## The tests of the pure crates, and 300 seeds of the simulation
	@scripts/core.sh

test: setup ## Unit and property tests, the protocol, and nodes killed at each step of the handshakes
	@scripts/test.sh

test-all: setup ## All other checks: lints, each feature on a cluster, client libraries, browsers, databases, guides, the upgrade
	@scripts/test-all.sh $(ARGS)

test-long: setup build ## The long runs, on the release build: many seeds, larger model, more tries
	@QUARTET_BIN=$(abspath $(QUARTET)) scripts/test-long.sh

test-kubernetes: build-quick ## docs/kubernetes.md on a real Kubernetes of three machines, all on this one (as root)
	@tests/deploy/kubernetes/run.sh

test-install: release ## Install the release on bare systems, and time it (as root)
	@tests/deploy/install/run.sh dist $(ARGS)
	@tests/deploy/install/production.sh dist/quartet_*.deb

test-arm64: build ## Chaos in a cluster of x86-64 and arm64 nodes, under qemu
	@program=$$(scripts/arm64.sh build) && tests/deploy/arm64/run.sh $(QUARTET) "$$program" $(ARGS)

check-mac: ## Check on Linux that the program compiles for macOS
	@scripts/check-mac.sh

lint: setup ## Format check, lints and documents, without running tests
	@scripts/setup.sh lint
	@scripts/lint.sh

proto: setup ## Generate proto/peer.rs from proto/peer.proto
	QUARTET_BLESS=1 $(CARGO) check --locked --features quartet-replica/generate --lib

fix: ## Format the code
	$(CARGO) fmt --all

bench: $(MEASURED) ## Three nodes, and one, beside other brokers, in one run (benches/README.md)
	@scripts/setup.sh bench
	@benches/setup.sh
	@benches/table.py $(ARGS)

site: ## Build the manual as a website with search, in target/site, and check its links
	@deploy/release/website.py $(ARGS)

screenshots: setup-tests build-quick ## Take the pictures of README.md and docs/console.md again
	@NODE_PATH=$$(tests/clients/setup.sh browser) node tests/clients/browser/console/screenshots.cjs $(QUICK) 4883 $(ARGS)

bench-backlog: ## Memory and speed with long queues (docs/measurements.md)
bench-users: ## A fleet that comes back, and a million users (docs/measurements.md)
bench-fleet: ## 50,000 connections, and their return after a kill (docs/measurements.md)
bench-growth: ## The cost of a unit of work at N and at 10 N, from memory and from disk (docs/measurements.md)
bench-small-nodes: ## Memory, the budget, replay and wear on nodes of 1 GiB (docs/measurements.md)
bench-waiting: ## 5,000 publishers that wait for one full queue (docs/measurements.md)
bench-mixed-fleet: ## Twenty minutes of firmware, slow lines, broadcasts and kills (docs/measurements.md)
bench-memory: ## The memory of a session and of a connection (docs/measurements.md)
bench-streams: ## Streams, work queues and delayed messages (docs/measurements.md)
bench-bystander: ## How long a client waits beside heavy ones, and on a sick node (docs/measurements.md)
bench-tenants: ## 10,000 tenants beside none (docs/measurements.md)
bench-neighbours: ## A quiet tenant beside one that is at all its quotas (docs/measurements.md)
bench-looks: ## How long a scrape, a status or a list holds up a large cluster (docs/measurements.md)
bench-temporary: ## How long a local cluster takes to start and to stop (docs/measurements.md)
bench-features: ## Large jobs of single features, such as an import (docs/measurements.md)
bench-links: setup-tests ## Links to PostgreSQL, Kafka and a second cluster (docs/measurements.md)

$(filter-out bench-bounds,$(filter bench-%,$(TARGETS))): bench-%: $(MEASURED)
	@benches/$(subst -,_,$*).py $(QUARTET) $(ARGS)

bench-bounds: setup-tests $(MEASURED) ## Rates and times under attack, load and faults, each beside its bound (benches/README.md)
	@QUARTET_BIN=$(abspath $(QUARTET)) benches/bounds.sh $(ARGS)

chaos-table: $(MEASURED) ## The same faults against Quartet and others (docs/measurements.md)
	@benches/chaos.py $(ARGS)

clients-table: setup-tests build-quick ## Client libraries behind HAProxy, while nodes are restarted and killed (docs/clients.md)
	@$(CARGO) build --locked --example balanced-rumqttc
	@python3 -B tests/clients/balanced/table.py $(ARGS)

brokers-table: $(if $(QUARTET_BIN),,build-quick) ## A bridge to six real brokers, with a cut connection and a killed node
	@python3 -B tests/links/brokers/table.py $(ARGS)

habits: setup-tests $(if $(QUARTET_BIN)$(findstring --program,$(ARGS)),,build-quick) ## Everyday programs beside Mosquitto
	@benches/setup.sh mosquitto
	@tests/clients/habits/run.py --beside-mosquitto $(ARGS)

clean: ## Remove what was built
	$(CARGO) clean
