#!/usr/bin/env bash
# `make test`: the tests of `cargo test`, with their sum. It needs no root, and nothing that the build does not need.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/steps.bash
export RUSTC_WRAPPER=${RUSTC_WRAPPER:-$PWD/scripts/rustc-for-tests.sh}

not_run "lints; 10,000 seeds, the model check and the planted bugs; the tests of each feature on a cluster;"
not_run "client libraries, browsers, databases, the guides and the upgrade. \`make test-all\` runs all of these."

# Unlike a plain `cargo test`, this does not compile the examples. The lints check them.
required_step "the test programs" cargo test --locked --tests --no-run
step "tests" cargo test --locked --tests --no-fail-fast -- --quiet
step "examples in the documentation" cargo test --locked --doc --no-fail-fast --quiet
report
