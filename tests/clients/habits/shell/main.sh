#!/usr/bin/env bash
# The habits of Mosquitto's command line tools. Without a name it lists them. A habit may write to its working directory.
set -euo pipefail

here=$(dirname "$0")
# shellcheck source=tests/clients/habits/shell/habit.bash
. "$here/habit.bash"
# shellcheck source=tests/clients/habits/shell/scripts.bash
. "$here/scripts.bash"
# shellcheck source=tests/clients/habits/shell/retained.bash
. "$here/retained.bash"

if (($# == 0)); then printf '%s\n' "${habits[@]}"; else "$1"; fi
