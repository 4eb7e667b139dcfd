#!/usr/bin/env bash
# Runs cargo-nextest with these arguments. It is installed once, into ~/.cache/quartet/nextest, in the version that its configuration names.
set -euo pipefail
scripts=$(dirname "$0")

version=$(sed -n 's/^nextest-version = "\(.*\)"/\1/p' "$scripts/../.config/nextest.toml")
directory=$HOME/.cache/quartet/nextest/$version
if [[ ! -x $directory/bin/cargo-nextest ]] && ! "$scripts/conda.sh" "$directory" "cargo-nextest=$version"; then
  echo "quartet: cargo-nextest is compiled instead, once, which takes some minutes" >&2
  cargo install --locked --debug --root "$directory" --version "$version" cargo-nextest
fi
exec "$directory/bin/cargo-nextest" nextest "$@"
