#!/usr/bin/env bash
# Installs Kubernetes outside the clone, and prints the directory whose bin/ has its programs.
#
# It is kept in ~/.cache/quartet/kubernetes (QUARTET_KUBERNETES moves it), named by what is pinned in programs.txt: installed once, and
# again only when a version changes. containerd and the plugins for pods' networks are unpacked there too, and not installed: a machine may
# have others that it lives on.
set -euo pipefail
cd "$(dirname "$0")"

cache=${QUARTET_KUBERNETES:-$HOME/.cache/quartet/kubernetes}
directory=$cache/programs-$(cksum <programs.txt | cut -d' ' -f1)

if [ ! -e "$directory/installed" ]; then
  command -v micromamba >/dev/null || {
    echo "quartet: micromamba is missing: install it, then run this again. Kubernetes comes from its channel conda-forge" >&2
    exit 1
  }
  command -v apt-get >/dev/null || { echo "quartet: apt-get is missing: containerd comes from Debian or Ubuntu" >&2; exit 1; }
  mkdir -p "$cache"
  exec 9>"$directory.lock"
  flock 9
  if [ ! -e "$directory/installed" ]; then
    micromamba create --yes --quiet --root-prefix "$cache/packages" --prefix "$directory" --channel conda-forge --file programs.txt >&2
    rm -rf "$cache/packages"                     # what was downloaded: it is installed now
    packages=$(mktemp -d)
    trap 'rm -rf "$packages"' EXIT
    download() { (cd "$packages" && apt-get -qq -o APT::Sandbox::User=root download containerd containernetworking-plugins) >&2; }
    download || { apt-get -qq update >&2 && download; }
    for package in "$packages"/*.deb; do dpkg-deb --extract "$package" "$packages"; done
    cp "$packages"/usr/bin/{containerd,containerd-shim-runc-v2,ctr} "$packages"/usr/lib/cni/{bridge,host-local,loopback} "$directory/bin/"
    touch "$directory/installed"
  fi
fi
echo "$directory"
