#!/usr/bin/env bash
# Makes the release build with profile-guided optimisation (PGO), and installs it as PROGRAM.
#
#   pgo.sh PROGRAM
#
#   a build that counts its branches ─► benches/train.py ─► llvm-profdata ─► a build that uses the counts
set -euo pipefail
program=$(realpath --canonicalize-missing "${1:?usage: pgo.sh PROGRAM}")
cd "$(dirname "$0")/.."

# The crates that a message passes in a node. The others are optimised as usual, since PGO would take all their code for cold.
export QUARTET_PGO_CRATES="quartet_packet quartet_acl quartet_broker quartet_codec quartet_connection quartet_replica_core quartet_host quartet_raft_log
  quartet_replica quartet_metrics quartet_edge quartet_cluster_port quartet_clients bytes futures_channel futures_util h2 http hyper mio
  openraft openraft_rt_tokio prost rocksdb rustls tokio tokio_util tonic"

host=$(rustc --print host-tuple)
built=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}/$host/pgo")

# The format of the counts changes with the version of LLVM, so the tool must be of rustc's.
find_profdata() {
  local llvm of_rustup of_conda
  llvm=$(rustc --version --verbose | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
  of_rustup=$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata
  of_conda=$HOME/.cache/quartet/llvm-$llvm
  installed() { type -P "$of_rustup" || type -P "llvm-profdata-$llvm" || type -P "$of_conda/bin/llvm-profdata"; }
  installed && return
  scripts/conda.sh "$of_conda" "llvm-tools=$llvm" >&2 || rustup component add llvm-tools >&2 || true
  installed && return
  echo "quartet: PGO needs llvm-profdata of LLVM $llvm, from rustup or conda-forge; \`make release PGO=no\` builds without it" >&2
  return 1
}

# With RUSTFLAGS cargo would compile all C libraries twice. It does not see the wrapper's flag, so the crates are removed by hand.
build() {
  local crate
  for crate in $QUARTET_PGO_CRATES; do find "$built" -name "lib$crate-*.rlib" -delete; done
  QUARTET_PGO_FLAG=$1 RUSTC_WRAPPER=$PWD/scripts/rustc-for-pgo.sh OPENSSL_NO_VENDOR=0 \
    cargo build --locked --profile pgo --target "$host" --bin quartet
}

# A build takes many minutes, so one of the same sources is used again.
if [[ -f $built/is-optimised && -z $(find Cargo.* .cargo crates proto scripts benches/train.py -newer "$built/is-optimised") &&
  $(<"$built/is-optimised") == "$PWD $(rustc --version)" ]]; then
  exec install -D --compare "$built/quartet" "$program"
fi
mkdir -p "$built"
rm -f "$built/is-optimised"
echo "$PWD $(rustc --version)" >"$built/is-begun"

profdata=$(find_profdata)
build -Cprofile-generate
rm -rf "$built/counts"
benches/train.py "$built/quartet" "$built/counts"
"$profdata" merge --output "$built/quartet.profdata" "$built/counts"
build "-Cprofile-use=$built/quartet.profdata"
mv "$built/is-begun" "$built/is-optimised"
install -D "$built/quartet" "$program"
echo "built $program"
