#!/usr/bin/env bash
# Installs a release on bare systems, and prints how long that takes: `make test-install`.
#
#   run.sh DIRECTORY [SYSTEM…]    the files of `make release`; debian-12, debian-13 or ubuntu-24.04
#
# A system is bootstrapped once into ~/.cache/quartet/systems, from the mirror that this machine's apt uses. DEBIAN_MIRROR and UBUNTU_MIRROR
# name others. Without SYSTEM, all that have a mirror are tested, and the others are listed as not run.
#
# Exit codes: 3 if this machine cannot run what was asked for, with the reason; else 0 or 1 as usual.
set -euo pipefail
[ -f "${1:-}/SHA256SUMS" ] || { echo "usage: tests/deploy/install/run.sh DIRECTORY [SYSTEM…]; \`make release\` makes the directory" >&2; exit 2; }
files=$(realpath "$1")
shift
cd "$(dirname "$0")/../../.."
cache=$HOME/.cache/quartet/systems
declare -A suites=([debian-12]=bookworm [debian-13]=trixie [ubuntu-24.04]=noble)
systems=("$@")
[ $# -gt 0 ] || systems=(debian-12 debian-13 ubuntu-24.04)
for system in "${systems[@]}"; do
  [ -n "${suites[$system]:-}" ] || { echo "quartet: $system is none of ${!suites[*]}" >&2; exit 2; }
done

# The kernel ends all processes and mounts with the first process, and only loopback is reachable.
isolated=(unshare --net --mount --pid --fork --kill-child)
refused=$("${isolated[@]}" true 2>&1) || { echo "quartet: bare systems need root and namespaces: $refused" >&2; exit 3; }

need() { dpkg -s "$@" >/dev/null 2>&1 || { apt-get update -qq && apt-get install -y -qq --no-install-recommends "$@" >/dev/null; }; }

mirror_of() { # debian or ubuntu
  local variable=${1^^}_MIRROR
  # shellcheck disable=SC2016 # apt expands it
  echo "${!variable:-$(apt-get indextargets --format '$(REPO_URI)' "Label: ${1^}" | awk '/^http/ && !found++')}"
}

bootstrap() { # system, mirror
  local family=${1%-*} script=sid keyring=debian-archive-keyring
  # One script serves all releases of a family, also those that are newer than debootstrap.
  [ "$family" = debian ] || script=gutsy keyring=ubuntu-keyring
  need debootstrap "$keyring"
  echo "$1: bootstrapping"
  unshare --mount debootstrap --variant=minbase --keyring="/usr/share/keyrings/$family-archive-keyring.gpg" \
    "${suites[$1]}" "$work/bare" "$2" "$script" >"$work/log" 2>&1 || { tail "$work/log" >&2; exit 1; }
  # Like a container image, it knows of no packages but those that it has.
  find "$work/bare/var/cache/apt" "$work/bare/var/lib/apt/lists" -type f -delete
  mv -T "$work/bare" "$cache/$1"
}

install_on() { # system, package or archive
  local root=$work/root
  cp -a "$cache/$1" "$root"
  cp -r "$files" "$root/release"
  mkdir "$root/clone"
  cp --parents README.md docs/install.md tests/deploy/install/inside.sh "$root/clone"
  # Five minutes end a run that hangs; a good one takes seconds.
  # shellcheck disable=SC2016 # the inner shell expands them
  timeout --foreground --signal=KILL 300 "${isolated[@]}" sh -ec '
    ip link set lo up
    mount --bind "$1" "$1"
    mount -t proc proc "$1/proc"
    exec env -i HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin chroot "$1" /clone/tests/deploy/install/inside.sh "$2"
  ' sh "$root" "$2" </dev/null | sed "s/^/$1, $2: /"
  rm -rf --one-file-system "$root"
}

need iproute2
mkdir -p "$cache"
work=$(mktemp -d "$cache/run-XXXXXX")
trap 'rm -rf --one-file-system "$work"' EXIT
passed=()
for system in "${systems[@]}"; do
  if [ ! -d "$cache/$system" ]; then
    family=${system%-*}
    mirror=$(mirror_of "$family")
    if [ -z "$mirror" ]; then
      echo "$system: NOT RUN: this machine's apt has no mirror of ${family^}; name one in ${family^^}_MIRROR"
      continue
    fi
    bootstrap "$system" "$mirror"
  fi
  install_on "$system" package
  install_on "$system" archive
  passed+=("$system")
done
echo "passed on ${#passed[@]} of ${#systems[@]} systems: ${passed[*]}"
((${#passed[@]} > 0 && ${#passed[@]} >= $#)) || exit 3
