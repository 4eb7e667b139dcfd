#!/bin/sh
# The C compiler that cargo calls (.cargo/config.toml). It shortens the quick build of three libraries, and passes all else on.
case ${PROFILE:-}:${CARGO_PKG_NAME:-} in
  # zstd forces inlining even without optimisation, which takes ten times as long to compile.
  debug:zstd-sys) set -- "$@" -DZSTD_NO_INLINE ;;
  # LZ4 ignores cargo's profile, and asks for -O3.
  debug:lz4-sys) set -- "$@" -O1 ;;
  # A third of AWS-LC's files are OpenSSL's API for certificates, which aws-lc-rs never calls. If it did, the program would not link.
  debug:aws-lc-sys)
    for source; do :; done
    case ${source#*aws-lc/crypto/} in
      asn1/* | bio/* | ocsp/* | pem/* | pkcs7/* | pkcs8/* | trust_token/* | x509/*)
        while [ "$1" != -o ]; do shift; done
        set -- -c -x c /dev/null -o "$2"
        ;;
    esac
    ;;
esac
# The build of OpenSSL sets CC to this script, which would then call itself for ever. The Makefile has saved the user's CC.
case ${CC:-} in *scripts/cc.sh*) CC=${QUARTET_CC:-cc} ;; esac
# CC may have several words, such as `ccache cc`.
# shellcheck disable=SC2086
exec ${CC:-cc} "$@"
