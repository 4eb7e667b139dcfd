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
    QueueFull "queue_full", "the queue had reached its own limit, the limit of its user or tenant, or the disk budget for all queues",
        "let the subscriber catch up, raise the queue's limit, or change its rule to keep";
    Expired "expired", "the messages expired while they were queued", "publish with a longer Message Expiry Interval, and check the setting maximum_queued_age";
    SessionExpired "session_expired", "the session expired while the messages were queued",
        "let the client ask for a longer Session Expiry Interval, and check the setting maximum_session_expiry";
    CleanStart "clean_start", "the client connected with Clean Start, which deleted its queue", "let the client connect without Clean Start or Clean Session";
    ConnectionEnded "connection_ended", "the client's connection ended, and its session was not persistent", "let the client use a persistent session";
    Removed "removed", "an operator deleted the session, the link or the jobs while the messages were queued", "wait until the queue is empty before you delete it";
    TooLarge "too_large", "the messages were larger than the subscriber's Maximum Packet Size", "raise the Maximum Packet Size in the subscriber";
    AwayAtQos0 "away_at_qos_0", "the messages or the subscription had QoS 0, and the subscriber was offline", "publish and subscribe at QoS 1 or 2, or set queue_qos0_messages";
    NoMember "no_member", "the last member left the shared subscription while the messages were queued", "keep at least one member with a persistent session";
    Refused "refused_by_receiver", "the subscriber or the link's target refused the messages", "look for the cause in the subscriber's log, or with quartet link show";
    ReceiverDenied "receiver_denied", "the subscriber was not allowed to receive the topic", "allow the topic in the ACL, and in the subscriber's JWT if the JWT lists topics; then quartet dead-letters retry sends those that had been queued";
    PublisherDenied "publisher_denied", "the publisher was denied, but had an acknowledgement because it uses MQTT 3.1.1 or because the message was delayed",
        "allow the topic in the ACL; for delayed messages also check that the publisher's user is not disabled, removed or banned; then run quartet dead-letters retry";
    Characters "control_characters", "the topic or a property had control characters, which make clients close their connection", "let the publisher leave out control characters";
    ShortOfDisk "short_of_disk", "a node was short of disk space, so QoS 0 messages for a link were not queued", "free disk space on the node that quartet status names";
    Deleted "deleted_from_stream", "a stream deleted messages before a reader had read them; the count may include messages that the reader's filter does not match",
        "let the stream keep messages for longer, or make the reader faster";
    DeadLetter "dead_letter", "the jobs of a work queue failed in their last attempt", "look for the cause in the workers' logs and in the queue's dead letters";
    Damaged "damaged", "the cluster was recovered from its last disk, on which the messages were damaged", "restore a backup instead of recovering from the damaged disk";
    Withdrawn "withdrawn", "an operator withdrew the messages while they were queued", "see in quartet audit who did that";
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
            Self::Expired
                | Self::ConnectionEnded
                | Self::Removed
                | Self::Withdrawn
                | Self::AwayAtQos0
                | Self::ReceiverDenied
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
