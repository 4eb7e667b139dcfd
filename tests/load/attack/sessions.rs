//! An attack that keeps creating sessions that never expire, which is the cheapest way to fill a cluster.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use anyhow::Result;
use quartet_tests::{Client, Connect, Version, frame, unique};

pub(super) async fn run(at: SocketAddr, tries: Arc<AtomicU64>) -> Result<()> {
    loop {
        let connect =
            Connect { session_expiry: Some(u32::MAX), ..Connect::kept(Version::V5, unique("endless")) };
        if let Ok(mut client) = Client::connect_once(at, &connect).await {
            client.send_regardless(&frame::disconnect()).await;
        }
        super::again(&tries).await;
    }
}
