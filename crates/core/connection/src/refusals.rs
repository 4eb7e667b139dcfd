//! The topics and filters that a connection has refused itself. Their answers come back through the log with only a reason code.

use alloc::string::String;
use alloc::vec::Vec;

use quartet_packet::{PacketId, ReasonCode};

use crate::Connection;

/// Most refusals that wait for their answers. Further ones get only the general text of their code.
const MOST: usize = 16;

/// Characters of a topic or filter that are kept: more than a log line or `quartet why` shows.
const LONGEST: usize = 256;

/// What a refusal is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalOf {
    /// A PUBLISH; without an identifier at QoS 0.
    Message(Option<PacketId>),
    /// The filter at this index of a SUBSCRIBE.
    Filter(PacketId, usize),
}

/// One refused topic or filter.
#[derive(Clone, Debug)]
pub struct Refusal {
    of: RefusalOf,
    code: ReasonCode,
    /// The start of the topic or filter.
    pub topic: String,
    /// The exact cause, if the reason code has several.
    pub cause: Option<&'static str>,
}

/// The oldest first.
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
        // The state overrules the refusal of a message whose handshake is open already.
        Some(self.0.remove(index)).filter(|refusal| refusal.code == code)
    }

    pub(crate) fn forget_filters(&mut self, answered: PacketId) {
        self.0.retain(
            |refusal| !matches!(refusal.of, RefusalOf::Filter(packet_id, _) if packet_id == answered),
        );
    }
}

impl Connection {
    /// What this connection has refused with this code. It is known until the answer is delivered.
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
