# shellcheck shell=bash
# docs/coming-from.md: restarts Mosquitto, and checks that its bridge carries a message.
# shellcheck disable=SC2086,SC2154 # old-broker.bash sets `old` to several flags
kill %%; wait %% || true
mosquitto -c /etc/mosquitto/mosquitto.conf 2>/tmp/old/log &
until_says ' node-' quartet client list
mosquitto_pub $old -r -q 2 -t bridged -m yes; until_says bridged quartet retained list
