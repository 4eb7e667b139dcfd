//! A message in flight to a client, and the answer that it waits for.

use quartet_packet::PacketId;

use crate::receivers::groups::group::GroupSource;
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::message::MessageHandle;

/// The answer that a message in flight waits for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Inflight {
    /// QoS 1, sent.
    AwaitingPubAck(Delivery),
    /// QoS 2, sent.
    AwaitingPubRec(Delivery),
    /// QoS 2, received by the client: we send PUBREL until PUBCOMP comes. The message itself is released.
    AwaitingPubComp,
}

impl Inflight {
    /// The message, if it may have to be sent again.
    #[must_use]
    pub fn delivery(&self) -> Option<&Delivery> {
        match self {
            Self::AwaitingPubAck(delivery) | Self::AwaitingPubRec(delivery) => Some(delivery),
            Self::AwaitingPubComp => None,
        }
    }

    /// Bytes of the message, while it is held.
    pub(crate) fn size(&self) -> u64 {
        self.delivery().map_or(0, |delivery| delivery.size.into())
    }

    pub(crate) fn handle(&self) -> Option<MessageHandle> {
        self.delivery().map(|delivery| delivery.handle)
    }
}

/// A packet identifier in use.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct InflightMessage {
    /// Counts first sends in the session: the original order ([MQTT-4.6.0-1]).
    pub sequence: u64,
    /// Whether the message still waits to be sent again on this connection, whose window is smaller than the number of unfinished messages.
    pub owed: bool,
    /// The group that the message came from, until the client has received it.
    pub from: Option<GroupSource>,
    /// The answer that the message waits for.
    pub step: Inflight,
    /// Whether the PUBREC came on an earlier connection. A program that has restarted since has forgotten the message.
    pub is_resumed: bool,
}

/// Sums over the messages in flight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HeldMessages {
    /// The messages that the client has not confirmed.
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
    /// The number of messages that can go back to a group.
    pub(crate) returnable: u64,
    /// Jobs of work queues. They are not among `messages`, since their queues account for them.
    pub(crate) jobs: u64,
    pub(crate) jobs_at_qos1: u64,
    /// Their part of `bytes`.
    pub(crate) job_bytes: u64,
    /// Handshakes that [are resumed](InflightMessage::is_resumed).
    pub(crate) resumed: u64,
    /// The other QoS 2 handshakes that this connection has seen.
    pub(crate) at_qos2: u64,
}

impl HeldMessages {
    pub(crate) const NONE: Self = Self {
        messages: 0,
        bytes: 0,
        returnable: 0,
        jobs: 0,
        jobs_at_qos1: 0,
        job_bytes: 0,
        resumed: 0,
        at_qos2: 0,
    };

    pub(crate) fn add(&mut self, message: &InflightMessage) {
        self.messages += u64::from(message.step.delivery().is_some_and(|delivery| !delivery.is_job()));
        self.jobs += u64::from(message.is_job());
        self.jobs_at_qos1 += u64::from(message.is_job_at_qos1());
        self.bytes += message.step.size();
        self.job_bytes += u64::from(message.is_job()) * message.step.size();
        self.returnable += u64::from(message.is_returnable());
        self.resumed += u64::from(message.is_resumed);
        self.at_qos2 += u64::from(message.is_open_at_qos2());
    }

    pub(crate) fn remove(&mut self, message: &InflightMessage) {
        self.messages -= u64::from(message.step.delivery().is_some_and(|delivery| !delivery.is_job()));
        self.jobs -= u64::from(message.is_job());
        self.jobs_at_qos1 -= u64::from(message.is_job_at_qos1());
        self.bytes -= message.step.size();
        self.job_bytes -= u64::from(message.is_job()) * message.step.size();
        self.returnable -= u64::from(message.is_returnable());
        self.resumed -= u64::from(message.is_resumed);
        self.at_qos2 -= u64::from(message.is_open_at_qos2());
    }
}

impl InflightMessage {
    pub(crate) fn is_job(&self) -> bool {
        self.step.delivery().is_some_and(Delivery::is_job)
    }

    pub(crate) fn is_job_at_qos1(&self) -> bool {
        matches!(&self.step, Inflight::AwaitingPubAck(delivery) if delivery.is_job())
    }

    fn is_open_at_qos2(&self) -> bool {
        !self.owed && !self.is_resumed && !matches!(self.step, Inflight::AwaitingPubAck(_))
    }

    /// Whether the message is a QoS 1 message of a group.
    pub(crate) fn is_returnable(&self) -> bool {
        self.from.is_some() && matches!(self.step, Inflight::AwaitingPubAck(_))
    }

    pub(crate) fn element(&self, packet_id: PacketId) -> u64 {
        let mixer = DigestHasher::new(DigestKind::Inflight)
            .word(u64::from(packet_id.get()))
            .word(self.sequence)
            .flag(self.owed);
        let mixer = match self.from {
            Some(GroupSource { group, qos, retain }) => {
                mixer.optional(Some(group.0)).word(u64::from(qos.value())).flag(retain)
            }
            None => mixer.optional(None),
        };
        // Left out where it is false, so that older releases get the same digest.
        let mixer = if self.is_resumed { mixer.flag(true) } else { mixer };
        match &self.step {
            Inflight::AwaitingPubAck(delivery) => delivery.mix(mixer.word(1)).finish(),
            Inflight::AwaitingPubRec(delivery) => delivery.mix(mixer.word(2)).finish(),
            Inflight::AwaitingPubComp => mixer.word(3).finish(),
        }
    }
}
