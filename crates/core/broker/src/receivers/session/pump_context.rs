//! The parts of the state that are needed to fill a session's window.

use alloc::vec::Vec;

use quartet_packet::TopicFilter;

use crate::receivers::session::filters::Filters;
use crate::stores::acl::{ClientIdentity, Rights};
use crate::stores::references::Messages;
use crate::stores::retained;
use crate::stores::retained::lookup::LookupStep;
use crate::stores::retained::{RetainedMessage, RetainedMessages};
use crate::values::effect::effects::Effects;
use crate::values::receiver::GroupId;
use crate::values::subscription::Subscription;
use crate::values::timestamp::Timestamp;

/// The parts of the state that all sessions share.
pub(crate) struct PumpContext<'a> {
    pub(crate) now: Timestamp,
    pub(crate) retained: &'a RetainedMessages,
    /// One unit of a search among them.
    pub(crate) search: for<'r> fn(&'r RetainedMessages, &[u8], &[u8]) -> LookupStep<'r>,
    pub(crate) messages: &'a mut Messages,
    pub(crate) work: &'a mut WorkBudget,
    pub(crate) effects: &'a mut Effects,
}

/// The work that may still be done, and what was done. One unit drops an expired message, or is one step of a replay.
#[derive(Clone, Debug, Default)]
pub(crate) struct WorkBudget {
    pub(crate) left: u32,
    /// Messages of the session's queue that were dropped because they had expired.
    pub(crate) expired: u64,
    /// The group of each other one.
    pub(crate) expired_in_groups: Vec<GroupId>,
    /// Retained messages that were sent.
    pub(crate) replayed: u64,
    /// Queued messages that were dropped because their reader gets them from their stream.
    pub(crate) skipped: u64,
    /// Messages that were sent at QoS 0.
    pub(crate) sent_once: u64,
    /// The positions of a link before which messages of its stream were deleted, or had expired.
    pub(crate) gaps: Vec<u64>,
}

/// The session that gets messages, as far as retained messages and groups need it.
pub(crate) struct Subscriber<'a> {
    pub(crate) filters: &'a Filters,
    pub(crate) client: ClientIdentity<'a>,
    pub(crate) access: Rights<'a>,
    /// The state's seed, under which publishers are hashed.
    pub(crate) seed: u64,
}

impl Subscriber<'_> {
    /// Whether No Local keeps the message from it ([MQTT-3.8.3-3]).
    pub(super) fn refuses(&self, subscription: &Subscription, retained: &RetainedMessage) -> bool {
        subscription.options.no_local
            && retained.publisher == retained::publisher(self.seed, self.client.client_id.as_bytes())
    }

    /// Whether its tenant and its rights allow it to take messages of this shared subscription.
    pub(crate) fn may_share(&self, filter: &TopicFilter) -> bool {
        self.access.shares(self.client, filter)
    }

    /// Whether its rights allow it the message of a match; `next` is the position after it.
    pub(super) fn may_receive(&self, next: &[u8]) -> bool {
        let topic = || retained::topic_before(next);
        self.client.namespace().is_none_or(|namespace| namespace.contains(&topic()))
            && (!self.access.limits(self.client) || self.access.receives(self.client, &topic()))
    }
}
