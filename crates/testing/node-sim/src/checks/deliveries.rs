//! Guarantees 1, 2, 3, 6 and 7: what was acknowledged arrives, at QoS 2 once, and what does not arrive is counted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quartet_packet::QoS;

use super::{Finding, WITHIN};
use crate::history::{Client, Delivery, End, History, Message};
use crate::log;

/// A node waits at most so long for the commit of a DISCONNECT before it closes the socket.
const DISCONNECT_WAIT: Duration = Duration::from_secs(2);

const COUNTED: &str = "what is not delivered is counted and logged";

/// Somebody who is owed one copy of each message: a subscriber, or the members of the shared subscription together.
struct Receiver {
    clients: Vec<usize>,
    subscribed: Duration,
    deliveries: Vec<Delivery>,
}

pub(super) fn is_shared(client: &Client) -> bool {
    client.plan.subscription.is_some_and(|subscription| subscription.is_shared)
}

fn receivers(history: &History) -> impl Iterator<Item = Receiver> {
    let (members, others): (Vec<_>, Vec<_>) =
        (0..history.clients.len()).partition(|client| is_shared(&history.clients[*client]));
    others.into_iter().map(|client| vec![client]).chain([members]).filter_map(|clients| {
        let all = || clients.iter().map(|client| &history.clients[*client]);
        let deliveries = all()
            .flat_map(|client| &client.deliveries)
            .filter(|delivery| !delivery.is_retained)
            .copied()
            .collect();
        Some(Receiver {
            subscribed: all().filter_map(|client| client.subscribed).min()?,
            deliveries,
            clients,
        })
    })
}

impl Receiver {
    /// The messages from after its SUBACK that it did not get.
    fn missed<'a>(&self, history: &'a History) -> impl Iterator<Item = (usize, &'a Message)> {
        let got = BTreeSet::from_iter(self.deliveries.iter().map(|delivery| delivery.message));
        let matching =
            history.messages.iter().enumerate().filter(|(_, message)| message.topic.starts_with("plant/"));
        matching.filter(move |(number, message)| message.sent > self.subscribed && !got.contains(number))
    }
}

pub(super) fn none_is_lost(history: &History) -> Result<(), Finding> {
    for receiver in receivers(history) {
        let is_owed = |message: &Message| {
            let connection = &history.connections[message.connection];
            let has_died = connection.accepted.is_some()
                && !matches!(connection.ended, None | Some((_, End::Disconnected(_) | End::Left)));
            let is_due_will = message.is_will && message.qos != QoS::AtMostOnce && has_died;
            message.is_acknowledged() || (is_due_will && !history.may_drop_wills)
        };
        let lost = Vec::from_iter(receiver.missed(history).filter(|(_, message)| is_owed(message)));
        let Some((first, _)) = lost.first() else { continue };
        let proof =
            format!("clients {:?} lack {}, first {}", receiver.clients, lost.len(), history.describe(*first));
        // A node writes its line a moment after the drop, and not again when it replays the log.
        let have_all_stopped = !history
            .acknowledged_up_to
            .keys()
            .any(|node| history.stayed_in_service(*node, history.messages[*first].sent..Duration::MAX));
        match (history.clients[receiver.clients[0]].undelivered, log::said("messages were dropped: ").len()) {
            (None, _) => return Err(("no message is lost", proof)),
            (Some(counted), lines) if counted >= lost.len() as u64 && (lines > 0 || have_all_stopped) => {}
            (Some(counted), lines) => {
                return Err((COUNTED, format!("{counted} counted, {lines} lines; {proof}")));
            }
        }
    }
    Ok(())
}

pub(super) fn none_comes_twice(history: &History) -> Result<(), Finding> {
    for receiver in receivers(history) {
        let mut copies = vec![0; history.messages.len()];
        if let Some(again) = receiver.deliveries.iter().find(|delivery| {
            copies[delivery.message] += usize::from(delivery.qos != QoS::AtLeastOnce);
            copies[delivery.message] > history.allowed_copies(delivery.message)
        }) {
            return Err((
                "no message comes twice",
                format!("{again:?} repeats {}", history.describe(again.message)),
            ));
        }
    }
    Ok(())
}

