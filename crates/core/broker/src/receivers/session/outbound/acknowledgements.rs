//! Removes messages from the send window: when the client acknowledges them, when they cannot be delivered, or when the session ends.

use alloc::vec::Vec;

use quartet_packet::{PacketId, QoS, ReasonCode};

use crate::receivers::groups::table::Groups;
use crate::receivers::session::inflight::{Inflight, InflightMessage};
use crate::receivers::session::outbound::Outbound;
use crate::values::delivery::Delivery;
use crate::values::faults::FaultKind;
use crate::values::mark::Mark;
use crate::values::message::MessageHandle;
use crate::values::receiver::GroupId;

/// The result of an acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AckOutcome {
    /// The handshake is complete. Release the message, if it was still held.
    Done(Option<MessageHandle>),
    /// PUBREC was accepted: send PUBREL and release the message.
    Received(MessageHandle),
    /// PUBREC had been accepted before: send PUBREL again.
    ReceivedBefore,
    /// The identifier is not in flight.
    Unknown,
    /// The message in flight waits for a different type of acknowledgement.
    WrongType,
}

/// What the caller has to clean up after an item was removed from a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Released {
    /// Release one reference to this message.
    Message(MessageHandle),
    /// Return this message to its shared group, which takes over the reference.
    Back(GroupId, Delivery),
    /// The removed item did not refer to a message.
    Nothing,
}

impl Outbound {
    pub(crate) fn puback(&mut self, packet_id: PacketId) -> AckOutcome {
        match self.sent.inflight.get(&packet_id).map(|message| &message.step) {
            Some(Inflight::AwaitingPubAck(_)) => self.discard(packet_id),
            Some(Inflight::AwaitingPubRec(_) | Inflight::AwaitingPubComp) => AckOutcome::WrongType,
            None => AckOutcome::Unknown,
        }
    }

    pub(crate) fn pubrec(&mut self, packet_id: PacketId, reason: ReasonCode) -> AckOutcome {
        let sent = &mut *self.sent;
        let Some(message) = sent.inflight.get_mut(&packet_id) else {
            return AckOutcome::Unknown;
        };
        match &message.step {
            Inflight::AwaitingPubRec(_) if reason.is_error() => self.discard(packet_id),
            Inflight::AwaitingPubRec(delivery) => {
                let handle = delivery.handle;
                sent.held.remove(message);
                sent.digest ^= message.digest_part(packet_id);
                if core::mem::take(&mut message.owed) {
                    self.faults.expect(sent.owed.remove(&message.sequence), FaultKind::Identifier);
                }
                message.from = None;
                message.step = Inflight::AwaitingPubComp;
                sent.held.add(message);
                sent.digest ^= message.digest_part(packet_id);
                AckOutcome::Received(handle)
            }
            Inflight::AwaitingPubComp => AckOutcome::ReceivedBefore,
            Inflight::AwaitingPubAck(_) => AckOutcome::WrongType,
        }
    }

    pub(crate) fn pubcomp(&mut self, packet_id: PacketId) -> AckOutcome {
        match self.sent.inflight.get(&packet_id).map(|message| &message.step) {
            Some(Inflight::AwaitingPubComp) => self.discard(packet_id),
            Some(Inflight::AwaitingPubAck(_) | Inflight::AwaitingPubRec(_)) => AckOutcome::WrongType,
            None => AckOutcome::Unknown,
        }
    }

    /// Whether this handshake [is resumed](InflightMessage::is_resumed): its PUBREC arrived on an earlier connection.
    pub(crate) fn is_resumed(&self, packet_id: PacketId) -> bool {
        self.sent.held.resumed > 0
            && self.sent.inflight.get(&packet_id).is_some_and(|message| message.is_resumed)
    }

    /// Removes a message from the window and frees its identifier, whichever acknowledgement it waits for.
    pub(crate) fn discard(&mut self, packet_id: PacketId) -> AckOutcome {
        match self.remove_inflight(packet_id) {
            Some(message) => AckOutcome::Done(message.step.handle()),
            None => AckOutcome::Unknown,
        }
    }

    /// Removes a message from the window that the node did not send, because the ACL or the client's token now denies it. A message from a
    /// shared subscription has to return to its group.
    pub(crate) fn withheld(&mut self, packet_id: PacketId) -> Option<Released> {
        let InflightMessage { from, step, .. } = self.remove_inflight(packet_id)?;
        Some(match (step, from) {
            (Inflight::AwaitingPubAck(delivery) | Inflight::AwaitingPubRec(delivery), Some(from)) => {
                Released::Back(from.group, delivery.for_group(from))
            }
            (Inflight::AwaitingPubAck(delivery) | Inflight::AwaitingPubRec(delivery), None) => {
                Released::Message(delivery.handle)
            }
            (Inflight::AwaitingPubComp, _) => Released::Nothing,
        })
    }

