#!/usr/bin/env bash
# Builds the last release, which the tests upgrade from, and prints where its binary is. The file last-release names its version
# and its commit; an argument names a version of earlier-releases instead.
#
# It is kept in ~/.cache/quartet/releases (QUARTET_RELEASES moves it) and built once, from git's history. It shares the compiled
# dependencies with the quick build of the present version.
set -euo pipefail
cd "$(dirname "$0")"

fail() { echo "quartet: $1" >&2; exit 1; }

read -r version commit < <(grep -h "^${1:+$1 }" last-release earlier-releases) || fail "there is no release $1"
directory=${QUARTET_RELEASES:-$HOME/.cache/quartet/releases}/$version
release=$directory/quartet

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
    grep -hE '^(proptest|bolero|roaring|schemars) =' "$clone/Cargo.toml" "$clone/crates/core/replica-core/Cargo.toml"
    grep '^serde =' "$clone/tests/Cargo.toml"
  } >"$source/crates/features/Cargo.toml"
}

# The shared RocksDB may be the prebuilt one, which releases before 0.5.0 do not know.
link_rocksdb_as_at_present() {
  cp "$clone/crates/server/raft-log/build.rs" "$source/crates/raft-log"
  sed -i "/^\[dependencies\]/a $(grep '^librocksdb-sys =' "$clone/Cargo.toml")" "$source/crates/raft-log/Cargo.toml"
}

# An older openraft accepts the present version of its helper crates, but does not compile with them.
lock_present_versions_but_own_openraft() {
  {
    awk -v RS= -v ORS='\n\n' '!/name = "openraft/' "$clone/Cargo.lock"
    awk -v RS= -v ORS='\n\n' '/name = "openraft/' "$source/Cargo.lock"
  } >"$source/Cargo.lock.new"
  mv "$source/Cargo.lock.new" "$source/Cargo.lock"
}

build() {
  find_commit
  echo "building release $version, to upgrade from: once" >&2
  clone=$(git rev-parse --show-toplevel)
  source=$(mktemp -d)
  trap 'rm -rf "$source"' EXIT
  # Older releases have no .gitattributes, so Git for Windows would give them CRLF.
  git -C "$clone" -c core.autocrlf=false archive "$commit" | tar -xm -C "$source"
  # Dependencies are shared only in the same version, and under the same profile.
  local unshared=quartet
  if grep -qxF "$(grep '^openraft =' "$clone/Cargo.toml")" "$source/Cargo.toml"; then
    cp "$clone/Cargo.lock" "$source"
  else
    unshared='quartet|openraft'
    lock_present_versions_but_own_openraft
  fi
  sed -i '/^\[profile\.\(dev\|test\)[].]/,/^$/d' "$source/Cargo.toml"
  sed -n '/^\[profile\.dev[].]/,/^$/p' "$clone/Cargo.toml" | grep -vE "^($unshared)" >>"$source/Cargo.toml"
  # This feature only saves memory. With it, hyper, tonic and openraft would be compiled a second time.
  sed -i '/^smallvec =/s/"union"//' "$source/Cargo.toml"
  # Its own crates are compiled for this test alone, so they are not optimised.
  for manifest in "$source"/crates/*/Cargo.toml "$source"/crates/*/*/Cargo.toml; do
    [ -f "$manifest" ] || continue
    printf '%s = { incremental = false, codegen-units = 4 }\n' "$(sed -n '0,/^name = /s///p' "$manifest")"
  done >>"$source/Cargo.toml"
  # From 0.5.0 on, the crates are in groups, and a release has both of these itself.
  if [ -d "$source/crates/raft-log" ]; then
    link_rocksdb_as_at_present
    ask_for_present_features
  fi
  # In the clone, for its .cargo/config.toml. Not --locked, because of the new member: the versions stay as the lock file has them.
  (cd "$clone" && CARGO_BUILD_BUILD_DIR=${CARGO_BUILD_BUILD_DIR:-$(realpath -m "${CARGO_TARGET_DIR:-target}")} \
    cargo build --manifest-path "$source/Cargo.toml" --workspace --bin quartet --target-dir "$source/built" >&2)
  cp "$source/built/debug/quartet" "$release.part"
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
