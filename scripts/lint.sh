#!/usr/bin/env bash
# Format, lints and documents, all without a warning. The quickest checks come first.
#
#   --no-documents   leaves out rustdoc
set -euo pipefail
cd "$(dirname "$0")/.."
[[ $* == "" || $* == --no-documents ]] || { echo "usage: scripts/lint.sh [--no-documents]" >&2; exit 2; }

cargo fmt --all --check
scripts/linters/run.sh
features() { cargo tree --locked --workspace --prefix none --format '{p} {f}' "$@" | sed 's/ (\*)$//' | sort -u; }
twice=$(comm -23 <(features --edges no-dev) <(features))
[ -z "$twice" ] || {
  printf 'quartet: tests turn on further features of these, so they are compiled twice (see tests/Cargo.toml):\n%s\n' "$twice" >&2
  exit 1
}
# This makes clippy of `cargo check`. With the same compiler and features, the three commands check each crate once.
export RUSTC_WORKSPACE_WRAPPER=$PWD/scripts/rustc-for-lints.sh
cargo check --locked --all-features --all-targets
# `--all-targets` leaves out the test programs that `cargo test` leaves out.
cargo check --locked --all-features --test '*'
[[ $* == --no-documents ]] || RUSTDOCFLAGS="-D warnings" cargo doc --locked --all-features --no-deps --document-private-items
