#!/usr/bin/env bash
# The tests of the pure crates, and some hundred seeds of the simulation. `make test-all` adds the model check and the planted bugs.
set -euo pipefail
cd "$(dirname "$0")/.."

crates=(packet acl broker codec connection replica-core sparkplug link fuzz-support sim)
# The last two are named so that the dependencies have the features of the whole workspace.
selection=("${crates[@]/#/--package=quartet-}" --package=quartet --package=quartet-tests --lib)
for crate in "${crates[@]}"; do
  for test in crates/*/"$crate"/tests/*.rs crates/*/"$crate"/tests/*/main.rs; do
    name=$(basename "${test%/main.rs}" .rs)
    [[ ! -f $test || $crate == sim && $name != @(seeds|sim) ]] || selection+=("--test=$name")
  done
done
exec cargo test --locked --profile edit "${selection[@]}" -- --quiet
