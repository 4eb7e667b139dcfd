#!/usr/bin/env bash
# Commands without flags, on a machine with the package's configuration. Usage: installed.sh PROGRAM CONFIGURATION, in an empty directory.
# It has its own /etc, /var/lib, network and processes.
set -eu
[ $$ = 1 ] || exec unshare --map-root-user --net --mount --pid --fork --mount-proc --kill-child bash "$0" "$@"
quartet=$1
cp "$2" packaged.toml
ip link set lo up
mount -t tmpfs none /etc
mount -t tmpfs none /var/lib
printf 'root:x:0:0:::\nann:x:7:7:::\n' >/etc/passwd

# Runs a command, and expects an exit code (a pattern) and a text.
says() {
  local code=0 output
  output=$("${@:3}" 2>&1) || code=$?
  [[ $code =~ $1 && $output == *"$2"* ]] || { echo "${*:3}: expected $1 and '$2', got $code: $output"; exit 1; }
}
# The owner of all files here, without the privileges of root.
ann() { unshare --map-user=7 "$quartet" "$@"; }

says 1 'start one with quartet dev' "$quartet" cluster status
says 2 'name a configuration with --config FILE' "$quartet" server
says 2 'name a configuration with --config FILE' "$quartet" healthcheck
says '0|1' '127.0.0.1:1883 is free' "$quartet" doctor

install -D packaged.toml /etc/quartet/quartet.toml
says 0 '/etc/quartet/quartet.toml: node-1 would start' "$quartet" config check
says '0|1' 'configuration: /etc/quartet/quartet.toml' "$quartet" doctor
says 2 'start the node of /etc/quartet/quartet.toml' "$quartet" cluster status

chmod 0 /etc/quartet
says 1 'user ann may not read it; write sudo' ann cluster status
chmod 750 /etc/quartet
chmod 555 /var/lib
says 1 'sudo install -d -m 700 -o ann /var/lib/quartet' ann server
says 1 'sudo install -d -m 700 -o ann /var/lib/quartet' ann doctor
chmod 755 /var/lib

"$quartet" cert authority
"$quartet" cert node node-1
chmod 0 certs/node-1.key
QUARTET__CLUSTER__CERTIFICATE=$PWD/certs/node-1.pem QUARTET__CLUSTER__KEY=$PWD/certs/node-1.key \
  QUARTET__CLUSTER__AUTHORITY=$PWD/certs/authority.pem says 1 "logs in with the node's certificate" ann cluster status

# Another broker has port 1883.
QUARTET__CLUSTER__ADDRESS=127.0.0.1:7000 QUARTET__CLUSTER__SEEDS=node-1=127.0.0.1:7000 "$quartet" server --set node.data_dir="$PWD/other" &
says 0 serve "$quartet" cluster wait --address 127.0.0.1:7000
MAKELEVEL=1 says 1 'make run PORT=2883' "$quartet" dev
says 1 'choose other ports with --port 2883' env -u MAKELEVEL "$quartet" dev
kill $!
wait $!

# With the port on the machine's network address, the API is at localhost, and only there.
ip address add 10.0.0.1/32 dev lo
token=0123456789-0123456789
echo "ann $token" >tokens
operator() { curl -sS --noproxy '*' -H "Authorization: Bearer $token" "http://$1:9884/api/v1/sign-in"; }
"$quartet" server --set http.address=10.0.0.1:9884 --set http.api.tokens="$PWD/tokens" &
says 0 serve "$quartet" cluster wait
says 0 '"ann"' operator 127.0.0.1
says 0 'only open to its own machine, at localhost' operator 10.0.0.1
kill $!
wait $!

"$quartet" server &
says 0 serve "$quartet" cluster wait
says 0 'tolerates the loss of' "$quartet" cluster status
says 0 '' "$quartet" healthcheck --live
says 0 'node-1 has read' "$quartet" reload
says 0 'a leader begins' "$quartet" log dump
says 0 '' "$quartet" pub -r -q 1 -t where -m installed
says 0 installed "$quartet" retained show where

# The package has port 2883 too.
MAKELEVEL=1 says 1 'make run PORT=3883' "$quartet" dev
says 0 installed "$quartet" retained show where

# A cluster of `quartet dev` in this directory comes first, even when it is stopped.
"$quartet" dev --nodes 1 --port 3883 >dev.log &
dev=$!
until grep -q healthy dev.log; do sleep 0.1; done
says 1 'no retained message' "$quartet" retained show where
QUARTET_CONFIG=/etc/quartet/quartet.toml says 0 installed "$quartet" retained show where
kill $dev
wait $dev
says 1 'ask the installed node with --config' "$quartet" retained show where
