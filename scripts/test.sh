#!/usr/bin/env bash
# `make test`: the tests of `cargo test`, with their sum. It needs no root, and nothing that the build does not need.
#
#   --no-run   only compiles them
set -euo pipefail
cd "$(dirname "$0")/.."
# Plain cargo would optimise each crate a second time for its unit tests.
export RUSTC_WRAPPER=${RUSTC_WRAPPER:-$PWD/scripts/rustc-for-tests.sh}
case $* in
  "") ;;
  --no-run) exec cargo test --locked --tests --no-run ;;
  *) echo "usage: scripts/test.sh [--no-run]" >&2; exit 2 ;;
esac
. scripts/steps.bash

not_run "lints; 10,000 seeds, the model check and the planted bugs; the tests of each feature on a cluster;"
not_run "client libraries, browsers, databases, the guides and the upgrade. \`make test-all\` runs all of these."

# The tests with real nodes mostly wait, so the other test programs compile beside them. A later step reports what does not compile.
compile_the_others() {
  # Cargo holds the lock of its build directory until the first test runs.
  until grep -qs '^running' "$steps/tests-with-nodes.log"; do sleep 1; done
  exec nice -n 19 cargo test --locked --tests --no-run >/dev/null 2>&1
}

# Cargo has no flag that leaves a test program out, so this names all others.
test_the_others() {
  local names flags
  names=$(cargo test --locked --tests --no-run --quiet --message-format json |
    sed -nE 's/.*"kind":\["test"\][^}]*"name":"([^"]+)".*/--test=\1/p' | grep -vxF "${with_nodes[@]/#/-e}") || return
  mapfile -t flags <<<"$names"
  cargo test --locked --lib --bins "${flags[@]}" --no-fail-fast -- --quiet
}

with_nodes=(--test=exactly_once --test=protocol)
required_step "the test programs with nodes" cargo test --locked "${with_nodes[@]}" --no-run
compile_the_others &
# Ctrl-C does not reach a job in the background.
trap 'jobs -rp | xargs -r kill' EXIT
step "tests with nodes" cargo test --locked "${with_nodes[@]}" --no-fail-fast -- --quiet
# Unlike a plain `cargo test`, this does not compile the examples. The lints check them.
required_step "the other test programs" cargo test --locked --tests --no-run
step "other tests" test_the_others
step "examples in the documentation" cargo test --locked --doc --no-fail-fast --quiet
report
