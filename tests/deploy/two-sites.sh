#!/usr/bin/env bash
# `quartet chaos` through HAProxy, while sites in network namespaces are lost and return. It prints the report as JSON.
# The lost site is only cut off: its packets vanish, and it runs on until it meets the new one.
#
#   unshare --map-root-user --net --mount --pid --fork --mount-proc --kill-child two-sites.sh PROGRAM      in an empty directory
set -euo pipefail
quartet=$1
PATH=$PATH:/usr/sbin:/sbin
nodes=("" "1 2 3" "4")

start() { nsenter --net="/run/netns/site$1" flock "$2.lock" "$quartet" server --config "$2.toml" >>"$2.log" 2>&1 & }

set_up() {
  local site node seeds='"n1=10.0.1.1:2883", "n2=10.0.1.2:2883", "n3=10.0.1.3:2883", "n4=10.0.2.4:2883"' roles=("" broker standby)
  (($$ == 1)) || { echo "this would change the machine's network; see the head of $0" >&2; exit 2; }
  mount -t tmpfs tmpfs /run
  ip link set lo up
  sysctl -qw net.ipv4.ip_forward=1
  cat >haproxy.cfg <<END
listen mqtt
  bind 127.0.0.1:1883
  timeout connect 1s
  timeout client 1h
  timeout server 1h
  option httpchk GET /readyz
  default-server check port 9884 inter 1s fall 3 rise 2 on-marked-down shutdown-sessions
END
  for site in 1 2; do
    ip netns add site$site
    ip link add site$site up type veth peer name eth0 netns site$site
    ip address add 10.0.$site.254/24 dev site$site
    ip -n site$site link set lo up
    ip -n site$site link set eth0 up
    for node in ${nodes[site]}; do
      ip -n site$site address add "10.0.$site.$node/24" dev eth0
      echo "  server n$node 10.0.$site.$node:1883" >>haproxy.cfg
      cat >"$node.toml" <<END
node = { name = "n$node", data_dir = "data-$node", site = "site$site", role = "${roles[site]}", insecure = true }
listener = [{ address = "10.0.$site.$node:1883", anonymous = "allow" }]
cluster = { address = "10.0.$site.$node:2883", seeds = [$seeds] }
http = { address = "10.0.$site.$node:9884" }
END
      start $site "$node"
    done
    ip -n site$site route add 10.0.0.0/22 via 10.0.$site.254
  done
  haproxy -n 100 -f haproxy.cfg >haproxy.log 2>&1 &
  "$quartet" cluster wait --config 1.toml
}

lose() {
  ip rule add from 10.0.1.0/24 to 10.0.2.0/24 blackhole
  # The main site acknowledges what the standby does not get. Then clients lose it too.
  sleep 2
  ip route add blackhole 10.0.1.0/25
  until "$quartet" site promote site2 --accept-loss --config 4.toml; do sleep 1; done
  # The promoted site would yield if the old one returned before the balancer has brought it a client.
  until "$quartet" pub -p 1883 -q 1 -t moved -m yes; do sleep 1; done
}

bring_back() {
  ip rule delete from 10.0.1.0/24 to 10.0.2.0/24 blackhole
  ip route delete blackhole 10.0.1.0/25
  for node in ${nodes[1]}; do
    # The lock is free when the node has fenced itself.
    flock "$node.lock" "$quartet" site rejoin --config "$node.toml"
    start 1 "$node"
  done
  "$quartet" site publish data-*/retired-*/lost-messages.jsonl --config 4.toml
  "$quartet" cluster wait --config 4.toml
  "$quartet" site promote site1 --config 4.toml
}

case ${2:-} in
  lose) lose ;;
  return) bring_back ;;
  *)
    set_up >&2
    # The exit code is 1, since some messages come twice.
    "$quartet" chaos --targets 127.0.0.1:1883 --scenario partition --faults 1 --duration 3m --rate 100 --seed 1 --json \
      --isolate "'$0' '$quartet' lose >>operator.log 2>&1" --rejoin "'$0' '$quartet' return >>operator.log 2>&1" || cat operator.log >&2
    ;;
esac
