#!/bin/sh
# Installs this directory as the node of this machine, and starts it. It may be run again, as after renewing the certificate.
set -eu
cd "$(dirname "$0")"
fail() { echo "quartet: $1" >&2; exit 1; }

[ "$(id -u)" = 0 ] || fail "only root may install a node: write sudo before the command"
if [ -n "$(ls -A /var/lib/quartet 2>/dev/null)" ] && ! cmp -s authority.pem /etc/quartet/authority.pem; then
  fail "/var/lib/quartet has the data of another cluster, and nothing is changed. Stop that node and move its data away first"
fi
if [ -f quartet.deb ] && ! command -v quartet >/dev/null; then
  apt-get install -y -qq --no-install-recommends ./quartet.deb
fi
command -v quartet >/dev/null || fail "Quartet is not installed: install its package, and run this again"
quartet config check --config quartet.toml >/dev/null

install -d -m 0750 -g quartet /etc/quartet
install -d -m 0700 -o quartet -g quartet /var/lib/quartet
if cmp -s authority.pem /etc/quartet/authority.pem && ! cmp -s quartet.toml /etc/quartet/quartet.toml; then
  echo "/etc/quartet/quartet.toml differs from the one here, and stays as it is"
else
  install -m 0640 -g quartet -t /etc/quartet quartet.toml access-list
fi
install -m 0640 -g quartet -t /etc/quartet ./*.key ./*.pem

command -v systemctl >/dev/null ||
  fail "the files are in place, but there is no systemd. Start the node as the user quartet: quartet server"
systemctl enable --now quartet
if quartet cluster wait --timeout 3s 2>/dev/null; then
  # A balancer gives it clients only when its health check passes, which is a little later.
  for _ in 1 2 3 4 5 6 7 8 9; do quartet healthcheck >/dev/null 2>&1 && exit; sleep 1; done
  exec quartet healthcheck
fi
echo "This node runs. The cluster forms when all of its nodes run: \`quartet status\` shows them."
