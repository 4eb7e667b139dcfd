#!/usr/bin/env bash
# The long runs: the tests of `make test` and `make test-all` with larger numbers, on the program that QUARTET_BIN names.
set -euo pipefail
cd "$(dirname "$0")/.."

# Among them: 300 random set-ups on Mosquitto and on their import (tests/admin/import/differential.rs).
QUARTET_LONG=1 QUARTET_SIM_SEEDS=300 scripts/test.sh
QUARTET_LONG=1 NEXTEST_PROFILE=long scripts/test-all.sh

tests/security/users/keycloak.sh "$QUARTET_BIN"

# The image and the Compose project, with podman.
[ "$(id -u)" != 0 ] || tests/deploy/containers.sh

# Ten minutes of all faults; after a violation everything is kept in quartet-chaos/, with the seed.
"$QUARTET_BIN" chaos --scenario all --duration 10m