    /// The shared group of a message in flight, and the message with its published QoS and RETAIN. `None` if it is not from a group.
    pub(crate) fn for_its_group(&self, packet_id: PacketId) -> Option<(GroupId, Delivery)> {
        let InflightMessage { from, step, .. } = self.sent.inflight.get(&packet_id)?;
        let from = (*from)?;
        Some((from.group, step.delivery()?.clone().for_group(from)))
    }

    /// Returns up to `max` unacknowledged QoS 1 messages to their shared subscriptions, so that other consumers get them. A message whose
    /// group has ended stays in this session instead. The result is the number of messages handled.
    pub(crate) fn return_to_groups(&mut self, max: u32, groups: &mut Groups) -> u32 {
        let returnable = self.sent.inflight.iter().filter(|(_, message)| message.is_returnable());
        let due: Vec<_> = (1..=max).zip(returnable.map(|(packet_id, _)| *packet_id)).collect();
        for (_, packet_id) in &due {
            match self.remove_inflight(*packet_id) {
                Some(InflightMessage {
                    from: Some(from), step: Inflight::AwaitingPubAck(delivery), ..
                }) if groups.has_consumers(from.group) => {
                    groups.put_back(from.group, delivery.for_group(from));
                }
                Some(message) => self.insert_inflight(*packet_id, InflightMessage { from: None, ..message }),
                None => self.faults.count(FaultKind::Identifier),
            }
        }
        due.last().map_or(0, |(count, _)| *count)
    }

    /// Called when a work queue replaces a shared subscription. Turns that subscription's in-flight messages into first attempts of jobs,
    /// and returns the packet identifier, delivery QoS and message of each. A QoS 1 message that still waits to be resent is removed from
    /// the window instead: its identifier is `None`, and the caller takes over its reference.
    pub(crate) fn make_jobs_of(&mut self, group: GroupId) -> Vec<(Option<PacketId>, QoS, Delivery)> {
        let of_group = self
            .sent
            .inflight
            .iter()
            .filter(|(_, message)| message.from.is_some_and(|from| from.group == group));
        let mut jobs = Vec::new();
        for packet_id in Vec::from_iter(of_group.map(|(packet_id, _)| *packet_id)) {
            let Some(mut message) = self.remove_inflight(packet_id) else { continue };
            let stays = !(message.owed && message.is_returnable());
            if let (Some(from), Inflight::AwaitingPubAck(sent) | Inflight::AwaitingPubRec(sent)) =
                (message.from.take(), &mut message.step)
            {
                jobs.push((stays.then_some(packet_id), sent.qos, sent.clone().for_group(from)));
                sent.mark = Mark::Attempt(1);
            }
            if stays {
                self.insert_inflight(packet_id, message);
            }
        }
        jobs
    }

    /// Removes the QoS 1 jobs from the window, because they go to other workers. The caller takes over the returned message references.
    pub(crate) fn drop_jobs_at_qos1(&mut self) -> Vec<MessageHandle> {
        let jobs = self.sent.inflight.iter().filter(|(_, message)| message.is_job_at_qos1());
        let jobs = Vec::from_iter(jobs.map(|(packet_id, _)| *packet_id));
        jobs.into_iter().filter_map(|packet_id| self.remove_inflight(packet_id)?.step.handle()).collect()
    }

    /// Whether the message with this identifier is a job from a work queue.
    pub(crate) fn has_job(&self, packet_id: PacketId) -> bool {
        self.sent.held.jobs > 0 && self.sent.inflight.get(&packet_id).is_some_and(InflightMessage::is_job)
    }

    /// Releases one item of an ended session; `None` when nothing is left.
    pub(crate) fn release_next(&mut self) -> Option<Released> {
        if self.replays.take_due(u64::MAX, &mut self.faults).is_some() {
            return Some(Released::Nothing);
        }
        if let Some(item) = self.queue.pop() {
            return Some(Released::Message(item.handle()));
        }
        let packet_id = *self.sent.inflight.first_key_value()?.0;
        let InflightMessage { from, step, .. } = self.remove_inflight(packet_id)?;
        Some(match (step, from) {
            (Inflight::AwaitingPubAck(delivery), Some(from)) => {
                Released::Back(from.group, delivery.for_group(from))
            }
            // The client may have received a QoS 2 message, so no other consumer gets it [MQTT-4.8.2-5].
            (Inflight::AwaitingPubAck(delivery) | Inflight::AwaitingPubRec(delivery), _) => {
                Released::Message(delivery.handle)
            }
            (Inflight::AwaitingPubComp, _) => Released::Nothing,
        })
    }
}
