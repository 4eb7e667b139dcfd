//! Sockets that are opened and never say who they are; each is held until the node closes it.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use anyhow::Result;
use tokio::net::TcpStream;

/// Sockets that one attacker holds: more than a node lets be half open, with those of the others.
const HELD: usize = 600;

pub(super) async fn run(at: SocketAddr, tries: Arc<AtomicU64>) -> Result<()> {
    let mut held = VecDeque::new();
    loop {
        for _ in 0..10 {
            // A refusal is what the node is there for.
            held.extend(TcpStream::connect(at).await.ok());
        }
        while held.len() > HELD {
            held.pop_front();
        }
        super::again(&tries).await;
    }
}
