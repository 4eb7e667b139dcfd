//! What connections need for the QoS 0 messages that bypass the log (`peers/qos0.rs`).

use std::time::Duration;

use quartet_broker::{LogIndex, Message, NodeId, SessionSlot};

use super::Replica;
use crate::{ChosenConsumer, QoS0Publisher, SentQoS0};

/// The longest hold of a DISCONNECT. A node that cannot ask this one lets the client's next CONNECT wait for `DRAIN_TIMEOUT`, and the
/// DISCONNECT must be committed before. That node waits only once, so this time counts from the start of its silence.
const LAST_HOLD: Duration = Duration::from_secs(1);

impl Replica {
    /// A test of whether a session may have been connected to another node after `entry`. If so, it may have got the QoS 0 messages of
    /// that time. The test holds a lock: take it after that of the routes, and drop it soon.
    pub fn test_for_departures_after(&self, entry: LogIndex) -> impl Fn(SessionSlot) -> bool {
        let departures = self.parts.view.departures.read();
        move |session| departures.was_elsewhere(session, entry)
    }

    /// Waits until the other nodes route by the subscriptions of `entry`, in which a packet opens a route to a
    /// client of this node. That takes a round trip, and half a second at most.
    pub fn wait_for_routes(&self, entry: LogIndex) -> impl Future<Output = ()> + use<> {
        self.parts.view.known_routes.wait(entry)
    }

    /// Sends QoS 0 messages to a peer, at most once. `chosen` are the peer's connections that were chosen for shared subscriptions. They
    /// are dropped if the peer's queue is full. Returns at once.
    pub fn send_qos0(
        &self,
        node: NodeId,
        messages: &[Message],
        chosen: &[ChosenConsumer],
        publisher: QoS0Publisher,
        sent: &mut SentQoS0,
    ) {
        let Some(formed) = self.formation.formed().filter(|formed| formed.node() != node) else {
            self.parts.counters.qos0_dropped.add(messages.len() as u64);
            return;
        };
        formed.qos0.send(node, messages, chosen, publisher, sent);
    }

    /// Holds back the further commands of a connection, and its takeover, until the peers have the QoS 0 messages that it has `sent`.
    /// That takes a round trip, and some seconds at most. A silent peer costs no more than a silent leader, whose lease
    /// and election each take up to the longest election time-out.
    pub fn hold_behind_qos0(&self, serial: u64, sent: SentQoS0) {
        if !sent.is_empty()
            && let Some(formed) = self.formation.formed()
            && let Some(arrival) = formed.qos0.arrival(sent, 2 * formed.config.timing.election_max)
        {
            let _on = formed.peers.runtime.enter();
            self.parts.inlet.pause_during(serial, arrival);
        }
    }

    /// Ends such a hold soon, since the client's DISCONNECT waits in it.
    pub fn shorten_hold(&self, serial: u64) {
        if self.parts.inlet.awaiting_turn(serial) > 0
            && let Some(formed) = self.formation.formed()
        {
            let _on = formed.peers.runtime.enter();
            self.parts
                .inlet
                .resume_after(serial, tokio::time::sleep(LAST_HOLD.saturating_sub(formed.qos0.silence())));
        }
    }
}
