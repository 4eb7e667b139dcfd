#!/usr/bin/env bash
# rabbitmq.sh DIRECTORY: runs the RabbitMQ that is installed there, with all its files in the working directory.
set -euo pipefail

export PATH=$1/bin:$1/lib/rabbitmq/sbin:$PATH HOME=$PWD ERL_EPMD_ADDRESS=127.0.0.1 ERL_EPMD_PORT=30101
export RABBITMQ_NODENAME=table@localhost RABBITMQ_DIST_PORT=30102 RABBITMQ_CONFIG_FILE=${0%.sh}.conf
export RABBITMQ_MNESIA_BASE=$PWD/data RABBITMQ_LOG_BASE=$PWD/log RABBITMQ_ENABLED_PLUGINS_FILE=$PWD/plugins
echo '[rabbitmq_mqtt].' >plugins
# Otherwise Erlang starts its port mapper as a daemon, which outlives the broker.
epmd &
rabbitmq-server
