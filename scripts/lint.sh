#!/usr/bin/env bash
# Format, lints and documents, all without a warning. The quickest checks come first.
set -euo pipefail
cd "$(dirname "$0")/.."

cargo fmt --all --check
scripts/linters/run.sh
scripts/cargo.sh quick clippy --all-targets -- -D warnings
RUSTDOCFLAGS="-D warnings" scripts/cargo.sh quick doc --no-deps --document-private-items
