//! Tests links (bridges to other systems) against real servers, as well as `$events` topics and publishing over HTTP.

mod api;
mod faults;
mod incoming;
mod interruptions;
mod jq;
mod kafka;
mod kafka_names;
mod kafka_source;
mod local;
mod memory;
mod mqtt;
mod network;
mod odd_brokers;
mod plain_text;
mod postgresql;
mod postgresql_tables;
mod restored;
mod server;
mod services;
mod side_queues;
mod sparkplug;
mod stage;
mod tenants;
mod waiting;
mod web;
