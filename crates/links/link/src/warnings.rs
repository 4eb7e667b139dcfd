//! Finds valid definitions, and changes of them, that probably do not do what their author means.

mod dropped;
mod left_behind;
mod twins;

use crate::postgres::zone::is_read_as_west;
use crate::{LinkPlan, TargetPlan};
pub use dropped::{dropped_filters, dropped_in_words};
pub use left_behind::abandoned_messages;

/// A link as it runs before a change, or as it will run afterwards.
#[derive(Clone, Debug)]
pub struct NamedPlan {
    /// The link's name.
    pub name: String,
    /// The name of the link's positions. `None` for a link that is not added yet, and will get one that no other has.
    pub stream: Option<String>,
    /// The link's validated definition.
    pub plan: LinkPlan,
}

/// All that an operator is told about one link in a change. `before` is `None` if it is added, and `after` if it is removed. `others` are
/// the other links after the whole change. No text has the value of a header, or more of a URL than its hosts.
#[must_use]
pub fn warnings_of_change(
    before: Option<&NamedPlan>,
    after: Option<&NamedPlan>,
    others: &[&NamedPlan],
) -> Vec<String> {
    let mut all = Vec::new();
    if let Some(before) = before {
        if let Some(after) = after {
            all.extend(dropped::warnings(before, after));
        }
        all.extend(left_behind::warning(before, after, others));
    }
    if let Some(after) = after {
        all.extend(twins::warnings(after, others));
        all.extend(after.plan.warnings().into_iter().map(str::to_owned));
    }
    all
}

impl LinkPlan {
    /// The pitfalls of the definition itself.
    #[must_use]
    pub fn warnings(&self) -> Vec<&'static str> {
        let (definition, target) = (&self.definition, &self.target);
        let has_jq = definition.condition.is_some() || definition.body.is_some();
        let all = [
            (
                definition.time_zone.as_deref().is_some_and(is_read_as_west),
                "PostgreSQL reads the number in this --time-zone as hours west of UTC; write it as +02:00 or Europe/Berlin",
            ),
            (
                matches!(target, TargetPlan::Http(plan) if plan.own_key().is_some())
                    && !definition.derive_keys,
                "the link replaces your header Idempotency-Key by its own; add --derive-keys to send yours",
            ),
            (
                matches!(target, TargetPlan::Kafka(_))
                    && definition.each.is_some()
                    && !definition.derive_keys,
                "all records of a message get its header idempotency-key; add --derive-keys if consumers drop duplicates by that",
            ),
            (
                definition.kafka_tombstones && has_jq && !definition.pass_deletions,
                "--where and --body apply to empty payloads too, which may then delete no key; add --pass-deletions",
            ),
            (
                definition.topic.as_ref().is_some_and(|topic| topic.starts_with("{tenant_topic")),
                "with this --topic, a tenant can publish to the topics of others; begin it with {tenant}/ or fixed text",
            ),
        ];
        all.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
    }
}
