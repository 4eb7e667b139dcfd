#!/usr/bin/env bash
# The program for arm64, on a Debian or Ubuntu machine with another processor.
#
#   arm64.sh build                      installs the cross compiler, builds, and prints where the program is
#   arm64.sh run PROGRAM [ARGUMENTS]    runs it under qemu, in this process
#   arm64.sh wrap PROGRAM SCRIPT        writes a script that does so
#   arm64.sh strip ARGUMENTS            the `strip` that reads it
#   arm64.sh gcc ARGUMENTS              the cross compiler
#   arm64.sh target                     prints Rust's name of the target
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
    cd "$scripts/.."
    OPENSSL_NO_VENDOR=0 cargo build --locked --release --bin quartet --target $triple >&2
    realpath "${CARGO_TARGET_DIR:-target}/$triple/release/quartet"
    ;;
  run) exec qemu-aarch64 -L /usr/$tools "${@:2}" ;;
  wrap) printf '#!/usr/bin/env bash\nexec %q run %q "$@"\n' "$(realpath "$0")" "$(realpath "$2")" >"$3" && chmod +x "$3" ;;
  strip) exec $tools-strip "${@:2}" ;;
  gcc) exec $tools-gcc "${@:2}" ;;
  target) echo $triple ;;
  *) sed -n '2,9s/^# \?//p' "$0" >&2; exit 2 ;;
esac
