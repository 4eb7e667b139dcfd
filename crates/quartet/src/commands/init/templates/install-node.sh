#!/bin/sh
# Installs this directory as the node of this machine, and starts it. Run it again after you renew or revoke certificates, or add a secret.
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
edition() { sed -n '1s/^# edition \([0-9]*\).*/\1/p' "$1" | grep . || echo 0; }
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

# Whether the node keeps its own version of a file.
stays() {
  if [ $is_first = true ] || [ ! -e "/etc/quartet/$1" ]; then return 1; fi
  if was_installed ./ "$1"; then return 0; fi
  # People also copy the list of `quartet cert revoke` by hand. That is no edit, and the later list counts.
  if [ "$1" = authority.crl ] && [ "$(edition "$1")" != 0 ]; then
    [ "$(edition "$1")" -le "$(edition "/etc/quartet/$1")" ]
  else
    is_edited "$1"
  fi
}

put() {
  [ -f "$1" ] || return 0
  if ! cmp -s "$1" "/etc/quartet/$1"; then
    if [ ! -e "/etc/quartet/$1" ]; then
      :
    elif [ $is_first = true ]; then
      cp -p --backup=numbered "/etc/quartet/$1" "/etc/quartet/$1.before"
    elif stays "$1"; then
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

# Fills $trial with the files that the node would have afterwards.
prepare_trial() {
  install -d -m 0750 -g quartet "$trial"
  find /etc/quartet/ -mindepth 1 -maxdepth 1 -exec ln -s -t "$trial" {} +
  has_new_key=false
  for file in quartet.toml access-list *.key *.pem *.crl; do
    if [ ! -f "$file" ] || cmp -s "$file" "/etc/quartet/$file" || stays "$file"; then continue; fi
    case $file in
      public.key) ;;
      *.key) [ ! -e "$trial/$file" ] || has_new_key=true ;;
    esac
    rm -f "$trial/$file"
    install -m 0640 -g quartet "$file" "$trial/$file"
  done
  sed -i "s|\([\"']\)/etc/quartet/|\1$trial/|g" "$trial/quartet.toml"
}

check_start() {
  # What only the node's user cannot read is a warning there.
  if said=$(quartet config check --config "$trial/quartet.toml" 2>&1) && [ "${said#*would not start}" = "$said" ]; then return; fi
  printf '%s\n' "$said" | sed "s|$trial|/etc/quartet|g" >&2
  fail "the node could not start with the files that it would have, and nothing is changed. \
Correct the file in this directory, or in /etc/quartet if it was edited there"
}

drops_authority() { certificates /etc/quartet/authority.pem | grep -qvxF "$(certificates "$trial/authority.pem")"; }
ask_nodes() { nodes=$(quartet status --json --config "$trial/quartet.toml" 2>&1) || true; }
errors() { printf '%s\n' "$nodes" | sed -n 's/^ *"error": "\(.*\)",*$/a node \1/p' | grep -E "$1"; }
refusals() { errors 'Unknown(CA|Issuer)'; }
timeouts() { errors 'too busy'; }
somebody_answers() { [ "${nodes#*'"answers": true'}" != "$nodes" ]; }
is_rotation() { [ $has_new_key = true ] || drops_authority; }

# Installs the step before the one in this directory, if this node has missed it and it shuts nobody out.
catch_up() {
  if cmp -s "$trial/authority.pem" /etc/quartet/authority.pem; then return; fi
  if ! drops_authority; then
    for file in *.crl authority.pem; do put "$file"; done
    changed="only the step add is installed"
  elif [ $has_new_key = true ] && (export QUARTET__CLUSTER__AUTHORITY=/etc/quartet/authority.pem; ask_nodes; ! errors . >/dev/null); then
    for file in *.key *.pem; do [ "$file" = authority.pem ] || put "$file"; done
    changed="only the step switch is installed"
  fi
}

# A step of `quartet cert rotate` needs the step before it on all nodes.
check_nodes() {
  changed="nothing is changed"
  ask_nodes
  # A node takes up changed files within ten seconds. A busy node may answer next time.
  for _ in 1 2 3 4 5 6 7 8 9 10 11; do
    if refusals >/dev/null; then
      [ "$changed" != "nothing is changed" ] || catch_up
    elif ! is_rotation || ! timeouts >/dev/null; then
      break
    fi
    sleep 1
    ask_nodes
  done
  if refusals >&2; then
    fail "with these certificates the nodes would refuse each other, and $changed. A node has missed a step of \`quartet cert rotate\`. \
Run install there and then here again, before you begin the next step"
  fi
  if is_rotation && ! somebody_answers && timeouts >&2; then
    fail "this node runs but does not answer, so the new certificates cannot be checked, and $changed. Run install again when it answers"
  fi
  # If this node is down itself, nobody answers. It may need these files to start.
  if is_rotation && somebody_answers && errors 'does not answer' >&2; then
    fail "this step of \`quartet cert rotate\` could shut out a node that is down, and $changed. \
Run install there, or remove that node from the cluster. Then run it here again, before you begin the next step"
  fi
}

[ "$(id -u)" = 0 ] || fail "only root may install a node: write sudo before the command"
is_first=true
if [ -f /etc/quartet/authority.pem ] && certificates /etc/quartet/authority.pem | grep -qxF "$(certificates authority.pem)"; then
  is_first=false
elif [ -n "$(ls -A --ignore=lost+found /var/lib/quartet 2>/dev/null)" ]; then
  fail "the node in /var/lib/quartet has no CA of this directory, and nothing is changed. Is this an old copy, or one of another cluster? \
To replace a CA, install each step of \`quartet cert rotate\`. Only for a new cluster, stop that node and move its data away"
fi
if [ -f quartet.deb ] && ! command -v quartet >/dev/null; then
  apt-get install -y -qq --no-install-recommends ./quartet.deb
fi
command -v quartet >/dev/null || fail "Quartet is not installed: install its package, and run this again"

install -d -m 0750 -g quartet /etc/quartet /etc/quartet/link-secrets
install -d -m 0700 -o quartet -g quartet /var/lib/quartet
# Beside the real directory, so that relative paths lead to the same files.
trial=$(mktemp -d /etc/quartet.trial-XXXXXX)
trap 'rm -rf "$trial"' EXIT
trap 'exit 1' HUP INT TERM
prepare_trial
check_start
[ $is_first = true ] || check_nodes
rm -rf "$trial"

for file in quartet.toml access-list link-secrets/* *.key *.pem *.crl; do
  [ "$file" = authority.pem ] || put "$file"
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
echo "This node runs. The cluster forms when all of its nodes run: \`quartet status\` shows them. \
A node of \`quartet init --add-node\` waits for \`quartet cluster add\`."
