#!/usr/bin/env bash
# A quick part of `make bench`: one turn of the loads with pairs of clients.
#
#   benches/beside-mosquitto.sh [SECONDS]      seconds for each measurement, 5 if not given
exec "$(dirname "$0")/table.py" --turns 1 --seconds "${1:-5}" qos0-64 qos1-4 qos1-64 qos2-4 qos2-64
