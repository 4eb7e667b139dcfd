#!/usr/bin/env bash
# Builds the last release, which the tests upgrade from, and prints where its binary is. The file last-release names its version
# and its commit.
#
# It is kept in ~/.cache/quartet/releases (QUARTET_RELEASES moves it) and built once, from git's history. Its dependencies, RocksDB
# above all, are compiled for this release too: both are built in the same target directory.
set -euo pipefail
cd "$(dirname "$0")"

read -r version commit <last-release
directory=${QUARTET_RELEASES:-$HOME/.cache/quartet/releases}/$version
release=$directory/quartet
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$HOME/.cache/quartet/target}"
built=$CARGO_TARGET_DIR/release/quartet

fail() { echo "quartet: $1" >&2; exit 1; }

find_commit() {
  git rev-parse --git-dir >/dev/null 2>&1 ||
    fail "release $version is built from git's history, and this is no clone: put its binary at $release"
  git cat-file -e "$commit^{commit}" 2>/dev/null || git fetch --quiet --depth 1 origin "$commit" ||
    fail "the commit of release $version is not in this clone: fetch it (git fetch --unshallow), or put the binary at $release"
}

# Both releases' binaries come to lie in the same place. The present one is put aside meanwhile, and back whatever happens.
put_back() {
  rm -rf "$source" "$built"
  if [ -e "$built.present" ]; then mv "$built.present" "$built"; fi
}

build() {
  find_commit
  echo "building release $version, to upgrade from: once" >&2
  source=$(mktemp -d)
  if [ -e "$built" ]; then mv "$built" "$built.present"; fi
  trap put_back EXIT
  # -m: files as new as they are here. Cargo would take what was built of an older clone for theirs.
  git -C "$(git rev-parse --show-toplevel)" archive "$commit" | tar -xm -C "$source"
  # Dependencies are shared only under the same profile. 0.1.0 optimised those too that only a build runs.
  sed -i '/^\[profile\.release\.package\./,$d' "$source/Cargo.toml"
  # Likewise the same compiler for RocksDB (.cargo/config.toml).
  export CXX=${CXX:-$(git rev-parse --show-toplevel)/scripts/cxx.sh}
  # Its own crates are compiled for this test alone: fast.
  own=()
  for crate in "$source"/crates/*/; do own+=(--config "profile.release.package.quartet-$(basename "$crate").opt-level=1"); done
  (cd "$source" && cargo build --release --locked --workspace --bin quartet "${own[@]}" >&2)
  cp "$built" "$release.part"
  mv "$release.part" "$release"
}

if [ ! -x "$release" ]; then
  mkdir -p "$directory"
  # Two may come here at once: the one that finds the lock taken waits for the other.
  exec 9>"$directory.lock"
  flock 9
  if [ ! -x "$release" ]; then build; fi
fi
echo "$release"
