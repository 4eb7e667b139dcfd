#!/usr/bin/env bash
# What a change must pass, here and in CI.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/steps.bash
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$HOME/.cache/quartet/target}" PYTHONDONTWRITEBYTECODE=1
# The process tests run the program that is shipped, and no other.
export QUARTET_BIN=$CARGO_TARGET_DIR/release/quartet

step "set-up of the linters" scripts/setup.sh lint

# Installing mostly waits for the network, so it runs beside the compiler.
setup_log=$(mktemp)
scripts/setup.sh tests >"$setup_log" 2>&1 &
setup=$!
# After a failure it goes on to its end: an interrupted apt would need repair.
trap 'rm -f "$setup_log"; wait' EXIT
finish_setup() { wait "$setup" || { cat "$setup_log"; return 1; }; }

step "lints and documents" scripts/lint.sh
step "the program" scripts/cargo.sh ship build --bin quartet
step "the test programs" scripts/cargo.sh tests build --tests
step "the last release" tests/upgrade/setup.sh
step "the rest of the set-up" finish_setup
step "tests of the test runner" python3 -m unittest discover --quiet --start-directory scripts/runner
step "examples in the documentation" scripts/cargo.sh tests test --doc --quiet
step "tests" scripts/runner/main.py tests --tests
print_step_times
