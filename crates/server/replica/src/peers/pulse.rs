//! Keeps a connection alive during a long upload, so that a slow peer is not taken for a dead one (invariant 13).
//!
//! A connection that hears nothing is probed with a PING of HTTP/2. On a slow network that PING waits behind the upload, and comes too late.
//! So the receiver sends a *pulse* each second, in the direction that is free, and the connection needs no probe.

use std::time::Duration;

use futures::{Stream, StreamExt};
use quartet_broker::NodeId;
use tonic::Status;
use tonic::transport::Channel;

use super::channels::Peers;
use super::proto::{self, peer_client::PeerClient};
use crate::tick::tick;

/// The metadata key with which the caller of Append or QoS0 asks for pulses (empty answers that show liveness). Only 0.8.0
/// needs to be asked in QoS0.
pub(crate) const PULSE_KEY: &str = "quartet-pulse";

const INTERVAL: Duration = Duration::from_secs(1);

/// Passes `answers` through, and inserts an empty answer each second until the stream ends.
pub(crate) fn with_pulses<T: Default>(
    answers: impl Stream<Item = Result<T, Status>> + Unpin,
) -> impl Stream<Item = Result<T, Status>> {
    futures::stream::unfold((answers, Box::pin(tick(INTERVAL))), |(mut answers, mut due)| async {
        let answer = tokio::select! {
        biased;
        answer = answers.next() => answer?,
        () = &mut due => { due.set(tick(INTERVAL)); Ok(T::default()) }
        };
        Some((answer, (answers, due)))
    })
}

/// Runs `call`, an RPC with a single answer, while reading pulses (liveness messages) on its connection.
pub(super) async fn beside<T>(
    peers: &Peers,
    node: NodeId,
    mut client: PeerClient<Channel>,
    call: impl Future<Output = T>,
) -> T {
    let pulses = client.pulse(peers.request(node, proto::PulseRequest {})).await;
    let listen = async {
        if let Ok(pulses) = pulses {
            pulses.into_inner().take_while(|pulse| std::future::ready(pulse.is_ok())).count().await;
        }
        std::future::pending().await
    };
    tokio::select! { answer = call => answer, never = listen => never, }
}
