//! Tests that need a running replica and its parts.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use quartet_broker::{Boot, ClusterCommand, NodeDown, NodeId};
use quartet_replica_core::Input;

use crate::config::{Config, Seed};
use crate::peers::peer_identity::{PeerCheck, PeerRefusal};
use crate::sink::NoClients;
use crate::{Replica, Serving};

/// Starts a single-node cluster, and waits until it serves clients.
async fn alone(dir: &Path) -> Replica {
    let seed =
        Seed { name: "a".to_owned(), peer_address: "127.0.0.1:1".to_owned(), client_address: String::new() };
    let config = Config::new("a", dir, vec![seed]);
    let started = tokio::task::spawn_blocking(move || Replica::start(config, Arc::new(NoClients))).await;
    let replica = started.expect("no panic").expect("it starts");
    becomes(&replica, Serving::Yes).await;
    replica
}

async fn becomes(replica: &Replica, expected: Serving) {
    let mut serving = replica.serving();
    let seen = tokio::time::timeout(Duration::from_secs(60), serving.wait_for(|now| *now == expected)).await;
    assert!(seen.is_ok(), "not {expected:?} in time");
}

/// Heartbeats and votes must not wait for a slow entry.
#[tokio::test(flavor = "multi_thread")]
async fn peer_identity_check_does_not_wait_for_the_state_lock() {
    let dir = tempfile::tempdir().expect("a directory");
    let replica = alone(dir.path()).await;
    let formed = replica.formation.formed().expect("it is formed");
    let other = PeerCheck::new(formed.identity.cluster_id, NodeId(2), Boot(1), 7);
    let (told, admitted) = mpsc::channel();
    let admitted = {
        let _applying = replica.parts.applier.lock();
        let peers = Arc::clone(&formed.peers);
        std::thread::spawn(move || told.send(peers.identify(other.request(NodeId(1), ()).metadata(), None)));
        admitted.recv_timeout(Duration::from_secs(20))
    };
    assert_eq!(admitted.expect("at once").expect("a peer").0.node, NodeId(2));
    drop(formed);
    replica.abort().await;
}

/// This test sets the flag directly, because the real first settings take effect too quickly for a test client to connect before them.
#[tokio::test(flavor = "multi_thread")]
async fn clients_are_served_only_when_the_first_settings_are_in_force() {
    let dir = tempfile::tempdir().expect("a directory");
    let replica = alone(dir.path()).await;
    replica.parts.gates.first_rules.store(true, Ordering::Release);
    becomes(&replica, Serving::InitialSettings).await;
    replica.parts.gates.first_rules.store(false, Ordering::Release);
    becomes(&replica, Serving::Yes).await;
    replica.abort().await;
}

/// After a partition, a peer that has restarted meanwhile can learn the node's next boot from the log before an older call arrives.
#[tokio::test(flavor = "multi_thread")]
async fn refusal_of_a_late_call_from_the_boot_before_does_not_condemn_the_disk() {
    let dir = tempfile::tempdir().expect("a directory");
    let replica = alone(dir.path()).await;
    let formed = replica.formation.formed().expect("it is formed");
    let origin = replica.origin().borrow().expect("a live boot");
    formed.member.tell(Input::Cluster(&ClusterCommand::NodeDown(NodeDown { origin })));
    replica.origin().wait_for(|now| now.is_some_and(|now| now.boot == Boot(2))).await.expect("the next boot");
    let peer = PeerCheck::new(formed.identity.cluster_id, NodeId(2), Boot(1), 7);
    for (known, is_stale) in [(Boot(2), false), (Boot(3), true)] {
        let refusal = PeerRefusal::StaleBoot { node: origin.node, shown: origin.boot, known };
        let mut refusal = tonic::Status::from(refusal);
        peer.show(refusal.metadata_mut());
        formed.peers.answer::<()>(NodeId(2), Err(refusal)).expect_err("a refusal");
        assert_eq!(formed.shutdown.has_failed(), is_stale, "{known:?}");
    }
    drop(formed);
    replica.abort().await;
}
