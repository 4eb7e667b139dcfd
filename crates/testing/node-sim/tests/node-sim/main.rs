//! Tests on whole nodes in the simulation. Besides its own assertions, each passes the checks that every seed passes.
#![cfg(target_os = "linux")]

mod abandoned_connects;
mod backlogs;
mod batches;
mod broadcasts;
mod copies;
mod disconnects;
mod disks;
mod entries;
mod formation;
mod holds;
mod lagging_nodes;
mod leaders;
mod linearizable;
mod members;
mod neighbours;
mod pauses;
mod plans;
mod qos0;
mod returning;
mod seeds;
mod session_expiry;
mod short_connections;
mod slowness;
mod status;
mod stops;
mod subscribing;
mod swapped_names;
mod waiting;
mod wills;

use std::time::Duration;

use quartet_node_sim::client::{Plan, Publishing};
use quartet_node_sim::cluster::Cluster;
use quartet_packet::QoS;

const SECOND: Duration = Duration::from_secs(1);

/// Each node has a publisher with messages that need full packets.
fn loaded(size: u8) -> Cluster {
    let mut cluster = Cluster::start(size, "");
    cluster.add_client(Plan::SUBSCRIBER);
    for node in cluster.voters.clone() {
        cluster.add_client(
            Plan::publisher(Publishing {
                burst: 10,
                largest: 10_000,
                ..Publishing::every(1000, QoS::ExactlyOnce)
            })
            .at(node),
        );
    }
    cluster.run_for(2 * SECOND);
    cluster
}
