//! Remembers the topics and filters that a connection has rejected, for diagnostics. The acknowledgement comes back through the log with
//! only a reason code, so the details must be kept here.

use alloc::string::String;
use alloc::vec::Vec;

use quartet_packet::{PacketId, ReasonCode};

use crate::Connection;

/// The maximum number of rejections whose details are kept until they are acknowledged. Further ones get only the general text of their
/// reason code.
const MOST: usize = 16;

/// How many characters of a rejected topic or filter are kept. This is more than a log line or `quartet why` shows.
const LONGEST: usize = 256;

/// Identifies the PUBLISH or the subscription filter that was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalOf {
    /// A PUBLISH with this packet identifier, which is `None` at QoS 0.
    Message(Option<PacketId>),
    /// The filter at this index of a SUBSCRIBE.
    Filter(PacketId, usize),
}

/// One refused topic or filter.
#[derive(Clone, Debug)]
pub struct Refusal {
    of: RefusalOf,
    code: ReasonCode,
    /// The rejected topic or filter, truncated to `LONGEST` characters.
    pub topic: String,
    /// The exact cause, if the reason code has several.
    pub cause: Option<&'static str>,
}

/// A connection's rejected topics and filters that are not yet reported, the oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Refusals(Vec<Refusal>);

impl Refusals {
    pub(crate) fn add(&mut self, of: RefusalOf, code: ReasonCode, topic: &str, cause: Option<&'static str>) {
        if self.0.len() < MOST {
            self.0.push(Refusal { of, code, topic: topic.chars().take(LONGEST).collect(), cause });
        }
    }

    pub(crate) fn take(&mut self, of: RefusalOf, code: ReasonCode) -> Option<Refusal> {
        let index = self.0.iter().position(|refusal| refusal.of == of)?;
        // The codes can differ, because the broker overrules the rejection of a resent message whose handshake is already open.
        Some(self.0.remove(index)).filter(|refusal| refusal.code == code)
    }

    pub(crate) fn forget_filters(&mut self, answered: PacketId) {
        self.0.retain(
            |refusal| !matches!(refusal.of, RefusalOf::Filter(packet_id, _) if packet_id == answered),
        );
    }
}

impl Connection {
    /// Returns the details of a message or filter that this connection rejected with `code`. They are kept until the acknowledgement is
    /// sent.
    #[must_use]
    pub fn refusal(&self, of: RefusalOf, code: ReasonCode) -> Option<&Refusal> {
        self.refusals.0.iter().find(|refusal| (refusal.of, refusal.code) == (of, code))
    }

    /// The oldest QoS 0 message that was dropped with this code. Call it once for each [`Output::Dropped`](crate::Output::Dropped).
    pub fn take_dropped(&mut self, code: ReasonCode) -> Option<Refusal> {
        let of = RefusalOf::Message(None);
        self.refusal(of, code)?;
        self.refusals.take(of, code)
    }
}
