#!/usr/bin/env bash
# Installs ntfy from conda-forge, outside the clone, and prints the path of its program. Debian 12 has none.
# Without micromamba it prints nothing, and the test of ntfy is left out.
set -euo pipefail

directory=$HOME/.cache/quartet/ntfy-2.21.0
if [ ! -x "$directory/bin/ntfy" ]; then
  command -v micromamba >/dev/null || exit 0
  micromamba create --quiet --yes --prefix "$directory" --override-channels --channel conda-forge ntfy=2.21.0 >&2
fi
echo "$directory/bin/ntfy"
