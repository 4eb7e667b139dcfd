#!/usr/bin/env bash
# Cargo for the time between two edits: scripts/edit.sh test --lib NAME. Our own crates compile incrementally and run each `debug_assert!`.
# The other crates are those that `make test` has compiled: a profile of its own would compile them all again.
set -euo pipefail
cd "$(dirname "$0")/.."
(($#)) || { echo "usage: scripts/edit.sh COMMAND [ARGUMENTS], as for cargo" >&2; exit 2; }

build=(--locked)
set_for() { # a key of the profile with its value, crates
  local crate
  for crate in "${@:2}"; do build+=(--config "profile.dev.package.$crate.$1"); done
}
mapfile -t ours < <(awk -F'"' 'FNR == 1 { is_named = 0 } /^name = / && !is_named++ { print $2 }' crates/*/*/Cargo.toml {crates/quartet,tests}/Cargo.toml)
set_for incremental=true "${ours[@]}"
set_for codegen-units=256 "${ours[@]}"
set_for debug-assertions=true "${ours[@]}" openraft quorum-set validit clap_builder
set_for opt-level=0 quartet-{clients,cluster-port,edge,replica}

# The program of `make run` stays in its place.
built=${CARGO_TARGET_DIR:-target}
export CARGO_BUILD_BUILD_DIR=${CARGO_BUILD_BUILD_DIR:-$(realpath -m "$built")} CARGO_TARGET_DIR=$built/edit
exec cargo "$1" "${build[@]}" "${@:2}"
