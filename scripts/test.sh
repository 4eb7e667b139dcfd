#!/usr/bin/env bash
# What a change must pass, here and in CI. With WITH_KUBERNETES=1, the tests on Kubernetes too.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/steps.bash
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$HOME/.cache/quartet/target}" PYTHONDONTWRITEBYTECODE=1
# The process tests run the program that is shipped, and no other.
export QUARTET_BIN=$CARGO_TARGET_DIR/release/quartet

step "set-up of the linters" scripts/setup.sh lint

# Installing mostly waits for the network, so it runs beside the compiler.
setup_log=$(mktemp) kubernetes_log=$(mktemp)
scripts/setup.sh tests >"$setup_log" 2>&1 &
setup=$!
# After a failure it goes on to its end: an interrupted apt would need repair.
trap 'rm -f "$setup_log" "$kubernetes_log"; wait' EXIT
finish_setup() { wait "$setup" || { cat "$setup_log"; return 1; }; }

finish_kubernetes() {
  local code=0
  wait "$kubernetes" || code=$?
  cat "$kubernetes_log"
  # This machine does not allow namespaces, which is no fault of the change.
  ((code == 3)) || return "$code"
  echo "quartet: not run here: the tests on Kubernetes" >&2
}

step "lints and documents" scripts/lint.sh
step "the program" scripts/cargo.sh ship build --bin quartet
step "the rest of the set-up" finish_setup
# They mostly wait, and need only the program. The compiler gets the processor time that they leave.
kubernetes='' yielding=()
if [ "${WITH_KUBERNETES:-}" = 1 ]; then
  tests/kubernetes/run.sh >"$kubernetes_log" 2>&1 &
  kubernetes=$! yielding=(nice -n 19)
fi
step "the test programs" "${yielding[@]}" scripts/cargo.sh tests build --tests
step "the last release" "${yielding[@]}" tests/upgrade/setup.sh
[ -z "$kubernetes" ] || step "the rest of the tests on Kubernetes" finish_kubernetes
step "tests of the test runner" python3 -m unittest discover --quiet --start-directory scripts/runner
step "examples in the documentation" scripts/cargo.sh tests test --doc --quiet
step "tests" scripts/runner/main.py tests --tests
print_step_times
