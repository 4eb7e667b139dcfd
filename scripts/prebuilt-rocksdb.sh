#!/usr/bin/env bash
# conda-forge's RocksDB, which saves the quick build minutes. Release builds never use it.
#
#   prebuilt-rocksdb.sh install         installs the version that Cargo.lock names, or says why RocksDB will be compiled
#   prebuilt-rocksdb.sh start           does that in the background, beside the build
#   prebuilt-rocksdb.sh find VERSION    waits for that, and prints the directory to link from if that version is installed
#
# No library of the system is ever used: another version may not open our data. QUARTET_COMPILE_ROCKSDB=1 declines this one too.
set -euo pipefail
scripts=${0%/*}

version=${2:-$(sed -n '/^name = "librocksdb-sys"/{n;s/.*+\(.*\)"/\1/p;}' "$scripts/../Cargo.lock")}
directory=${HOME:-/nonexistent}/.cache/quartet/prebuilt-rocksdb/$version
for_linker=$directory/link/librocksdb-prebuilt.so

lock() { mkdir -p "${directory%/*}" && exec 9>"$directory.lock" && flock 9; }

# The caller holds the lock.
install() {
  [[ ! -f $for_linker ]] || return 0
  # conda-forge's other build has jemalloc, which would compete with our allocator.
  "$scripts/conda.sh" "$directory" "rocksdb=$version=*_default" patchelf || return
  # The linker writes a library's soname into each program. With a whole path there, no program and no test needs an rpath.
  local library=$directory/lib/librocksdb.so.$version
  mkdir "$directory/link" && "$directory/bin/patchelf" --set-soname "$library" --output "$for_linker.part" "$library" || return
  # A library that does not load on this system must show now, and not at the end of the build.
  cc -x c - -x none "$for_linker.part" -Wl,--allow-shlib-undefined -o "$directory/link/probe" \
    <<<'void *rocksdb_options_create(void); int main(void) { return !rocksdb_options_create(); }' 2>/dev/null ||
    { echo "it does not link on this system"; return 1; }
  "$directory/link/probe" && mv "$for_linker.part" "$for_linker"
}

give_up() {
  printf 'quartet: no prebuilt RocksDB %s: %s\nquartet: the first build compiles RocksDB, which takes some minutes more.\n' "$version" "$1" >&2
  exit 0
}

case ${1:-} in
  find)
    [[ ! -f $directory.lock ]] || flock --shared "$directory.lock" true
    [[ -z ${QUARTET_COMPILE_ROCKSDB:-} && -f $for_linker ]] && echo "${for_linker%/*}"
    ;;
  install | start)
    [[ -z ${QUARTET_COMPILE_ROCKSDB:-} && ! -f $for_linker ]] || exit 0
    [[ $(uname -sm) == "Linux x86_64" ]] || give_up "we know one only for Linux on x86-64"
    lock || give_up "cannot write $directory.lock"
    { why=$(install 2>&1) || give_up "$why"; } &
    [[ $1 == start ]] || wait
    ;;
  *) sed -n '2,8s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
esac
