#!/usr/bin/env bash
# Chaos in a cluster of both kinds of processor: run.sh PROGRAM ARM64-PROGRAM [FLAGS OF CHAOS]. `make test-arm64` calls it.
#
# Node 1 runs as it is, and nodes 2 and 3 run under qemu. Afterwards both kinds of processor replay each disk.
set -euo pipefail
native=$(realpath "$1")
work=$(mktemp -d)
arm64=$work/arm64
"$(dirname "$0")/../../../scripts/arm64.sh" wrap "$2" "$arm64"
shift 2
fail() { echo "quartet: $1; the files are in $work" >&2; exit 1; }

digest() { "$1" log replay --data-dir "$2/data" | grep '^digest'; }

# For how many entries both kinds of processor have put a digest into a node's log. It fails if two digests of one entry differ.
agreed() {
  "$native" log dump --data-dir "$1/data" | sed -n 's/.*node \([0-9]*\) reports digest \([0-9a-f]*\) of entry \([0-9]*\).*/\1 \2 \3/p' | awk '
    $3 in digest && digest[$3] != $2 "" { differs = 1 }
    { digest[$3] = $2 ""; if ($1 == 1) native[$3]; else arm64[$3] }
    END { for (entry in native) both += entry in arm64; print both + 0; exit differs || !both }'
}

chaos() { # name, flags…
  local run=$work/$1 here there entries
  echo "== $1"
  "$native" chaos --dir "$run" --keep --rate 100 --program "$native" --program "$arm64" --program "$arm64" "${@:2}" || fail "chaos has failed"
  ! grep -h 'differs from' "$run"/node-*/log || fail "the state of a node has differed"
  for node in "$run"/node-?; do
    here=$(digest "$native" "$node")
    there=$(digest "$arm64" "$node")
    [ "$here" = "$there" ] || fail "the replays of $node differ"
  done
  entries=$(agreed "$run/node-1") || fail "the digests in the log differ, or there are none"
  echo "  both processors have the same digests of $entries entries, and of each disk"
}

# A backup of one processor is restored by the other, and passes to the first again as a snapshot: name, the two programs.
hand_over() {
  local at=$work/$1 first=$2 second=$3
  echo "== $1"
  mkdir "$at"
  configure() { # name, last part of the address, seeds
    printf 'node = { name = "%s", data_dir = "%s" }\nlistener = [{ address = "127.0.64.%s:1883", anonymous = "allow" }]\n' "$1" "$1" "$2" >"$at/$1.toml"
    printf 'cluster = { address = "127.0.64.%s:2883", seeds = [%s] }\n' "$2" "$3" >>"$at/$1.toml"
  }
  start() { # program, name
    "$1" server --config "$at/$2.toml" >"$at/$2.log" 2>&1 &
    running+=($!)
  }
  configure old 1 '"old=127.0.64.1:2883"'
  configure restored 2 '"restored=127.0.64.2:2883", "empty=127.0.64.3:2883"'
  configure empty 3 '"restored=127.0.64.2:2883", "empty=127.0.64.3:2883"'
  start "$first" old
  "$native" cluster wait --config "$at/old.toml" >/dev/null
  "$native" sub -h 127.0.64.1 -i away -c -q 2 -t count -E
  # So many wait on disk.
  seq 20000 | "$native" pub -h 127.0.64.1 -q 2 -l -t count
  "$native" backup create "$at/backup" --config "$at/old.toml" >/dev/null
  "$second" backup restore "$at/backup" --config "$at/restored.toml" >/dev/null
  start "$second" restored
  start "$first" empty
  "$native" cluster wait --config "$at/restored.toml" >/dev/null
  grep -q 'installed a snapshot' "$at/empty.log" || fail "the empty node has got no snapshot"
  "$native" sub -h 127.0.64.3 -i away -c -q 2 -t count -C 20000 -W 120 | cmp - <(seq 20000) || fail "the queue has changed"
  kill "${running[@]}"
  wait "${running[@]}"
  running=()
  echo "  20,000 queued messages came once and in order"
}

running=()
trap '((${#running[@]} == 0)) || kill "${running[@]}"' EXIT
hand_over restored-on-arm64 "$native" "$arm64"
hand_over restored-here "$arm64" "$native"
chaos sessions --duration 5m "$@"
for passage in stream queue delay; do chaos "$passage" --through "$passage" --duration 1m "$@"; done
echo "all digests agree"
rm -rf "$work"
