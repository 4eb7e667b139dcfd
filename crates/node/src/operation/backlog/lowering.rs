//! What a lower budget would delete. An operator is told before the change.

use quartet_broker::{Broker, CollectorKind, ITEM_BYTES, Settings, WhenQueueFull};

use super::{LEFT_FOR_OTHERS, key, named};
use crate::words;

/// The longest queues that are looked at: as many as the core asks to give way.
const ASKED: usize = 256;

/// The most queues and streams that the sentence names.
const NAMED: usize = 5;

/// The loss in words; `None` if these settings do not lower the budget, or if it costs no stored message.
pub(in crate::operation) fn loss(broker: &Broker, wanted: &Settings) -> Option<String> {
    let now = broker.backlog_use();
    let budget =
        broker.backlog_use_with(wanted).budget.filter(|budget| *budget < now.budget.unwrap_or(u64::MAX))?;
    let queues = broker.longest_queues(ASKED);
    let weight = |queue: &quartet_broker::LongQueue| queue.bytes + queue.messages * ITEM_BYTES;
    let needed = now.used + queues.iter().map(weight).max().unwrap_or(0) / LEFT_FOR_OTHERS;

    // A queue that keeps loses nothing, unless the same change may give it another rule.
    let rules = |settings: &Settings| (settings.when_queue_full, settings.when_link_queue_full);
    let rules_change = rules(wanted) != rules(broker.settings());
    let dropping = queues
        .iter()
        .filter(|queue| rules_change || queue.limits.when_full != WhenQueueFull::Keep)
        .map(|queue| {
            let (kind, name) = key(&queue.receiver);
            (weight(queue), queue.messages, named(kind, &name))
        });
    let streams =
        broker.collector_names(CollectorKind::Stream).filter_map(|name| broker.stream(name)).map(|stream| {
            let positions = stream.positions();
            (stream.bytes(), positions.end - positions.start, format!("the stream {:?}", stream.name))
        });
    let mut losers = Vec::from_iter(dropping.chain(streams).filter(|(bytes, ..)| *bytes > 0));
    if needed <= budget || losers.is_empty() {
        return None;
    }
    losers.sort_by(|one, other| other.cmp(one));
    let largest = losers.iter().take(NAMED).map(|(bytes, messages, name)| {
        format!("{name} ({}, {})", words::count(*messages, "message"), words::size(*bytes))
    });
    Some(format!(
        "a budget of {} would delete up to {} of the {} of acknowledged messages that are stored, from {}{}",
        words::size(budget),
        words::size((needed - budget).min(now.used)),
        words::size(now.used),
        Vec::from_iter(largest).join(", "),
        if losers.len() > NAMED { ", and others" } else { "" }
    ))
}