/// The close confirms a DISCONNECT. So a later message must wait for the next connection, and comes there without DUP.
pub(super) fn none_is_sent_after_the_close(history: &History) -> Result<(), Finding> {
    for delivery in
        history.clients.iter().flat_map(|client| &client.deliveries).filter(|delivery| delivery.is_resent)
    {
        if let Some(previous) =
            history.connections[delivery.connection].previous.map(|previous| &history.connections[previous])
            && let Some((closed, End::Disconnected(said))) = previous.ended
            && closed < said + DISCONNECT_WAIT
            && history.stayed_in_service(previous.node, previous.accepted.unwrap_or(said)..closed + WITHIN)
            && history.messages[delivery.message].sent > closed
        {
            return Err((
                "a closed connection gets no message",
                format!("{previous:?} got {}", history.describe(delivery.message)),
            ));
        }
    }
    Ok(())
}

/// `readers` have subscribed after the last message, each at another node.
pub(super) fn retained_are_the_last(history: &History, readers: &[usize]) -> Result<(), Finding> {
    let by_topic = |number: usize| (&history.messages[number].topic, number);
    let retained = (0..history.messages.len())
        .filter(|number| history.messages[*number].topic.starts_with("plant/state"));
    let last = BTreeMap::from_iter(
        retained.filter(|number| history.messages[*number].is_acknowledged()).map(by_topic),
    );
    let read = Vec::from_iter(readers.iter().map(|reader| {
        let retained = history.clients[*reader].deliveries.iter().filter(|delivery| delivery.is_retained);
        BTreeMap::from_iter(retained.map(|delivery| by_topic(delivery.message)))
    }));
    match read
        .iter()
        .all(|each| *each == read[0] && last.iter().all(|(topic, last)| each.get(topic) >= Some(last)))
    {
        true => Ok(()),
        false => Err(("every node has the last retained messages", format!("{read:?} after {last:?}"))),
    }
}

/// A QoS 0 message between two connections that have lasted to the end is delivered, or counted and named in the log.
pub(super) fn losses_are_counted(history: &History, counted: impl FnOnce() -> u64) -> Result<(), Finding> {
    let mut lost = BTreeSet::new();
    for receiver in receivers(history).filter(|receiver| !is_shared(&history.clients[receiver.clients[0]])) {
        let Some(listening) =
            history.clients[receiver.clients[0]].connection.map(|last| &history.connections[last])
        else {
            continue;
        };
        // The publisher's node knows of the subscriber's connection if it has applied a later entry.
        let was_known = |message: &Message| {
            let node = history.connections[message.connection].node;
            history.messages.iter().any(|other| {
                let connection = &history.connections[other.connection];
                let was_answered =
                    other.is_acknowledged() && other.answer.is_some_and(|(at, _)| at < message.sent);
                connection.node == node
                    && connection.is_open()
                    && Some(other.sent) > listening.accepted
                    && was_answered
            })
        };
        let is_owed = |message: &Message| {
            message.qos == QoS::AtMostOnce
                && !message.is_will
                && listening.is_open()
                && history.connections[message.connection].is_open()
        };
        lost.extend(
            receiver
                .missed(history)
                .filter(|(_, message)| is_owed(message) && was_known(message))
                .map(|(number, _)| number),
        );
    }
    let Some(first) = lost.first() else { return Ok(()) };
    match (counted(), log::said("dropped").len() + log::said("QoS 0").len()) {
        (counted, 1..) if counted >= lost.len() as u64 => Ok(()),
        (counted, lines) => {
            let proof = format!(
                "{} lost, {counted} counted, {lines} lines; the first is {}",
                lost.len(),
                history.describe(*first)
            );
            Err((COUNTED, proof))
        }
    }
}
