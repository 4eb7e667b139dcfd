#!/usr/bin/env bash
# Builds the last release, which the tests upgrade from, and prints where its binary is. The file last-release names its version
# and its commit; two arguments name another release.
#
# It is kept in ~/.cache/quartet/releases (QUARTET_RELEASES moves it) and built once, from git's history. It shares the compiled
# dependencies with the present version.
set -euo pipefail
cd "$(dirname "$0")"

if (($# == 2)); then version=$1 commit=$2; else read -r version commit <last-release; fi
directory=${QUARTET_RELEASES:-$HOME/.cache/quartet/releases}/$version
release=$directory/quartet

fail() { echo "quartet: $1" >&2; exit 1; }

find_commit() {
  git rev-parse --git-dir >/dev/null 2>&1 ||
    fail "release $version is built from git's history, and this is no clone: put its binary at $release"
  git cat-file -e "$commit^{commit}" 2>/dev/null || git fetch --quiet --depth 1 origin "$commit" ||
    fail "the commit of release $version is not in this clone: fetch it (git fetch --unshallow), or put the binary at $release"
}

# Cargo shares a compiled crate only if its features are the same. This empty member asks for those of the present version.
ask_for_present_features() {
  mkdir -p "$source/crates/features/src"
  touch "$source/crates/features/src/lib.rs"
  {
    printf '[package]\nname = "features"\nedition = "2024"\n[dependencies]\n'
    grep -hE '^(proptest|bolero|roaring|schemars) =' "$clone/Cargo.toml" "$clone/crates/member/Cargo.toml"
  } >"$source/crates/features/Cargo.toml"
}

build() {
  find_commit
  echo "building release $version, to upgrade from: once" >&2
  clone=$(git rev-parse --show-toplevel)
  source=$(mktemp -d)
  trap 'rm -rf "$source"' EXIT
  git -C "$clone" archive "$commit" | tar -xm -C "$source"
  # Dependencies are shared only under the same profile, and with the same compiler for RocksDB.
  sed -i '/^\[profile\.release\.package\./,/^$/d' "$source/Cargo.toml"
  export CXX=${CXX:-$clone/scripts/cxx.sh}
  # Its own crates are compiled for this test alone: fast. Settings of their own also keep them apart from the present ones.
  for manifest in "$source"/crates/*/Cargo.toml "$source"/stand-ins/*/Cargo.toml; do
    [ -f "$manifest" ] || continue
    printf '[profile.release.package.%s]\nopt-level = 0\ncodegen-units = 4\n' "$(sed -n '0,/^name = /s///p' "$manifest")"
  done >>"$source/Cargo.toml"
  printf '[profile.release.package.openraft]\nopt-level = 0\n' >>"$source/Cargo.toml"
  ask_for_present_features
  export CARGO_BUILD_BUILD_DIR=${CARGO_BUILD_BUILD_DIR:-${CARGO_TARGET_DIR:-$HOME/.cache/quartet/target}}
  # Not --locked, because of the new member. The release's own versions stay as its lock file has them.
  (cd "$source" && cargo build --release --workspace --bin quartet --target-dir built >&2)
  cp "$source/built/release/quartet" "$release.part"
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
