//! What a lower budget would delete. An operator is told before the change.

use quartet_broker::{Broker, Settings};

use super::{key, named};
use quartet_units::words;

/// The most queues and streams that the sentence names.
const NAMED: usize = 5;

/// The loss in words; `None` if these settings do not lower the budget, or if it costs no stored message.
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
