//! [`PublishBatch`]: publishes the messages of one HTTP request.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::commands::publish_once::PublishOnce;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::old_rule::OldRule;

/// Publishes the messages of one HTTP request in order. It stops early once the log entry has made its maximum number of copies for
/// subscribers. The requester gets an outcome for each message that was handled.
///
/// When a limit rejects a message, later messages to the same topic are rejected too. Otherwise they would overtake it (invariant 18).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PublishBatch {
    /// A number that the answer echoes, so that the requester can ignore a late answer to an earlier command.
    pub round: u32,
    /// The messages, all with the same `requester` and `valid_until`. The proposer keeps the list short.
    pub messages: Vec<PublishOnce>,
}

impl PublishBatch {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        let Some(&PublishOnce { requester, valid_until, .. }) = self.messages.first() else { return };
        if broker.cluster.replays(OldRule::BeforePublishBatches) || valid_until < broker.cluster.time {
            return;
        }
        let (mut outcomes, mut refused) = (Vec::new(), BTreeMap::new());
        for publish in self.messages {
            let topic = publish.message.topic.clone();
            let outcome = refused.get(&topic).copied().unwrap_or_else(|| publish.outcome(broker, effects));
            if outcome.is_temporary() {
                refused.insert(topic, outcome);
            }
            outcomes.push(outcome);
            if broker.is_entry_at_copy_limit() {
                break;
            }
        }
        effects.push(send(requester, ServerPacket::BatchPublished(self.round, outcomes)));
    }
}
