#!/bin/sh
# Starts a node of compose.yaml. The first one makes the token with which Prometheus sees the names of tenants in /metrics.
set -eu
token=/var/lib/quartet-metrics/token
if [ ! -e "$token" ]; then
  draft=$(mktemp "$token.XXXXXX")
  od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >"$draft"
  # Prometheus runs as another user. Only the containers of this project have the volume.
  chmod 0644 "$draft"
  # A link replaces no file, so nodes that start together agree on one token.
  ln "$draft" "$token" 2>/dev/null || [ -e "$token" ]
  rm "$draft"
fi
export QUARTET__HTTP__METRICS_TOKEN="$token"
[ $# -gt 0 ] || set -- server --config /etc/quartet/config/quartet.toml
exec quartet "$@"
