#!/usr/bin/env bash
# The tests of the pure crates, and some hundred seeds of the simulation. `make test-all` adds the model check and the planted bugs.
set -euo pipefail
cd "$(dirname "$0")/.."

crates=(packet acl broker codec connection replica-core sparkplug link fuzz-support sim)
# The last two are named so that the dependencies have the features of the whole workspace.
selection=("${crates[@]/#/--package=quartet-}" --package=quartet --package=quartet-tests --lib)
for crate in "${crates[@]}"; do
  if compgen -G "crates/*/$crate/tests/$crate/main.rs" >/dev/null; then selection+=("--test=$crate"); fi
done
exec scripts/edit.sh test "${selection[@]}" -- --quiet
