//! Notices for the cluster's dead letters, and for clients that are closed at each denied message.

use quartet_admin::alarms::{Alarm, AlarmKind};
use quartet_broker::{DeadLetter, DeadLetters, LetterSummary};
use quartet_units::words;

use super::recent::Reading;
use crate::handle::Handle;
use crate::waiting::quoted;

/// A larger message is not read only for its topic.
const LARGEST_READ: u32 = 1 << 20;

pub(super) fn notices(handle: &Handle) -> Vec<Alarm> {
    let mut notices = Vec::new();
    if let Some(denied) = describe(handle, DeadLetters::denied) {
        let evicted = match handle.replica.read(|broker| broker.dead_letters().counts().evicted) {
            0 => String::new(),
            count => format!("; their room has overflowed by {count} so far"),
        };
        let cause = format!("denied messages are kept as {denied}{evicted}");
        let remedy = "see quartet dead-letters list; correct the rights and retry them, or clear them";
        notices.push(Alarm::new(AlarmKind::DeadLetters, "denied", cause, remedy));
    }
    if let Some(repetitions) = describe(handle, DeadLetters::repetitions) {
        let cause = format!("messages that were taken for a resend after PUBREL are kept as {repetitions}");
        let remedy = "see quartet dead-letters list --reason repetition; retry any that was new, and clear the others, since such \
                      resends are published twice once their room is full";
        notices.push(Alarm::new(AlarmKind::DeadLetters, "repetition", cause, remedy));
    }
    notices
}

/// Says how many dead letters one room has, and names the client and topic of the newest.
fn describe(handle: &Handle, room: fn(&DeadLetters) -> Option<LetterSummary<'_>>) -> Option<String> {
    let (letters, clients, DeadLetter { client, delivery, .. }) = handle.replica.read(|broker| {
        let LetterSummary { letters, clients, newest } = room(broker.dead_letters())?;
        Some((letters, clients, newest.clone()))
    })?;
    let message = (delivery.size <= LARGEST_READ).then(|| handle.replica.message(delivery.handle)).flatten();
    let topic = message.map(|message| format!(" on {}", quoted(message.topic.as_str())));
    Some(format!(
        "{} of {} (the last of {}{})",
        words::count(letters, "dead letter"),
        words::count(clients, "client"),
        quoted(client.client_id.as_str()),
        topic.unwrap_or_default()
    ))
}

/// Counts the connections of this node that a denied MQTT 3.x message has ended.
pub(super) fn of_closed_clients(handle: &Handle, node: &str) -> Option<Reading> {
    let (count, last) = handle.context.denied_clients.get();
    if count == 0 {
        return None;
    }
    let named = last.iter().map(|(client_id, topic)| format!("{} on {}", quoted(client_id), quoted(topic)));
    let cause =
        format!("connections closed for a denied message (the last of {})", Vec::from_iter(named).join(", "));
    let remedy = "the client may send it again and again, and publish nothing else: allow the topic, or change the client";
    Some(Reading::Count(
        Alarm::new(AlarmKind::ClientsClosed, "publish-denied", cause, remedy).on(node),
        count,
    ))
}
