//! Keeps the connection of a long upload alive: slow is not dead (invariant 13).
//!
//! A connection that hears nothing is probed with a PING of HTTP/2. On a slow network that PING waits behind the upload, and comes too late.
//! So the receiver sends a *pulse* each second, in the direction that is free, and the connection needs no probe.

use std::time::Duration;

use futures::{Stream, StreamExt};
use tonic::Status;
use tonic::transport::Channel;

use super::channels::Peers;
use super::proto::{self, peer_client::PeerClient};
use crate::tick::tick;

/// In the metadata of Append: the caller understands empty answers.
pub(crate) const PULSE_KEY: &str = "quartet-pulse";

const INTERVAL: Duration = Duration::from_secs(1);

/// The answers, and an empty one each second until they end.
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

/// Runs a call that has only one answer, and reads pulses on its connection meanwhile. A node of 0.5.0 sends none.
pub(super) async fn beside<T>(
    peers: &Peers,
    mut client: PeerClient<Channel>,
    call: impl Future<Output = T>,
) -> T {
    let pulses = client.pulse(peers.request(proto::PulseRequest {})).await;
    let listen = async {
        if let Ok(pulses) = pulses {
            pulses.into_inner().take_while(|pulse| std::future::ready(pulse.is_ok())).count().await;
        }
        std::future::pending().await
    };
    tokio::select! { answer = call => answer, never = listen => never, }
}
