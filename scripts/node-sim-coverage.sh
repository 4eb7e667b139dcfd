#!/usr/bin/env bash
# Counts the lines of a node's four main crates that the seeds of `quartet-node-sim` execute. Unit tests and named tests do not count.
#
#   scripts/node-sim-coverage.sh [SEEDS]
#
# It needs llvm-profdata and llvm-cov of rustc's LLVM: from `rustup component add llvm-tools`, or on the PATH.
set -euo pipefail
crates=(replica clients raft-log edge cluster-port)

# Cargo calls this script as its compiler. RUSTFLAGS would compile all dependencies again.
if [[ ${RUSTC_WRAPPER:-} == *node-sim-coverage.sh ]]; then
  # An async or generic function is compiled in the crate that uses it, so the users of those four crates need the counters too.
  [[ " $* " =~ (--crate-name|--extern)\ quartet_(raft_log|replica|node)[\ =] ]] || exec "$@"
  # A simulation ends without exit handlers, so its counters must live in the file: this flag, and %c below.
  exec "$@" -C instrument-coverage -C llvm-args=-runtime-counter-relocation
fi

cd "$(dirname "$0")/.."
PATH=$(rustc --print target-libdir)/../bin:$PATH
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
out=$target/coverage
rm -rf "$out" && mkdir -p "$out"

# Cargo does not see a wrapper's flags. Another profile value keeps these libraries apart from those of the program.
build=()
for crate in "${crates[@]}"; do build+=(--config "profile.dev.package.quartet-$crate.codegen-units=3"); done
RUSTC_WRAPPER=$PWD/scripts/node-sim-coverage.sh cargo build --locked "${build[@]}" --bin quartet-node-sim
mv "$target/debug/quartet-node-sim" "$out"

code=0
LLVM_PROFILE_FILE=$out/%c%m.profraw "$out/quartet-node-sim" seeds "${1:-200}" || code=$?
llvm-profdata merge -o "$out/profile" "$out"/*.profraw
sources=("$out/quartet-node-sim" --instr-profile "$out/profile" "${crates[@]/#/$PWD/crates/server/}")
llvm-cov show "${sources[@]}" --show-instantiations=false >"$out/lines.txt"
llvm-cov report "${sources[@]}" | awk '$1 ~ /\.rs$/ { print $9, $8, $1 }' | sort -rn >"$out/missed.txt"
awk '{ split($3, path, "/"); missed[path[1]] += $1; lines[path[1]] += $2; missed["total"] += $1; lines["total"] += $2 }
  END { for (c in lines) printf "%-9s %5d of %5d lines, %.1f %%\n", c, lines[c] - missed[c], lines[c], 100 - 100 * missed[c] / lines[c] }' \
  "$out/missed.txt" | sort
echo "$out/missed.txt has the missed and all lines of each file, and lines.txt the count of each line"
exit $code
