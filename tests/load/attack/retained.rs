//! An attack that keeps publishing retained messages on new topics.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use anyhow::Result;
use quartet_tests::{AckKind, Version, frame, unique};

pub(super) async fn run(at: SocketAddr, tries: Arc<AtomicU64>) -> Result<()> {
    let mut client = super::come(at, "keeper", &tries).await;
    loop {
        let topic = unique("kept");
        for id in 1..=10 {
            let topic = format!("{topic}/{id}");
            let publish = frame::publish_with(Version::V5, topic, [b'x'; 200], 1, Some(id), false, true, &[]);
            client.send(&publish).await?;
        }
        for id in 1..=10 {
            client.receive_ack(AckKind::PubAck, id).await?;
        }
        super::again(&tries).await;
    }
}
