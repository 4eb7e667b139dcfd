//! An attack that sends random bytes, either alone or after a valid CONNECT.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use anyhow::Result;
use quartet_tests::{Connect, Version, unique};
use rand::RngExt as _;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

pub(super) async fn run(at: SocketAddr, tries: Arc<AtomicU64>) -> Result<()> {
    loop {
        let mut bytes = match rand::random::<bool>() {
            true => Connect::clean(Version::V5, unique("garbage")).bytes(),
            false => Vec::new(),
        };
        let chance: [u8; 512] = rand::rng().random();
        bytes.extend(chance);
        if let Ok(mut stream) = TcpStream::connect(at).await {
            // Ignore write errors: the node may close the connection at the first byte.
            stream.write_all(&bytes).await.ok();
        }
        super::again(&tries).await;
    }
}
