//! Devices that share a client id by mistake, and connect again as soon as the other has taken the session.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use anyhow::Result;
use quartet_tests::{Client, Connect, Version};

pub(super) async fn run(at: SocketAddr, tries: Arc<AtomicU64>) -> Result<()> {
    // All attackers use the same client id, whichever node they connect to.
    let connect = Connect::kept(Version::V5, "twins");
    loop {
        if let Ok(mut twin) = Client::connect_once(at, &connect).await {
            twin.closed().await.ok();
        }
        super::again(&tries).await;
    }
}
