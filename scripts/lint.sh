#!/usr/bin/env bash
# Format, lints and documents, all without a warning. The quickest checks come first.
set -euo pipefail
cd "$(dirname "$0")/.."

cargo fmt --all --check
scripts/linters/run.sh
features() { cargo tree --locked --workspace --prefix none --format '{p} {f}' "$@" | sed 's/ (\*)$//' | sort -u; }
twice=$(comm -23 <(features --edges no-dev) <(features))
[ -z "$twice" ] || {
  printf 'quartet: tests turn on further features of these, so they are compiled twice (see tests/Cargo.toml):\n%s\n' "$twice" >&2
  exit 1
}
scripts/cargo.sh quick clippy --all-targets -- -D warnings
RUSTDOCFLAGS="-D warnings" scripts/cargo.sh quick doc --no-deps --document-private-items
