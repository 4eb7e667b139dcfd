# shellcheck shell=bash disable=SC2154 # habit.bash sets the variables.
# Scripts that publish, and pipes that read.

habit one_command_after_another "3.1.1 5.0" "0 1 2" \
  "A loop runs mosquitto_pub for each of 50 numbers. Each arrives once, in order."
one_command_after_another() {
  listen got -t "$root/numbers"
  for number in $(seq 50); do pub -t "$root/numbers" -m "$number"; done
  expect_in_order 50 got
}

habit one_id_many_times_a_second "3.1.1 5.0" "0 1 2" \
  "A loop runs mosquitto_pub 150 times with one client id. Each run succeeds, and each message arrives once."
one_id_many_times_a_second() {
  local failed=0
  listen got -t "$root/numbers"
  for number in $(seq 150); do pub -i "$root-script" -t "$root/numbers" -m "$number" || failed=$((failed + 1)); done
  ((failed == 0)) || fail "$failed of 150 runs have failed"
  expect_each_once 150 got
}

habit one_id_for_each_web_request "3.1.1" "1 2" \
  "A web server starts mosquitto_pub with one client id 25 times a second. Runs may take each other over, but one that succeeds arrives."
one_id_for_each_web_request() {
  local runs=()
  listen got -t "$root/orders"
  for number in $(seq 150); do
    { pub -i "$root-shop" -t "$root/orders" -m "$number" && echo "$number" >>succeeded; } &
    runs+=($!)
    sleep 0.04
  done
  wait "${runs[@]}" || true
  [[ -s succeeded ]] || fail "no run has succeeded"
  pub -t "$root/orders" -m end
  comes_true got grep -qx end got || fail "the last message has not come"
  ! grep -vxFf got succeeded || fail "these runs have succeeded, but their messages are lost"
}

habit commands_in_the_background "3.1.1 5.0" "0 1 2" \
  "A script starts 40 mosquitto_pub at once. Each succeeds, and each message arrives once."
commands_in_the_background() {
  listen got -t "$root/numbers"
  seq 40 | xargs -P 40 -n 1 mosquitto_pub "${flags[@]}" -t "$root/numbers" -m || fail "a run has failed"
  expect_each_once 40 got
}

habit lines_from_a_pipe "3.1.1 5.0" "0 1 2" \
  "mosquitto_pub -l reads 2,000 lines from a pipe, and exits. Each arrives once, in order."
lines_from_a_pipe() {
  listen got -t "$root/lines"
  seq 2000 | pub -t "$root/lines" -l
  expect_in_order 2000 got
}

habit file_as_one_message "3.1.1 5.0" "0 1 2" \
  "mosquitto_pub -f sends a file of 1 MB, and exits. The subscriber prints the same bytes."
file_as_one_message() {
  seq 160000 >lines
  listen got -t "$root/file"
  pub -t "$root/file" -f lines
  first 160001 got | head -c -1 | cmp - lines
}

habit pipe_from_sub_to_pub "3.1.1 5.0" "0 1 2" \
  "mosquitto_sub is piped into mosquitto_pub -l, as a bridge between two topics. Each of 500 messages passes once, in order."
pipe_from_sub_to_pub() {
  listen got -t "$root/out"
  pub -q 1 -r -t "$root/in" -m 1
  sub -t "$root/in" | pub -t "$root/out" -l &
  first 1 got >/dev/null
  seq 2 500 | pub -t "$root/in" -l
  expect_in_order 500 got
}

habit session_between_two_runs "3.1.1 5.0" "1 2" \
  "mosquitto_sub -c subscribes and exits. Its next run gets the 100 messages that were published meanwhile, in order."
session_between_two_runs() {
  sub -c -i "$root-cron" -t "$root/mail" -E
  seq 100 | pub -t "$root/mail" -l
  sub -c -i "$root-cron" -t "$root/mail" -C 100 -W "$patience" >got || true
  expect_in_order 100 got
}

habit will_of_a_killed_subscriber "3.1.1 5.0" "1" \
  "A mosquitto_sub with a will is killed. The will arrives."
will_of_a_killed_subscriber() {
  listen got -t "$root/will"
  listen unused --will-topic "$root/will" --will-payload 1 --will-qos 1
  kill -KILL $!
  expect_in_order 1 got
}

habit request_with_mosquitto_rr "3.1.1 5.0" "0 1 2" \
  "mosquitto_rr asks a service 20 times. Each run prints the answer to its own request."
request_with_mosquitto_rr() {
  local answer version=mqttv5
  [[ $HABIT_VERSION == 5.0 ]] || version=mqttv311
  listen got -t "$root/answers"
  pub -q 1 -r -t "$root/requests" -m 0
  sub -t "$root/requests" | pub -t "$root/answers" -l &
  first 1 got >/dev/null
  for request in $(seq 20); do
    answer=$(mosquitto_rr "${flags[@]}" -V $version -t "$root/requests" -e "$root/answers" -m "$request" -W "$patience") || true
    [[ $answer == "$request" ]] || fail "request $request has got '$answer'"
  done
}
