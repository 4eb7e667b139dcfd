//! Messages above a client's Maximum Packet Size, from docs/conformance.md and docs/queues.md.

use super::*;

impl Session {
    /// No payload is near the limit, so the rest of the packet does not matter.
    fn takes(&self, note: Note) -> bool {
        self.maximum_packet_size.is_none_or(|most| note.size < most as usize)
    }
}

impl Model {
    /// Whether a message in flight is too large for its client.
    pub(crate) fn is_too_large(&self, client: usize, sent: Sent) -> bool {
        self.debts.iter().any(|debt| {
            debt.holder == Some((client, sent.id, sent.qos)) && !self.sessions[client].takes(debt.note)
        })
    }

    /// The subscribers that can take a message in place of others.
    pub(crate) fn takers(&self, way: Way, note: Note) -> impl Iterator<Item = usize> {
        (0..CLIENTS).filter(move |client| {
            let session = &self.sessions[*client];
            session.ways.contains(&way) && session.takes(note) && self.grants(*client, way)
        })
    }

    /// A message of a group goes to a member that takes it. Without one it is dropped.
    pub(super) fn pass_on(&mut self, at: usize, sent: Sent) {
        let takers = Vec::from_iter(self.takers(sent.way, self.debts[at].note).map(Owner::Session));
        // After a send at QoS 2 no other member may get it ([MQTT-4.8.2-4]).
        if takers.is_empty() || sent.dup && sent.qos == 2 {
            self.debts.remove(at);
            return;
        }
        let debt = &mut self.debts[at];
        // What has waited in the queue of a member is that one's alone.
        debt.must &= debt.passed_to.is_empty();
        (debt.holder, debt.passed_to) = (None, takers);
        self.press(&[]);
    }
}
