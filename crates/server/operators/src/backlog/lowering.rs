//! Works out which messages a lower disk budget or lower queue limits would delete, so that the operator can be warned before the change.

use std::collections::HashMap;

use quartet_broker::{Broker, QueueRules, Settings};

use super::{key, named};
use quartet_units::words;

/// The maximum number of queues and streams that a warning lists.
const NAMED: usize = 5;

/// How many of the largest queues are checked against lower limits. Checking that many takes a few milliseconds.
const ASKED: usize = 10_000;

/// Returns a warning if, under the proposed `settings` and `rules`, some queue would drop stored messages when its next message arrives.
pub(crate) fn loss_by_limits(broker: &Broker, settings: &Settings, rules: &QueueRules) -> Option<String> {
    let (now, then) = (broker.ledger(), broker.ledger().with(settings));
    let cut_already = HashMap::<_, _>::from_iter(now.over_limits(broker.receivers().queue_rules(), ASKED));
    let (queue, _) = then.over_limits(rules, ASKED).find(|(queue, (messages, bytes))| {
        cut_already.get(queue).is_none_or(|most| *messages < most.0 || *bytes < most.1)
    })?;
    let loser = now.holding(queue)?;
    let (kind, name) = key(&loser.owner);
    Some(format!("{} would drop some of its {}", named(kind, &name), words::count(loser.messages, "message")))
}

/// Describes the stored messages that the disk budget in `wanted` would delete. `None` if the budget is not lowered, or nothing would be
/// deleted.
pub(crate) fn loss(broker: &Broker, wanted: &Settings) -> Option<String> {
    let now = broker.ledger().usage();
    let budget = broker
        .ledger()
        .with(wanted)
        .usage()
        .budget
        .filter(|budget| *budget < now.budget.unwrap_or(u64::MAX))?;
    let (missing, losers) = broker.ledger().with(wanted).at_risk()?;
    let largest = losers.iter().take(NAMED).map(|loser| {
        let (kind, name) = key(&loser.owner);
        format!(
            "{} ({}, {})",
            named(kind, &name),
            words::count(loser.messages, "message"),
            words::size(loser.weight())
        )
    });
    Some(format!(
        "a budget of {} would delete up to {} of the {} of acknowledged messages that are stored, from {}{}",
        words::size(budget),
        words::size(missing),
        words::size(now.used),
        Vec::from_iter(largest).join(", "),
        if losers.len() > NAMED { ", and others" } else { "" }
    ))
}
