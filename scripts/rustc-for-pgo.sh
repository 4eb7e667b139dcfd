#!/usr/bin/env bash
# Cargo's RUSTC_WRAPPER in pgo.sh. It adds QUARTET_PGO_FLAG for the crates of QUARTET_PGO_CRATES, and for the program.
set -euo pipefail

# Build scripts and macros are compiled without a target.
[[ " $* " == *" --target "* ]] || exec "$@"
[[ ${CARGO_BIN_NAME:-} != quartet ]] || exec "$@" "$QUARTET_PGO_FLAG" --cfg pgo_build
for crate in $QUARTET_PGO_CRATES; do
  [[ $crate != "${CARGO_CRATE_NAME:-}" ]] || exec "$@" "$QUARTET_PGO_FLAG"
done
exec "$@"
