//! Names an offline session or shared subscription before its queue holds up its publishers, as it does under the rule `keep`.

use std::time::Duration;

use quartet_admin::alarms::{Alarm, AlarmKind};
use quartet_admin::backlog::{LongQueue, ReceiverKind};
use quartet_broker::{Absence, Broker};
use quartet_packet::TopicFilter;
use quartet_units::words;

use crate::backlog::receiver;
use crate::handle::Handle;

/// A session is named this long before its queue is full, so that the notice comes within somebody's working hours.
const NOTICE_AHEAD: Duration = Duration::from_hours(24);

/// The notice becomes an alarm this long before.
const ALARM_AHEAD: Duration = Duration::from_hours(1);

/// The limits of users and tenants have no forecast, so this share of one stands for the last hour.
const ALARM_PERCENT: u64 = 80;

/// From this share of such a limit on, there is a notice, and the queue's own forecast is left out as too late.
const NOTICE_PERCENT: u64 = 50;

/// A longer client id is not repeated in the command.
const LONGEST_ID: usize = 100;

/// The most sessions that are named as alarms, and as notices. A whole fleet may be offline.
const NAMED: usize = 5;

/// Returns the alarms and the notices. All of `queues` have the rule `keep`.
pub(super) fn of(handle: &Handle, queues: &[LongQueue], budget: Option<u64>) -> [Vec<Alarm>; 2] {
    let mut alarms = Vec::new();
    let mut notices = Vec::new();
    for queue in queues {
        let Some(absence) = handle.replica.read(|broker| absence(broker, queue)) else { continue };
        let is_urgent =
            absence.is_full || absence.shared_percent >= ALARM_PERCENT || is_full_within(queue, ALARM_AHEAD);
        if is_urgent && !handle.replica.read(|broker| is_matter_of_tenant(broker, &absence)) {
            alarms.push(alarm(queue, &absence));
        } else if is_urgent || absence.shared_percent >= NOTICE_PERCENT || is_filling(queue, budget) {
            notices.push(alarm(queue, &absence));
        }
    }
    alarms.truncate(NAMED);
    notices.truncate(NAMED);
    [alarms, notices]
}

/// Whether the session fills the quota of its tenant, which leaves the cluster healthy.
fn is_matter_of_tenant(broker: &Broker, absence: &Absence) -> bool {
    absence.shared_percent >= NOTICE_PERCENT
        && broker.registry().tenants().of_client(absence.client_id.as_str()).is_some()
}

fn absence(broker: &Broker, queue: &LongQueue) -> Option<Absence> {
    if queue.kind() == ReceiverKind::SharedSubscription {
        return broker.absent_consumers(&TopicFilter::try_from(queue.name.as_str()).ok()?);
    }
    if queue.kind() == ReceiverKind::Session { broker.absent_session(&queue.name) } else { None }
}

/// Whether a queue is half full or soon full, by its own limits or the budget.
fn is_filling(queue: &LongQueue, budget: Option<u64>) -> bool {
    let limits = &queue.limits;
    let shares = [(queue.messages, limits.messages), (queue.bytes, limits.bytes), (queue.bytes, budget)];
    let is_half_full =
        shares.into_iter().any(|(used, most)| most.is_some_and(|most| used >= most.div_ceil(2)));
    is_half_full || is_full_within(queue, NOTICE_AHEAD)
}

fn is_full_within(queue: &LongQueue, time: Duration) -> bool {
    queue.lasts_milliseconds.is_some_and(|left| Duration::from_millis(left) < time)
}

fn alarm(queue: &LongQueue, absence: &Absence) -> Alarm {
    let when = match if absence.is_full { Some(0) } else { queue.lasts_milliseconds } {
        Some(0) => "its queue is full, so its publishers wait".to_owned(),
        Some(left) if absence.shared_percent < NOTICE_PERCENT => {
            format!("in {} at the present rate, its publishers wait", words::span(left))
        }
        Some(_) | None => "when its queue is full, its publishers wait".to_owned(),
    };
    let cause =
        format!("{} is offline with {}; {when}", receiver(queue), words::count(queue.messages, "message"));
    let command = command_to_end(absence.client_id.as_str());
    let remedy = if queue.kind() == ReceiverKind::Session {
        format!("bring its client back, or end it with its messages: {command}")
    } else {
        format!(
            "bring a consumer back, or end the session of each, and with the last the messages: {command}"
        )
    };
    let subject = words::shortened(&queue.name, LONGEST_ID);
    Alarm::new(AlarmKind::SessionAbandoned, &subject, cause, remedy)
}

/// A client chooses its id, and an operator pastes this into a shell.
fn command_to_end(client_id: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_./:@".contains(letter);
    let can_be_quoted =
        |letter: char| is_plain(letter) || letter.is_alphanumeric() || " #+,=()[]{}".contains(letter);
    if client_id.len() > LONGEST_ID || client_id.starts_with('-') || !client_id.chars().all(can_be_quoted) {
        return "quartet client delete --force CLIENT_ID".to_owned();
    }
    let quote = if client_id.chars().all(is_plain) { "" } else { "'" };
    format!("quartet client delete --force {quote}{client_id}{quote}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_names_only_a_client_id_that_a_shell_takes_as_text() {
        for (client_id, word) in [
            ("acme/press-7", "acme/press-7"),
            ("hall 2", "'hall 2'"),
            ("x'; reboot; '", "CLIENT_ID"),
            ("$(reboot)", "CLIENT_ID"),
            ("--all", "CLIENT_ID"),
        ] {
            assert_eq!(command_to_end(client_id), format!("quartet client delete --force {word}"));
        }
    }
}
