# shellcheck shell=bash disable=SC2154 # habit.bash sets the variables.
# Scripts that keep values in retained messages.

# retain COUNT  retains each number from 1 to COUNT on a topic of its own. The tools would need a connection for each.
retain() {
  "$("$here/../../setup.sh" python)" - "$1" <<'PYTHON'
import os, sys
import paho.mqtt.client as paho
client = paho.Client(paho.CallbackAPIVersion.VERSION2)
client.connect("127.0.0.1", int(os.environ["HABIT_PORT"]))
client.loop_start()
for sent in [client.publish(f"{os.environ['HABIT_ROOT']}/state/{n}", n, 1, True) for n in range(1, int(sys.argv[1]) + 1)]:
    sent.wait_for_publish()
PYTHON
}

# Publishes to the same tree without RETAIN, until the habit ends.
live_traffic() {
  listen live -t "$root/state/live"
  while echo live; do sleep 0.005; done | pub -q 0 -t "$root/state/live" -l &
  first 1 live >/dev/null
}

habit set_and_get_a_variable "3.1.1 5.0" "0 1 2" \
  "A script retains a value with mosquitto_pub, and reads it with mosquitto_sub -C 1. It never gets the value before."
set_and_get_a_variable() {
  local got
  for value in $(seq 30); do
    pub -r -t "$root/variable" -m "$value"
    got=$(sub -t "$root/variable" -C 1 -W "$patience")
    [[ $got == "$value" ]] || fail "it has set $value, and then read $got"
  done
}

habit set_clear_and_look "3.1.1 5.0" "0 1 2" \
  "A script retains a value, clears it with -n, and subscribes. The value is gone."
set_clear_and_look() {
  for turn in $(seq 15); do
    pub -r -t "$root/variable" -m "$turn"
    pub -r -t "$root/variable" -n
    listen got -t "$root/variable" -F '%r %p'
    kill $!
    ! grep -qx "1 $turn" got || fail "value $turn was still retained"
  done
}

habit retained_only_under_live_traffic "3.1.1 5.0" "0 1" \
  "mosquitto_sub --retained-only ends at the first live message. By then it has listed all 1,500 retained ones."
retained_only_under_live_traffic() {
  retain 1500
  live_traffic
  for _ in 1 2 3; do
    sub -t "$root/state/#" --retained-only -W "$patience" >got
    (($(wc -l <got) >= 1500)) || fail "it has listed $(wc -l <got) of 1500 topics, and exited with 0"
    expect_each_once 1500 got
  done
}

habit remove_retained "3.1.1 5.0" "0 1" \
  "mosquitto_sub --remove-retained clears a tree of 300 topics. A new subscriber then finds none."
remove_retained() {
  retain 300
  # It is subscribed to the tree, so it also gets the empty message with which it clears each topic.
  : >seen
  sub -t "$root/state/#" --remove-retained -F '%l' >>seen &
  comes_true seen has_cleared 300 || fail "it has cleared $(grep -cx 0 seen) of 300 topics"
  listen got -t "$root/state/#"
  pub -t "$root/state/marker" -m 1
  expect_each_once 1 got
}
has_cleared() { (($(grep -cx 0 seen) >= $1)); }
