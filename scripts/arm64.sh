#!/usr/bin/env bash
# The program for arm64, on a Debian or Ubuntu machine with another processor.
#
#   arm64.sh build                      installs the cross compiler, builds, and prints where the program is
#   arm64.sh run PROGRAM [ARGUMENTS]    runs it under qemu, in this process
set -euo pipefail
scripts=$(dirname "$0")
triple=aarch64-unknown-linux-gnu
tools=aarch64-linux-gnu

case ${1:-} in
  build)
    "$scripts/setup.sh" arm64 >&2
    [ -d "$(rustc --print target-libdir --target $triple)" ] || rustup target add $triple >&2
    # librdkafka's `configure` knows only the plain names.
    export CC=$tools-gcc AR=$tools-ar QUARTET_CXX=$tools-g++ CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=$tools-gcc
    "$scripts/cargo.sh" ship build --bin quartet --target $triple >&2
    echo "${CARGO_TARGET_DIR:-$HOME/.cache/quartet/target}/$triple/release/quartet"
    ;;
  run) exec qemu-aarch64 -L /usr/$tools "${@:2}" ;;
  *) sed -n '2,5s/^# \?//p' "$0" >&2; exit 2 ;;
esac
