#!/usr/bin/env bash
# `make test-all`: all that a change must pass beyond `make test`. It installs what it needs, as root or with sudo.
#
#   --kubernetes   also runs the tests on Kubernetes
#   --ci           the same with only this commit's share of the longest runs (scripts/ci-share.bash), and of those on Kubernetes
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/steps.bash
. scripts/ci-share.bash
[[ $* == "" || $* == --kubernetes || $* == --ci ]] || { echo "usage: scripts/test-all.sh [--kubernetes | --ci]" >&2; exit 2; }
mode=${1:-}
is_whole() { [[ $mode != --ci ]]; }
is_whole || { choose_share; describe_share; }
runs_extra() { is_whole || [[ $share_extra == "$1" ]]; }
runs_long_test() { is_whole || [[ " ${share_long_tests[*]} " == *" $1 "* ]]; }
export PYTHONDONTWRITEBYTECODE=1

# The test programs that `cargo test` leaves out, by `test = false` or by a feature. tests/tidy/main.rs checks that none is missing here.
with_processes=(--test cluster --test guides --test judge --test emqx --test disk_full)

# A test fails on a machine that lacks what it needs. So such tests are left out here, and are reported as not run.
runnable="all()"
needs() { # nextest's filter, what those tests need, a command that succeeds if it is there
  "${@:3}" >/dev/null 2>&1 && return
  runnable+=" - ($1)"
  not_run "$1: it needs $2"
}
may_mount() { unshare "$@" --mount mount -t tmpfs tmpfs "$steps"; }
may_mount_loop() { mkfs.ext4 -q "$steps/disk" 8M && unshare --mount mount -o loop "$steps/disk" "$steps"; }
choose_tests() {
  needs "test(doctor::root_checks_with_the_rights_of_the_nodes_user)" root test "$(id -u)" = 0
  needs "test(damage::a_full_disk_is_told_and_nothing_is_lost)" "root, to mount a file system" may_mount
  needs "test(chaos::power_cuts_)" "root and loop devices" may_mount_loop
  needs "test(=a_full_disk_is_one_clear_error)" "user namespaces" may_mount --map-root-user
  needs "test(websocket::ipv4_and_ipv6_side_by_side)" IPv6 grep -q ' lo$' /proc/net/if_inet6
  needs "test(links::services::ntfy_)" "micromamba, for ntfy" test -n "$(tests/links/setup-ntfy.sh)"
  needs "test(shop::in_javascript)" "Node.js 26, or micromamba" tests/restarts/setup-node.sh
  needs "test(links::kafka_source::three_brokers)" "much time, as in \`make test-long\`" test -n "${QUARTET_LONG:-}"
  needs "test(builds::each_build_opens)" "the release build, as in \`make test-long\`" test -n "${QUARTET_BIN:-}"
  needs "test(/^clients::.*_more_libraries/)" "QUARTET_MORE_LIBRARIES=1, and much time" test -n "${QUARTET_MORE_LIBRARIES:-}"
  local name
  while read -r name; do
    needs "test($name)" "another share" runs_long_test "$name"
  done < <(long_tests)
}

no_node_has_planted_bugs() {
  local said
  ! said=$(cargo check --locked --features quartet-sim/mutants --bin quartet 2>&1) || { echo "a node compiles with planted bugs"; return 1; }
  grep -qF "no node is built with planted bugs" <<<"$said" || { echo "$said"; return 1; }
}

on_kubernetes() {
  local code=0 chosen=()
  if ! is_whole; then
    chosen=("${share_on_kubernetes[@]}")
    not_run "the other tests on Kubernetes: \`make test-kubernetes\` runs them"
  fi
  tests/deploy/kubernetes/run.sh "${chosen[@]}" || code=$?
  ((code == 3)) || return $code
  not_run "the tests on Kubernetes: they need root and namespaces"
}

