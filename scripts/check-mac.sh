#!/usr/bin/env bash
# Checks on Linux that the program's Rust code compiles for macOS on Apple silicon, without a warning:  check-mac.sh [FLAGS OF CARGO CHECK]
#
# It links and runs nothing: that needs Apple's SDK and a Mac. zig compiles the small C libraries. RocksDB, librdkafka and OpenSSL are not
# compiled. The tools and the target directory stay in ~/.cache/quartet/check-mac, so a later run checks only what has changed.
set -euo pipefail
cd "$(dirname "$0")/.."

target=aarch64-apple-darwin
# The headers of zig 0.17 are too new for the libclang of Debian 12.
zig=0.15.2
cache=$HOME/.cache/quartet/check-mac
tools=$cache/zig-$zig
openssl=$cache/openssl-4

scripts/setup.sh build
[[ -d $(rustc --print target-libdir --target $target) ]] || rustup target add $target
[[ -d $openssl/include/openssl ]] || scripts/conda.sh "$openssl" openssl=4
if [[ ! -x $tools/cc ]]; then
  python3 -m pip install --quiet --disable-pip-version-check --root-user-action ignore --upgrade --target "$tools" "ziglang==$zig"
  # The crate cc passes flags for Apple's clang, and zig has other names for targets.
  cat >"$tools/cc" <<'END'
#!/usr/bin/env bash
flags=()
while (($#)); do
  case $1 in
    -arch | -isysroot) shift ;;
    --target=* | -mmacosx-version-min=*) ;;
    *) flags+=("$1") ;;
  esac
  shift
done
exec "${0%/*}/ziglang/zig" cc -target aarch64-macos -fno-sanitize=undefined "${flags[@]}"
END
  printf '#!/bin/sh\nexec "%s" ar "$@"\n' "$tools/ziglang/zig" >"$tools/ar"
  chmod +x "$tools/ar" "$tools/cc"
fi

export CARGO_TARGET_DIR=$cache/target ZIG_GLOBAL_CACHE_DIR=$cache/zig ZIG_LOCAL_CACHE_DIR=$cache/zig
export CC_aarch64_apple_darwin=$tools/cc AR_aarch64_apple_darwin=$tools/ar
# The crate cc would ask Apple's xcrun for these two.
export SDKROOT=$tools/ziglang/lib/libc/darwin MACOSX_DEPLOYMENT_TARGET=13.0
# With a library to link, RocksDB's crate only makes its bindings, and OpenSSL's only reads the version from the headers.
export ROCKSDB_LIB_DIR=$cache BINDGEN_EXTRA_CLANG_ARGS_aarch64_apple_darwin="-ffreestanding -isystem '$tools/ziglang/lib/include'"
export AARCH64_APPLE_DARWIN_OPENSSL_NO_VENDOR=1 AARCH64_APPLE_DARWIN_OPENSSL_DIR=$openssl AARCH64_APPLE_DARWIN_OPENSSL_STATIC=0
# These name files of one clone, and another clone would compile the C libraries again.
export CXX=c++ MAKEFILES=

# The first two settings take the place of the build scripts for librdkafka, which configures for the machine that it runs on.
cargo check --locked --bin quartet --target $target --config "target.$target.rdkafka.root='$cache'" \
  --config "target.$target.rdkafka-mended.root='$cache'" \
  --config "target.$target.rustflags=['--deny=warnings']" "$@"
echo "the program's Rust code compiles for $target"
