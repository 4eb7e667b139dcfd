#!/bin/sh
# Installs HAProxy with the configuration of this directory, and starts it.
set -eu
cd "$(dirname "$0")"
fail() { echo "quartet: $1" >&2; exit 1; }
installed=/etc/haproxy/haproxy.cfg

[ "$(id -u)" = 0 ] || fail "only root may install the balancer: write sudo before the command"
if ! command -v haproxy >/dev/null; then
  command -v apt-get >/dev/null || fail "HAProxy is not installed: install it, and run this again"
  apt-get update -qq
  apt-get install -y -qq haproxy
elif grep -Eqs '^[[:space:]]*(frontend|listen)[[:space:]]' $installed && ! grep -q 'quartet init' $installed; then
  fail "HAProxy has other work here, and nothing is changed. Add the frontends and backends of haproxy.cfg to $installed"
fi
haproxy -c -q -f haproxy.cfg
if grep -qs 'quartet init' $installed && ! cmp -s haproxy.cfg $installed && ! cmp -s $installed.installed $installed; then
  echo "$installed is edited, and stays as it is"
else
  install -D -m 0644 haproxy.cfg $installed
  cp haproxy.cfg $installed.installed
fi
systemctl enable haproxy
systemctl reload-or-restart haproxy
echo "The balancer runs."
