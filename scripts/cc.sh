#!/bin/sh
# The C compiler that cargo calls (.cargo/config.toml). It shortens the quick build of two libraries, and passes all else on.
case ${PROFILE:-}:${CARGO_PKG_NAME:-} in
  # zstd forces inlining even without optimisation, which takes ten times as long to compile.
  debug:zstd-sys) set -- "$@" -DZSTD_NO_INLINE ;;
  # LZ4 ignores cargo's profile, and asks for -O3.
  debug:lz4-sys) set -- "$@" -O1 ;;
esac
# CC may have several words, such as `ccache cc`.
# shellcheck disable=SC2086
exec ${CC:-cc} "$@"
