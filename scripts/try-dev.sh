#!/usr/bin/env bash
# Tries a program as a new user would, where the tests cannot run:  try-dev.sh PROGRAM [PORT]
# It starts `quartet dev`, kills a node, publishes, starts the node again, and receives the message there. It runs under bash 3.2.
set -euo pipefail

quartet=${1:?usage: try-dev.sh PROGRAM [PORT]}
port=${2:-1883}
# The cluster needs a few seconds for each step. This leaves room for a slow, shared machine.
seconds=60
work=$(mktemp -d)
cluster=$work/cluster
dev='' by_hand=''

finish() {
  local code=$? pid
  # One after the other: `quartet dev` stops all nodes, and a second signal would end a node at once.
  for pid in $dev $by_hand; do
    kill "$pid" 2>/dev/null || true
    wait "$pid" || true
  done
  ((code == 0)) || tail -n 30 "$work"/*.log "$cluster"/node-*/log >&2 || true
  rm -rf "$work"
}
trap finish EXIT

# until_dev_says TEXT
until_dev_says() {
  local deadline=$((SECONDS + seconds))
  until grep -qs "$1" "$work/dev.log"; do
    if ((SECONDS > deadline)) || ! kill -0 "$dev" 2>/dev/null; then
      echo "quartet dev has not said '$1'" >&2
      exit 1
    fi
    sleep 0.2
  done
}

"$quartet" dev --dir "$cluster" --port "$port" >"$work/dev.log" 2>&1 &
dev=$!
until_dev_says healthy
"$quartet" sub -p "$port" -i bob -c -q 2 -t demo/hello -E -W $seconds

kill -9 "$(cat "$cluster/node-1/pid")"
until_dev_says degraded
"$quartet" pub -p "$port" -q 2 -t demo/hello -m hello

"$quartet" server --config "$cluster/node-1/quartet.toml" >"$work/node-1.log" 2>&1 &
by_hand=$!
"$quartet" cluster wait --dir "$cluster" --timeout ${seconds}s
received=$("$quartet" sub -p $((port + 1)) -i bob -c -q 2 -t demo/hello -C 1 -W $seconds)
[[ $received == hello ]] || { echo "the subscriber has received '$received', and not 'hello'" >&2; exit 1; }
"$quartet" cluster status --dir "$cluster"
echo "the message has arrived through the node that was killed"
