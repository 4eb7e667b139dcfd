//! Finds lost messages: those that were acknowledged, but not delivered to a subscriber whose filter matches.
//!
//! Every subscriber has its SUBACK before the first message is published, and keeps its subscription to the end.

use super::{Violation, subscriber_name};
use crate::client::MessageName;
use crate::history::{History, Micros, PublishResult, SubscriberHistory, number};

/// All missing deliveries of acknowledged messages.
pub(super) fn find(history: &History) -> impl Iterator<Item = Violation> {
    history.subscribers.iter().enumerate().flat_map(move |(index, subscriber)| {
        missing_messages(history, subscriber).map(move |(message, at)| {
            let said = format!("{message} was acknowledged and never came");
            Violation { at, place: subscriber_name(index), said }
        })
    })
}

/// Number of missing deliveries of acknowledged messages.
pub fn missing(history: &History) -> usize {
    history.subscribers.iter().map(|subscriber| missing_messages(history, subscriber).count()).sum()
}

fn missing_messages(
    history: &History,
    subscriber: &SubscriberHistory,
) -> impl Iterator<Item = (MessageName, Micros)> {
    let mut came: Vec<Vec<bool>> =
        history.publishers.iter().map(|publisher| vec![false; publisher.sent.len()]).collect();
    for arrival in &subscriber.arrivals {
        let of_publisher = came.get_mut(usize::from(arrival.message.publisher));
        if let Some(came) = of_publisher.and_then(|came| came.get_mut(number(arrival.message))) {
            *came = true;
        }
    }
    let mut missing = Vec::new();
    for (publisher, (sender, came)) in (0_u16..).zip(history.publishers.iter().zip(&came)) {
        for (number, (sent, came)) in (0_u32..).zip(sender.sent.iter().zip(came)) {
            if let PublishResult::Acknowledged(at) = sent.result
                && !came
                && subscriber.is_subscribed(publisher, sent.topic)
            {
                missing.push((MessageName { publisher, topic: sent.topic, number }, at));
            }
        }
    }
    missing.into_iter()
}
