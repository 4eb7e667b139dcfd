# shellcheck shell=bash
# What the habits of the tools share: their list, the flags of this run, waiting and checking.

habits=()
root=${HABIT_ROOT:-}
patience=${HABIT_PATIENCE:-0}
flags=(-h 127.0.0.1 -p "${HABIT_PORT:-}" -q "${HABIT_QOS:-}")
[[ ${HABIT_VERSION:-} != 5.0 ]] || flags+=(-V mqttv5)

# habit FUNCTION VERSIONS LEVELS EXPECTATION
habit() { habits+=("$1"$'\t'"$2"$'\t'"$3"$'\t'"$4"); }

pub() { mosquitto_pub "${flags[@]}" "$@"; }
sub() { mosquitto_sub "${flags[@]}" "$@"; }

fail() {
  echo "$1" >&2
  exit 1
}

# comes_true FILE COMMAND...  waits until the command succeeds, and gives up when the file has not grown for too long.
comes_true() {
  local since=$SECONDS size=0
  until "${@:2}"; do
    [[ $(wc -c <"$1") == "$size" ]] || { size=$(wc -c <"$1") since=$SECONDS; }
    ((SECONDS - since <= patience)) || return 1
    sleep 0.05
  done
}

# listen FILE FLAG...  starts a subscriber that prints into the file, and waits until it is subscribed. Its process id is then in $!.
# The sign of that is a retained message, which is the first line of the file.
listen() {
  pub -q 1 -r -t "$root/ready" -m ready
  : >"$1"
  mosquitto_sub "${flags[@]}" "${@:2}" -t "$root/ready" >>"$1" &
  comes_true "$1" grep -q ready "$1" || fail "the subscriber has not started"
}

has_lines() { (($(grep -cv ready "$1") >= $2)); }

# first COUNT FILE  prints what a subscriber has got when it is so many lines, or when no more comes.
first() {
  comes_true "$2" has_lines "$2" "$1" || true
  grep -v ready "$2" || true
}

# expect_each_once COUNT FILE  checks that a subscriber gets the numbers from 1 to COUNT.
expect_each_once() {
  first "$1" "$2" | sort -n >sorted
  seq "$1" | cmp -s - sorted || fail "$(wc -l <sorted) messages came in place of $1, and $(uniq sorted | wc -l) of them differ"
}

expect_in_order() {
  expect_each_once "$@"
  first "$1" "$2" | cmp -s - sorted || fail "all $1 messages came, but in another order"
}
