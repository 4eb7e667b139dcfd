//! [`DeadLetter`]: one message that the cluster has acknowledged and could not deliver, without its content.

use core::net::IpAddr;

use quartet_packet::{TopicFilter, Utf8String};

use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::tenant::TenantId;
use crate::values::timestamp::Timestamp;

/// What a dead letter counts beside its message. That bounds their number, since each takes some 450 bytes of memory.
const ROW_WEIGHT: u64 = 2 << 10;

/// Names stay in memory, unlike the message, so each of their bytes counts this much.
const NAME_WEIGHT: u64 = 8;

/// Why a message is a dead letter. Stored rows depend on the order, so add new reasons at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DeadReason {
    /// The ACL denied it to a publisher that MQTT 3.x cannot tell of a refusal.
    PublishDenied,
    /// The same, but by the topics in the publisher's credentials.
    TokenDenied,
    /// It was delayed, and its publisher was denied or locked out when it was due.
    DelayedDenied,
    /// It was a will, and the ACL denied it when it was due.
    WillDenied,
    /// It waited for a subscriber who has lost the right to it.
    ReceiveDenied,
    /// The same, but at QoS 2 and after a first send, so the subscriber may have it.
    MaybeReceived,
    /// It was taken for a resend after its PUBREL.
    Repetition,
}

impl DeadReason {
    /// All reasons, in their stored order.
    pub const ALL: [Self; 7] = [
        Self::PublishDenied,
        Self::TokenDenied,
        Self::DelayedDenied,
        Self::WillDenied,
        Self::ReceiveDenied,
        Self::MaybeReceived,
        Self::Repetition,
    ];

    /// The number under which the reason is stored.
    #[must_use]
    #[expect(clippy::as_conversions, reason = "the index in the list")]
    pub fn number(self) -> u8 {
        self as u8
    }

    /// Whether the message was taken from one receiver. Otherwise it was never published.
    #[must_use]
    pub fn is_of_receiver(self) -> bool {
        matches!(self, Self::ReceiveDenied | Self::MaybeReceived)
    }

    /// Whether a retry would most likely do harm, so that an operator has to name it. A repetition has been delivered if the guess was
    /// right, and a will says that a device is gone which may be back.
    #[must_use]
    pub fn is_retried_only_by_name(self) -> bool {
        matches!(self, Self::Repetition | Self::WillDenied)
    }
}

/// The client that has published a dead letter, or from which it was taken. A retry has this client's rights.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct LetterClient {
    /// The client id.
    pub client_id: Utf8String,
    /// The user name. Empty for an anonymous client.
    pub user: Utf8String,
    /// When the user was [added](crate::stores::registry::user::User::added), which tells it from a later one with the same name.
    pub added: Option<u32>,
    /// The client's address, for bans.
    pub address: Option<IpAddr>,
    /// The client's tenant.
    pub tenant: Option<TenantId>,
}

/// One of the cluster's dead letters.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeadLetter {
    /// Numbers ascend, and are never reused.
    pub number: u64,
    /// Why it was not delivered.
    pub reason: DeadReason,
    /// The date at which it became a dead letter.
    pub date: Timestamp,
    /// The message and its expiry. It holds one counted reference to the content in the store.
    pub delivery: Delivery,
    /// Whose it is.
    pub client: LetterClient,
    /// The shared subscription from which it was taken.
    pub group: Option<TopicFilter>,
    /// The idempotency key with which it was published.
    pub key: Option<Utf8String>,
    /// The hash of the topic whose retained message it would set. `None` once that topic has a newer value.
    pub retained: Option<u64>,
    /// The hash of the key of the delayed message that it would replace. `None` once a newer message has used that key.
    pub timer: Option<u64>,
}

impl DeadLetter {
    /// How much of the room it takes.
    pub(crate) fn weight(&self) -> u64 {
        let names = self.client.client_id.as_bytes().len()
            + self.client.user.as_bytes().len()
            + self.group.as_ref().map_or(0, |filter| filter.as_bytes().len())
            + self.key.as_ref().map_or(0, |key| key.as_bytes().len())
            + size_of_val(self.delivery.subscription_identifiers.as_slice());
        ROW_WEIGHT + u64::from(self.delivery.size) + NAME_WEIGHT * length(names)
    }

    /// The hashes of the values that a retry would still overwrite.
    pub(super) fn claims(&self) -> impl Iterator<Item = u64> {
        self.retained.into_iter().chain(self.timer)
    }

    pub(super) fn digest_part(&self) -> u64 {
        let Self { number, reason, date, delivery, client, group, key, retained, timer } = self;
        let LetterClient { client_id, user, added, address, tenant } = client;
        let mut hasher = delivery
            .add_to_digest(DigestHasher::new(DigestKind::DeadLetter))
            .word(*number)
            .word(reason.number().into())
            .word(date.0)
            .bytes(client_id.as_bytes())
            .bytes(user.as_bytes())
            .optional(added.map(u64::from))
            .bytes(group.as_ref().map_or(&[], |filter| filter.as_bytes()))
            .flag(key.is_some())
            .bytes(key.as_ref().map_or(&[], |key| key.as_bytes()))
            .optional(*retained)
            .optional(*timer);
        if let Some(address) = address {
            hasher = hasher.address(*address);
        }
        TenantId::add_to_digest(*tenant, hasher).finish()
    }
}
