//! Lets a node that hears no leader ask its peers whether they hear one. If they do, this node's clients should reconnect to them instead
//! of waiting.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::future::join_all;
use tokio::time::timeout;

use crate::formed::{Formed, LIVENESS};
use crate::peers::proto;
use crate::tick::tick;

/// Periodically asks the peers whether they have a leader while this node has none, until the replica stops.
pub(crate) async fn run(formed: Arc<Formed>) {
    while formed.shutdown.stopping.run_until_cancelled(tick(LIVENESS)).await.is_some() {
        let are_others_led = !is_led(&formed) && is_any_led(&formed).await;
        formed.contact.are_others_led.store(are_others_led, Ordering::Relaxed);
    }
}

pub(crate) fn is_led(formed: &Formed) -> bool {
    formed.led().is_some_and(|ago| ago < LIVENESS) && !formed.is_replaced()
}

pub(crate) async fn is_any_led(formed: &Formed) -> bool {
    let others = formed.members().into_iter().filter(|(node, _)| *node != formed.node());
    let answers = others.map(|(node, member)| async move {
        let mut client = formed.peers.channels(node, &member).ok()?.control.clone();
        let answer = timeout(LIVENESS / 2, client.is_led(formed.peers.request(proto::IsLedRequest {}))).await;
        formed.peers.answer(node, answer.ok()?).ok()
    });
    join_all(answers).await.into_iter().flatten().any(|answer| answer.is_led)
}
