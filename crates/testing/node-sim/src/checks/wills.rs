//! Truth about clients: no will for one that lives, or that has said DISCONNECT.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Finding, Monitor, WITHIN};
use crate::history::{End, History};
use crate::world::now;

/// A node closes its clients up to so long before it reports that it is out of service: in a graceful stop.
const NOTICE: Duration = Duration::from_secs(10);

pub(super) fn none_is_false(history: &History, monitor: &Monitor) -> Result<(), Finding> {
    let delivered = BTreeSet::from_iter(
        history.clients.iter().flat_map(|client| &client.deliveries).map(|delivery| delivery.message),
    );
    for will in delivered.into_iter().filter(|message| history.messages[*message].is_will) {
        let (opened, connection) =
            (history.messages[will].sent, &history.connections[history.messages[will].connection]);
        let stayed_until = |end: Duration| history.stayed_in_service(connection.node, opened..end + NOTICE);
        // A DISCONNECT at a node that hangs can lose against the client's next CONNECT (docs/conformance.md).
        let was_heard = |said: Duration, closed| {
            stayed_until(closed) && monitor.was_calm(said.saturating_sub(WITHIN / 4)..closed + WITHIN / 4)
        };
        let is_false = match connection.ended {
            None => stayed_until(now()),
            // Every client keeps its Keep Alive, and its line has no faults.
            Some((closed, End::ByNode(_))) => connection.accepted.is_some() && stayed_until(closed),
            Some((closed, End::Disconnected(said))) => was_heard(said, closed),
            Some((said, End::Left)) => was_heard(said, said),
            Some((_, End::Dropped | End::GivenUp)) => false,
        };
        if is_false {
            return Err(("no will for a client that lives", history.describe(will)));
        }
    }
    Ok(())
}