protocol_as_tenants() {
  local ways=()
  if ! runs_extra tenants; then
    ways=(round_robin::)
    not_run "the protocol as two tenants on one node, and across a kill: \`make test-all\` runs them"
  fi
  # Each case runs twice at once, so half as many make the usual load.
  QUARTET_TEST_TENANTS=1 cargo test --locked --test protocol -- --quiet --test-threads 32 "${ways[@]}"
}

habits() {
  local chosen=()
  if ! is_whole; then
    chosen=(--share "$(git rev-parse HEAD)")
    not_run "the habits outside this commit's share: \`make test-all\` runs them"
  fi
  tests/clients/habits/run.py "${chosen[@]}"
}

# Runs a function whose steps depend on no clock. It takes the processor time that the tests with processes leave.
compute() {
  renice -n 10 -p $BASHPID >/dev/null
  # One cargo compiles at a time, and nextest's must not wait for this one. The wait also ends if nextest fails before that.
  until plain "$steps/tests-with-processes.log" 2>/dev/null | grep '^ *Starting ' >/dev/null || grep -q "tests with processes" "$steps/times"; do
    kill -0 $$ || return
    sleep 1
  done
  "$1"
}

lints() {
  if runs_extra rustdoc; then
    step "lints and documents" scripts/lint.sh
  else
    not_run "rustdoc: \`make lint\` runs it"
    step lints scripts/lint.sh --no-documents
  fi
  step "the website of the manual" deploy/release/website.py
  if runs_extra planted-bugs; then
    step "no node has planted bugs" no_node_has_planted_bugs
  else
    not_run "the check that no node compiles with planted bugs: \`make test-all\` runs it"
  fi
}

simulation() {
  local seeds=() node_seeds=(QUARTET_NODE_SEEDS="$all_node_seeds")
  if ! is_whole; then
    seeds=(QUARTET_SIM_FIRST="$share_first_seed" QUARTET_SIM_SEEDS="$share_seeds")
    node_seeds=(QUARTET_NODE_FIRST="$share_first_node_seed" QUARTET_NODE_SEEDS="$share_node_seeds")
    not_run "the seeds of the other shares: \`make test-all\` runs them"
  fi
  step "the simulation" env "${seeds[@]}" scripts/test-simulation.sh
  step "the simulation of whole nodes" env "${node_seeds[@]}" RUSTC_WRAPPER="$PWD/scripts/rustc-for-tests.sh" \
    cargo test --locked --test node-sim
}

# Also after a failure: an interrupted apt would need repair.
trap wait EXIT
# Installing often waits for the network, so it runs beside the compiler.
step "set-up" scripts/setup.sh tests &
set_up=$!
required_step "the program" cargo build --locked --bin quartet
required_step "the test programs" cargo test --locked --no-run --test protocol "${with_processes[@]}"
step "the last release" tests/upgrade/setup.sh
wait $set_up
[[ ! -s $steps/failed ]] || report

choose_tests
# The simulation compiles while the linters of scripts run, and runs while clippy does.
compute simulation >"$steps/simulation" &
compute lints >"$steps/lints" &
# Most of these tests wait most of the time, and .config/nextest.toml weighs those that compute. Each has a cluster of some 300 MB, and
# tests/harness/loopback.rs has ports for some 60 of them.
threads=$(($(nproc) < 8 ? 4 * $(nproc) : 32))
step "tests with processes" scripts/nextest.sh run --locked --test-threads "${NEXTEST_TEST_THREADS:-$threads}" \
  "${with_processes[@]}" --filterset "$runnable"
# Kubernetes would starve the tests with processes. So it runs after them, beside the rest of the lints and the simulation.
case $mode in
  --kubernetes | --ci) step Kubernetes on_kubernetes ;;
  "") not_run "the tests on Kubernetes: \`make test-kubernetes\` runs them" ;;
esac
step "the protocol as two tenants" protocol_as_tenants
step habits habits
wait
cat "$steps"/{lints,simulation}
is_whole || describe_share
report
