//! A session's will: the message that is published when its connection ends without DISCONNECT (MQTT 5.0, 3.1.2.5).
//!
//! ```text
//!             CONNECT with a will             connection lost, delay or expiry 0; or the session ends
//!   (none) ────────────────────────► armed ──────────────────────────────────────────────────────► published
//!     ▲                               │ │                                                             ▲
//!     │ DISCONNECT 0x00               │ │ connection lost                       due_at, or the        │
//!     ├───────────────────────────────┘ └──────────────► delayed ─────────────────────────────────────┘
//!     │                       CONNECT resumes before due_at │                      session's end
//!     └─────────────────────────────────────────────────────┘
//! ```
//!
//! "Connection lost" means any end without DISCONNECT 0x00. Each arrow is one step of `apply`. The step that publishes the will also
//! removes it from the session. So the will is published at most once, whichever nodes fail.

use core::num::NonZeroU64;

use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::message::stored::StoredMessage;
use crate::values::timestamp::Timestamp;

/// The will of a session.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SessionWill {
    /// The message to publish.
    pub message: StoredMessage,
    /// Will Delay Interval, in seconds.
    pub delay_interval: u32,
    /// When the will is published: at the end of the delay or of the session, whichever is earlier ([MQTT-3.1.3-9]; MQTT 5.0, 3.1.3.2.2).
    /// `None` while the client is connected.
    pub due_at: Option<Timestamp>,
    /// The hash of the user and the content, by which a flapping device is known (`stores/flapping.rs`). `None` at QoS 0, and before
    /// cluster version 9.
    pub fingerprint: Option<NonZeroU64>,
}

impl SessionWill {
    pub(crate) fn digest_part(&self) -> u64 {
        let Self { message, delay_interval, due_at, fingerprint } = self;
        let StoredMessage { handle, topic, qos, retain, message_expiry, size, has_payload } = message;
        let hasher = DigestHasher::new(DigestKind::Will)
            .word(handle.0)
            .bytes(topic.as_bytes())
            .word(u64::from(qos.value()))
            .flag(*retain)
            .optional(message_expiry.map(u64::from))
            .word(u64::from(*size))
            .flag(*has_payload)
            .word(u64::from(*delay_interval))
            .optional(due_at.map(|at| at.0));
        // `None` is not hashed, so that older releases get the same digest.
        fingerprint.map_or(hasher, |fingerprint| hasher.word(fingerprint.get())).finish()
    }
}
