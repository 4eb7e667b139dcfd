//! All reasons why an accepted message may not reach a receiver, and counters for them.

use quartet_packet::ReasonCode;

use crate::values::digest::DigestHasher;

/// Defines `Undelivered`. Stored counts depend on the order of the reasons, so add new reasons at the end.
macro_rules! reasons {
    ($($reason:ident $name:literal, $why:literal, $remedy:literal;)*) => {
        /// Why a receiver did not get a message.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Undelivered {
            $(#[doc = $why] $reason,)*
        }

        impl Undelivered {
            /// All reasons.
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$reason),*];

            /// The reason's name in metrics, logs and the API.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self { $(Self::$reason => $name,)* }
            }

            /// Explains to operators why the messages were not delivered.
            #[must_use]
            pub fn why(self) -> &'static str {
                match self { $(Self::$reason => $why,)* }
            }

            /// Advises operators how to avoid losing messages for this reason.
            #[must_use]
            pub fn remedy(self) -> &'static str {
                match self { $(Self::$reason => $remedy,)* }
            }
        }
    };
}

reasons! {
    QueueFull "queue_full", "a limit of the queue, its user or its tenant, or the budget of all queues, was reached",
        "let the receiver catch up, raise the limits of queues, or set when_queue_full=keep";
    Expired "expired", "they expired while they waited", "publish with a longer Message Expiry Interval, and see maximum_queued_age";
    SessionExpired "session_expired", "the session expired while they waited",
        "let the client ask for a longer Session Expiry Interval, and see maximum_session_expiry";
    CleanStart "clean_start", "the client connected with Clean Start while they waited", "let it connect without Clean Start or Clean Session";
    ConnectionEnded "connection_ended", "the session ended with its connection while they waited", "let the client ask for a session that lasts";
    Removed "removed", "an operator ended the session, removed the link or purged the jobs while they waited", "wait for an empty queue first";
    TooLarge "too_large", "they were larger than the Maximum Packet Size of the client", "raise that limit in the client";
    AwayAtQos0 "away_at_qos_0", "they were for QoS 0, and the receiver was away", "publish and subscribe at QoS 1 or 2, or set queue_qos0_messages";
    NoMember "no_member", "the last member left the shared subscription while they waited", "keep one member with a session that lasts";
    Refused "refused_by_receiver", "the client or the target of the link refused them", "see the log of the receiver, or quartet link show";
    ReceiverDenied "receiver_denied", "the receiver was not allowed to read their topic", "allow the topic in the ACL, and in the receiver's token if that lists topics";
    PublisherDenied "publisher_denied", "the publisher was not allowed to publish, which MQTT 3.1.1 cannot say, or no longer when a delayed message was due",
        "allow the topic in the ACL; for delayed messages also see whether their user is disabled, removed or banned";
    Characters "control_characters", "their topic or properties had characters at which clients close the connection", "let the publisher leave them out";
    ShortOfDisk "short_of_disk", "they were QoS 0 messages for a link, and a node was short of disk", "free disk space on that node";
    Deleted "deleted_from_stream", "a stream deleted these positions before its reader got there; not all of them need have matched",
        "let the stream keep more, or the reader read faster";
    DeadLetter "dead_letter", "the last attempt of these jobs failed", "see the log of the workers, and the dead letters of the queue";
    Damaged "damaged", "the last disk of the cluster could not read them when it was recovered", "restore a backup instead";
}

/// When a node cannot send a message to its client, it reports why through the log, as an MQTT reason code in an `AckKind::Discard`. This
/// table maps the reasons to those codes. Any other error code means that the receiver refused the message.
const CODES: [(Undelivered, ReasonCode); 7] = [
    (Undelivered::Expired, ReasonCode::MaximumConnectTime),
    (Undelivered::Damaged, ReasonCode::ServerMoved),
    (Undelivered::TooLarge, ReasonCode::PacketTooLarge),
    (Undelivered::TooLarge, Undelivered::TOO_LARGE_AFTER_A_SEND),
    (Undelivered::ReceiverDenied, ReasonCode::NotAuthorized),
    (Undelivered::Characters, ReasonCode::MalformedPacket),
    // Only side queues report this, so no older cluster sees it.
    (Undelivered::Removed, ReasonCode::AdministrativeAction),
];

impl Undelivered {
    /// The code for a QoS 2 message that exceeds the client's current packet size limit, but may have been sent on an earlier connection.
    /// Such a message must not go to another member of a shared subscription [MQTT-4.8.2-5].
    pub const TOO_LARGE_AFTER_A_SEND: ReasonCode = ReasonCode::QuotaExceeded;

    /// The number that identifies this reason in the stored counters of dropped messages.
    #[must_use]
    #[expect(clippy::as_conversions, reason = "the index in the list")]
    pub fn number(self) -> u8 {
        self as u8
    }

    /// The MQTT reason code with which a node reports through the log that it dropped a message for this reason
    /// ([`Discard`](crate::values::ack::AckKind::Discard)).
    #[must_use]
    pub fn code(self) -> ReasonCode {
        CODES
            .iter()
            .find(|(reason, _)| *reason == self)
            .map_or(ReasonCode::UnspecifiedError, |(_, code)| *code)
    }

    pub(crate) fn of_code(code: ReasonCode) -> Self {
        CODES.iter().find(|(_, known)| *known == code).map_or(Self::Refused, |(reason, _)| *reason)
    }

    /// Whether the drop is the expected result of a client's or an operator's choice. Such drops are logged as INFO instead of WARN.
    #[must_use]
    pub fn is_asked_for(self) -> bool {
        matches!(
            self,
            Self::Expired | Self::ConnectionEnded | Self::Removed | Self::AwayAtQos0 | Self::ReceiverDenied
        )
    }
}

/// The number of undelivered messages for each reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct UndeliveredCounts(pub [u64; Undelivered::ALL.len()]);

impl UndeliveredCounts {
    /// The number of messages that were not delivered for `reason`.
    #[must_use]
    pub fn of(&self, reason: Undelivered) -> u64 {
        self.0[usize::from(reason.number())]
    }

    pub(crate) fn add(&mut self, reason: Undelivered, count: u64) {
        self.0[usize::from(reason.number())] += count;
    }

    /// The total number of undelivered messages.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.0.iter().sum()
    }

    /// Iterates over the reasons with a non-zero count, each with its count.
    pub fn counted(&self) -> impl Iterator<Item = (Undelivered, u64)> {
        Undelivered::ALL.into_iter().zip(self.0).filter(|(_, count)| *count > 0)
    }
}

/// Adds the counts to the state digest. Zero counts are skipped, so that defining a new reason does not change the digest.
pub(crate) fn mix_counts(counts: Option<&UndeliveredCounts>, mixer: DigestHasher) -> DigestHasher {
    let counted = counts.into_iter().flat_map(UndeliveredCounts::counted);
    counted.fold(mixer, |mixer, (reason, count)| mixer.word(reason.number().into()).word(count))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manual_lists_every_reason_for_undelivered_messages() {
        for reason in Undelivered::ALL {
            let level = if reason.is_asked_for() { "INFO" } else { "WARN" };
            let row =
                alloc::format!("| `{}` | {} | {} | {level} |", reason.name(), reason.why(), reason.remedy());
            assert!(
                include_str!("../../../../../docs/undelivered.md").contains(&row),
                "docs/undelivered.md lacks {row}"
            );
        }
    }
}
