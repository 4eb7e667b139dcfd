//! The dead letter of a message that a bridge could not publish here. It is the message with a head before its payload: a zero byte, the
//! reason code and the date. The dead letter of an outgoing message begins with JSON instead, which its runner writes.

use alloc::vec::Vec;

use quartet_packet::ReasonCode;

use crate::values::message::Message;
use crate::values::timestamp::Timestamp;

const MARK: u8 = 0;
const HEAD: usize = 10;

impl Message {
    /// This incoming message as a dead letter. It has no expiry, since it is kept until an operator decides.
    #[must_use]
    pub fn into_incoming_letter(self, reason: ReasonCode, date: Timestamp) -> Self {
        let mut payload = Vec::with_capacity(HEAD + self.payload.len());
        payload.extend([MARK, reason.value()]);
        payload.extend(date.0.to_be_bytes());
        payload.extend_from_slice(&self.payload);
        Self { payload: payload.into(), message_expiry: None, ..self }
    }

    /// The inverse of [`into_incoming_letter`](Self::into_incoming_letter). `None` for any other dead letter.
    #[must_use]
    pub fn read_incoming_letter(&self) -> Option<(Self, ReasonCode, Timestamp)> {
        let [MARK, reason, date @ ..] = *self.payload.first_chunk::<HEAD>()? else { return None };
        let message = Self { payload: self.payload.slice(HEAD..), ..self.clone() };
        Some((message, ReasonCode::from_u8(reason)?, Timestamp(u64::from_be_bytes(date))))
    }
}
