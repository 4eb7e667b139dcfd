//! A message in flight to a client, and the acknowledgement that it waits for.

use quartet_packet::PacketId;

use crate::receivers::groups::group::GroupSource;
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::message::MessageHandle;

/// The acknowledgement that a message in flight waits for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Inflight {
    /// A QoS 1 PUBLISH was sent.
    AwaitingPubAck(Delivery),
    /// A QoS 2 PUBLISH was sent.
    AwaitingPubRec(Delivery),
    /// The client has sent PUBREC, and the broker has sent PUBREL. The session no longer keeps the message itself.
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

    /// The message's size in bytes. 0 after PUBREC, when the session no longer keeps the message.
    pub(crate) fn size(&self) -> u64 {
        self.delivery().map_or(0, |delivery| delivery.size.into())
    }

    pub(crate) fn handle(&self) -> Option<MessageHandle> {
        self.delivery().map(|delivery| delivery.handle)
    }
}

/// An outgoing QoS 1 or 2 message whose handshake is not complete.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct InflightMessage {
    /// The message's number in the order in which the session first sent its messages. Resends keep this order ([MQTT-4.6.0-1]).
    pub sequence: u64,
    /// Whether the message still has to be resent after a reconnect, because the new send window was too small for all
    /// unacknowledged messages.
    pub owed: bool,
    /// The shared group that the message came from. `None` for other messages, and after the client's PUBREC.
    pub from: Option<GroupSource>,
    /// The acknowledgement that the message waits for.
    pub step: Inflight,
    /// Whether the PUBREC arrived on an earlier connection. A client that has restarted since then has forgotten the message.
    pub is_resumed: bool,
}

/// Sums over the messages in flight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HeldMessages {
    /// The number of messages that wait for PUBACK or PUBREC.
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
    /// The number of QoS 1 messages from shared subscriptions, which another consumer can take over if this client leaves.
    pub(crate) returnable: u64,
    /// The number of jobs from work queues. They are not included in `messages`, because their work queues account for them.
    pub(crate) jobs: u64,
    pub(crate) jobs_at_qos1: u64,
    /// The part of `bytes` that belongs to jobs.
    pub(crate) job_bytes: u64,
    /// The number of [resumed](InflightMessage::is_resumed) handshakes, whose PUBREC arrived on an earlier connection.
    pub(crate) resumed: u64,
    /// The number of QoS 2 handshakes that count towards the window's QoS 2 limit. It excludes those whose PUBREC arrived on an earlier
    /// connection, and those that still wait to be resent.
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

    /// Whether another consumer may get this message if the client leaves: it came from a shared subscription, and was sent at QoS 1.
    pub(crate) fn is_returnable(&self) -> bool {
        self.from.is_some() && matches!(self.step, Inflight::AwaitingPubAck(_))
    }

    pub(crate) fn digest_part(&self, packet_id: PacketId) -> u64 {
        let Self { sequence, owed, from, step, is_resumed } = self;
        let mixer = DigestHasher::new(DigestKind::Inflight)
            .word(u64::from(packet_id.get()))
            .word(*sequence)
            .flag(*owed);
        let mixer = match *from {
            Some(GroupSource { group, qos, retain }) => {
                mixer.optional(Some(group.0)).word(u64::from(qos.value())).flag(retain)
            }
            None => mixer.optional(None),
        };
        // The flag is hashed only when it is set, so that older releases get the same digest.
        let mixer = if *is_resumed { mixer.flag(true) } else { mixer };
        match step {
            Inflight::AwaitingPubAck(delivery) => delivery.add_to_digest(mixer.word(1)).finish(),
            Inflight::AwaitingPubRec(delivery) => delivery.add_to_digest(mixer.word(2)).finish(),
            Inflight::AwaitingPubComp => mixer.word(3).finish(),
        }
    }
}
