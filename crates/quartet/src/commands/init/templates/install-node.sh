#!/bin/sh
# Installs this directory as the node of this machine, and starts it. Run it again after you renew certificates or add a secret for links.
# It overwrites no file that was edited on this machine, and puts back no version that it has installed before.
set -eu
cd "$(dirname "$0")"
unset QUARTET_CERTIFICATE QUARTET_KEY QUARTET_AUTHORITY
fail() { echo "quartet: $1" >&2; exit 1; }
# A checksum and a name for each version of a file that was installed.
versions=/etc/quartet/.installed

# The certificates of a file, one in a line.
certificates() { tr -d '\r\n' <"$1" | grep -o 'BEGIN CERTIFICATE-----[^-]*'; }
version() { echo "$(sha256sum <"$1$2" | cut -d' ' -f1) $2"; }
was_installed() { grep -qsxF "$(version "$1" "$2")" $versions; }

is_edited() {
  if grep -qsF " $1" $versions; then
    if was_installed /etc/quartet/ "$1"; then return 1; else return 0; fi
  fi
  # Before 0.5.0 no versions were noted.
  case $1 in
    authority.pem) certificates /etc/quartet/authority.pem | grep -qvxF "$(certificates authority.pem)" ;;
    */*) true ;;
    *.pem | *.key) false ;;
    *) true ;;
  esac
}

put() {
  if ! cmp -s "$1" "/etc/quartet/$1"; then
    if [ ! -e "/etc/quartet/$1" ]; then
      :
    elif [ $is_first = true ]; then
      cp -p --backup=numbered "/etc/quartet/$1" "/etc/quartet/$1.before"
    elif is_edited "$1" || was_installed ./ "$1"; then
      echo "/etc/quartet/$1 is edited or newer than the one here, and stays as it is"
      return
    elif [ "$1" = quartet.toml ]; then
      echo "/etc/quartet/quartet.toml changes: \`quartet reload\` says what needs a restart"
    fi
    # The node may read it at any moment.
    install -m 0640 -g quartet "$1" /etc/quartet/.unfinished
    mv /etc/quartet/.unfinished "/etc/quartet/$1"
  fi
  was_installed ./ "$1" || (umask 077; version ./ "$1" >>$versions)
}

[ "$(id -u)" = 0 ] || fail "only root may install a node: write sudo before the command"
is_first=true
if [ -f /etc/quartet/authority.pem ] && certificates /etc/quartet/authority.pem | grep -qxF "$(certificates authority.pem)"; then
  is_first=false
elif [ -n "$(ls -A /var/lib/quartet 2>/dev/null)" ]; then
  fail "the node in /var/lib/quartet has no CA of this directory, and nothing is changed. Is this an old copy, or one of another cluster? \
To replace a CA, install each step of \`quartet cert rotate\`. Only for a new cluster, stop that node and move its data away"
fi
if [ -f quartet.deb ] && ! command -v quartet >/dev/null; then
  apt-get install -y -qq --no-install-recommends ./quartet.deb
fi
command -v quartet >/dev/null || fail "Quartet is not installed: install its package, and run this again"
quartet config check --config quartet.toml >/dev/null
is_refused() { quartet status --config quartet.toml 2>&1 | grep -E 'Unknown(CA|Issuer)'; }
# A node takes up changed files within ten seconds.
if [ $is_first = false ] && is_refused >/dev/null && sleep 11 && is_refused >&2; then
  fail "with these certificates the nodes would refuse each other, and nothing is changed. \
A node has missed a step of \`quartet cert rotate\`. If it was add, copy authority.pem into its /etc/quartet"
fi

install -d -m 0750 -g quartet /etc/quartet /etc/quartet/link-secrets
install -d -m 0700 -o quartet -g quartet /var/lib/quartet
for file in quartet.toml access-list link-secrets/* *.key *.pem; do
  [ ! -f "$file" ] || [ "$file" = authority.pem ] || put "$file"
done
# Last, since it marks the first installation as complete.
put authority.pem

command -v systemctl >/dev/null ||
  fail "the files are in place, but there is no systemd. Start the node as the user quartet: quartet server"
systemctl enable --now quartet
if quartet cluster wait --timeout 3s 2>/dev/null; then
  ! quartet healthcheck 2>&1 | grep "it is a standby" || exit 0
  # A balancer gives it clients only when its health check passes, which is a little later.
  for _ in 1 2 3 4 5 6 7 8 9; do quartet healthcheck >/dev/null 2>&1 && exit; sleep 1; done
  exec quartet healthcheck
fi
echo "This node runs. The cluster forms when all of its nodes run: \`quartet status\` shows them."
