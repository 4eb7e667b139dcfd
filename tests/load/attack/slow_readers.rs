//! An attack with subscribers that never read from their socket. Each has its own publisher, which sends it large messages.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use anyhow::Result;
use quartet_tests::{Version, frame, unique};

pub(super) async fn run(at: SocketAddr, tries: Arc<AtomicU64>) -> Result<()> {
    let topic = unique("unread");
    let mut publisher = super::come(at, "feeder", &tries).await;
    let mut deaf = super::come(at, "deaf", &tries).await;
    deaf.subscribe(1, &[(&topic, 0)]).await?;
    let message = frame::publish(Version::V5, &topic, vec![b'x'; 32 << 10], 0, None, false);
    loop {
        publisher.send(&message).await?;
        super::again(&tries).await;
    }
}
