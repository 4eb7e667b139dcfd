#!/usr/bin/env bash
# `make bench-bounds`: runs the tests that record rates and times, one at a time and with their full loads, and prints each figure beside
# its bound (tests/harness/speed.rs). The exit code is 1 if a bound is missed or a test fails.
#
#   bounds.sh [NAME...]    only the tests with one of these texts in their name
#
# It measures the quick build, unless QUARTET_BIN names another program.
set -euo pipefail
cd "$(dirname "$0")/.."

QUARTET_BOUNDS=$(mktemp)
export QUARTET_BOUNDS
trap 'rm -f "$QUARTET_BOUNDS"' EXIT

code=0
scripts/nextest.sh run --locked --profile bounds --test cluster --test protocol "$@" || code=1
printf '\n%-6s %10s %9s\n' "" measured bound
cat "$QUARTET_BOUNDS"
! grep -q '^MISSED' "$QUARTET_BOUNDS" || code=1
exit $code
