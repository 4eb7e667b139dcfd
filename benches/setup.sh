#!/usr/bin/env bash
# Installs NATS (with Go) and RabbitMQ (with micromamba) for `make bench`, once, into ~/.cache/quartet/peers (QUARTET_PEERS moves it).
# The table leaves out a broker that this machine cannot have.
set -euo pipefail
peers=${QUARTET_PEERS:-$HOME/.cache/quartet/peers}

install_nats() { GOBIN=$peers/nats go install "github.com/nats-io/nats-server/v2@$1"; }

if [ ! -x "$peers/nats/nats-server" ]; then
  # The latest release may need a newer Go. The other one builds with Go 1.26.
  command -v go >/dev/null && { install_nats latest || install_nats v2.15.3; } ||
    echo "quartet: NATS is not installed: that needs Go and its module proxy" >&2
fi
if [ ! -d "$peers/rabbitmq/lib/rabbitmq" ]; then
  command -v micromamba >/dev/null && micromamba create --quiet --yes --prefix "$peers/rabbitmq" --channel conda-forge 'rabbitmq-server=4.2' ||
    echo "quartet: RabbitMQ is not installed: that needs micromamba and conda-forge" >&2
fi
