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
cargo clippy --locked --all-features --all-targets -- -D warnings
# `--all-targets` leaves out the test programs that `cargo test` leaves out.
cargo clippy --locked --all-features --test '*' -- -D warnings
RUSTDOCFLAGS="-D warnings" cargo doc --locked --no-deps --document-private-items
