#!/usr/bin/env bash
# Names all that the build lacks on a system without dpkg, with the command that installs it, and then fails. setup.sh calls it.
# It runs under bash 3.2, which macOS has.
set -euo pipefail

has() { command -v "$1" >/dev/null; }
# On macOS, `c++` and `make` exist before Xcode's tools are installed, but fail.
runs() { "$@" >/dev/null 2>&1; }

# Looks where bindgen does: in LIBCLANG_PATH alone if that is set.
has_libclang() {
  local directories directory file
  if [[ -n ${LIBCLANG_PATH:-} ]]; then
    [[ ! -f $LIBCLANG_PATH ]] || return 0
    directories=("$LIBCLANG_PATH")
  else
    IFS=: read -ra directories <<<"/usr/lib:${LD_LIBRARY_PATH:-}:${LIBRARY_PATH:-}"
    if directory=$("${LLVM_CONFIG_PATH:-llvm-config}" --prefix 2>/dev/null); then directories+=("$directory"/{bin,lib,lib64}); fi
    if directory=$(xcode-select --print-path 2>/dev/null); then
      directories+=("$directory/Toolchains/XcodeDefault.xctoolchain/usr/lib" /Library/Developer/CommandLineTools/usr/lib)
    fi
    directories+=(/usr/{,local/}lib*{,/*,/*/*}/ /usr/local/{,opt/}llvm*/lib*)
  fi
  for directory in "${directories[@]}"; do
    for file in "$directory"/libclang{.dylib,.so*,-[0-9]*.so*}; do
      [[ ! -e $file ]] || return 0
    done
  done
  return 1
}

# Homebrew comes last: on Linux it may stand beside the system's own.
manager=
for candidate in dnf pacman apk zypper brew; do
  if has $candidate; then manager=$candidate && break; fi
done

missing='' names=''
# lacks WHAT DNF PACMAN APK ZYPPER HOMEBREW
lacks() {
  missing+="${missing:+, }$1"
  case $manager in
    dnf) names+=" $2" ;;
    pacman) names+=" $3" ;;
    apk) names+=" $4" ;;
    zypper) names+=" $5" ;;
    brew) names+=" $6" ;;
  esac
}

runs "${QUARTET_CXX:-c++}" --version || lacks "a C++ compiler" gcc-c++ gcc g++ gcc-c++ gcc
has_libclang || lacks libclang clang-devel clang clang-dev clang-devel llvm
runs make --version || lacks make make make make make make
# OpenSSL's build needs these modules, which Fedora's smallest Perl lacks.
runs perl -MFindBin -MIPC::Cmd -e 1 || lacks Perl perl perl perl perl perl

if [[ $(uname -s) == Darwin ]]; then
  # Apple has all four. OpenSSL is compiled there (.cargo/config.toml), so nothing needs pkg-config.
  command="xcode-select --install"
else
  if [[ -z ${OPENSSL_DIR:-} && ${OPENSSL_NO_VENDOR:-} != 0 ]]; then
    has pkg-config || lacks pkg-config pkgconf-pkg-config pkgconf pkgconf pkg-config pkgconf
    # Without pkg-config, only the compiler can tell.
    if has pkg-config; then probe=(pkg-config --exists openssl); else probe=(cc -E -include openssl/ssl.h -x c /dev/null); fi
    runs "${probe[@]}" || lacks "OpenSSL's headers" openssl-devel openssl openssl-dev libopenssl-devel openssl@3
  fi
  case $manager in
    dnf | zypper) command="sudo $manager install$names" ;;
    pacman) command="sudo pacman -S --needed$names" ;;
    apk) command="sudo apk add$names" ;;
    brew) command="brew install$names" ;;
    *) command= ;;
  esac
fi

[[ -n $missing ]] || exit 0
{
  echo "quartet: the build needs what this system lacks: $missing"
  echo "quartet: install that, then run this again${command:+:}"
  [[ -z $command ]] || echo "  $command"
  [[ $missing != *libclang* ]] || echo "quartet: if libclang is installed, set LIBCLANG_PATH to its directory"
  [[ $missing != *OpenSSL* ]] || echo "quartet: with OPENSSL_NO_VENDOR=0, OpenSSL is compiled instead"
} >&2
exit 1
