#!/usr/bin/env bash
# Follows docs/install.md and the start of the README: inside.sh package|archive.
# It runs as root on a bare system that is thrown away afterwards, with the release in /release and the pages in /clone.
set -Eeuo pipefail
way=${1:?usage: inside.sh package|archive}
[ -f /release/SHA256SUMS ] || { echo "quartet: this is no bare system with a release: use \`make test-install\`" >&2; exit 2; }
exec 3>&1 >/tmp/log 2>&1
fail() { { tail -n 40 /tmp/log; echo "FAILED: $1"; } >&3; exit 1; }
trap 'fail "line $LINENO: $BASH_COMMAND"' ERR

now() { echo "${EPOCHREALTIME/./}"; }
took() { # since when, what
  local tenths=$((($(now) - $1) / 100000))
  echo "$((tenths / 10)).$((tenths % 10)) s $2" >&3
  ((tenths < 600)) || fail "that must take less than a minute"
}
eventually() {
  local deadline=$((SECONDS + 60))
  until "$@"; do
    ((SECONDS < deadline)) || fail "not within a minute: $*"
    sleep 0.1
  done
}
section() { sed -n "/^## $2\$/,/^## /p" "/clone/$1"; }
follow() { # a heading of docs/install.md
  local commands
  commands=$(section docs/install.md "$1" | awk '/^```/ { inside = /sh$/; next } inside')
  [ -n "$commands" ] || fail "docs/install.md has no commands under: $1"
  eval "$commands"
}
stop() { kill "$1"; wait "$1"; }

if command -v cc c++ cargo systemctl quartet; then fail "the system is not bare"; fi
useradd --create-home reader
reader=(setpriv --reuid=reader --regid=reader --init-groups env --chdir=/home/reader HOME=/home/reader)
cd /release

began=$(now)
follow "The files"
follow "The $way"
took "$began" "to check and install"

# The README, as a user without rights.
"${reader[@]}" quartet dev &
dev=$!
eventually grep -qw healthy /tmp/log
session=$(section README.md Start | awk '/^\$ / { inside = 1 } /^```/ { inside = 0 } inside')
expected=$(grep -v '^\$ ' <<<"$session")
said=$("${reader[@]}" bash -ec "$(sed -n 's/^\$ //p' <<<"$session")")
[ "$said" = "$expected" ] || fail "the README shows '$expected', and its commands say '$said'"
took "$began" "from the bare system to the README's first message through three nodes"
# The package's configuration must not hide these nodes, whether the user may read it or not.
"${reader[@]}" quartet cluster status | grep node-3
env --chdir=/home/reader quartet cluster status | grep node-3
stop "$dev"

[ "$way" = package ] || follow "A service from the archive"
[ "$(stat -c '%U %a' /var/lib/quartet)" = "quartet 700" ]
began=$(now)
follow "Without systemd"
node=$!
took "$began" "to start the installed node and get its status"
[ "$(stat -c %U "/proc/$node")" = quartet ]
quartet pub -r -q 2 -t kept -m hello

# Installing again keeps the process, the configuration and the data.
sed -i 's/:1883/:1999/' /etc/quartet/quartet.toml
if [ "$way" = package ]; then dpkg --install ./quartet_*.deb; else follow "The archive"; fi
stop "$node"
follow "Without systemd"
node=$!
[ "$(quartet sub -p 1999 -t kept -C 1 -W 30)" = hello ]
stop "$node"

if [ "$way" = package ]; then
  apt-get purge -y quartet
  [[ ! -e /usr/bin/quartet && ! -e /etc/quartet/quartet.toml && -n $(ls /var/lib/quartet) ]]
fi
