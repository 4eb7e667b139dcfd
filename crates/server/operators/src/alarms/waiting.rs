//! Alarms for publishers that wait too long or give up, and notices for full queues and for clients that were closed for lack of room.
//!
//! A reader that is slower than its publishers makes them wait for a moment again and again. That is no alarm.

use std::time::Duration;

use quartet_admin::alarms::{Alarm, AlarmKind};
use quartet_admin::backlog::LongQueue;
use quartet_broker::Limit;
use quartet_clients::waits::{ClosedFor, Ends, is_quota};
use quartet_units::words;

use super::recent::Reading;
use crate::backlog::receiver;
use crate::handle::Handle;
use crate::waiting::{self, FollowedLine, line_in_words, obstacle, quoted, remedy, still_for};

/// A line stands if nobody in it has had a turn for this long.
const STANDS_AFTER: Duration = Duration::from_secs(10);

/// In a line that moves, a message may wait this long. Many programs give up by then.
const TOO_LONG: Duration = Duration::from_secs(60);

/// The most full queues that the status names. A whole fleet may have the same limit.
const NAMED: usize = 5;

/// Subjects are cut to this many characters.
const LONGEST_SUBJECT: usize = 100;

/// The subject for publishers that gave up at the quota of their own tenant, which is only a notice.
pub(super) const GIVEN_UP_AT_QUOTA: &str = "given-up-at-quota";

/// Returns the alarms and the notices for publishers that wait now.
pub(super) fn of_lines(handle: &Handle, node: &str) -> [Vec<Alarm>; 2] {
    let now = handle.replica.time();
    let mut alarms = Vec::from_iter(of_unrecorded_wait(handle).map(|alarm| alarm.on(node)));
    let mut notices = Vec::new();
    for FollowedLine { line, still_since } in handle.backlog.lines.get() {
        let shown = waiting::line(&line, now);
        if !is_too_slow(still_since.elapsed(), Duration::from_millis(shown.waited_milliseconds)) {
            continue;
        }
        let waits_for = &shown.waits_for;
        let subject = waits_for.queue.as_ref().map_or(&waits_for.kind, |queue| &queue.name);
        let subject = words::shortened(subject, LONGEST_SUBJECT);
        let alarm = Alarm::new(AlarmKind::PublishersWait, &subject, line_in_words(&shown), remedy(waits_for));
        if is_quota(line.first.obstacle.limit()) {
            notices.push(alarm);
        } else {
            alarms.push(alarm);
        }
    }
    [alarms, notices]
}

fn is_too_slow(still_for: Duration, waited: Duration) -> bool {
    still_for >= STANDS_AFTER || waited >= TOO_LONG
}

/// Before cluster version 9 the state has no lines, and only a client's node knows that it waits.
fn of_unrecorded_wait(handle: &Handle) -> Option<Alarm> {
    let context = &handle.context;
    let client = context.waits.oldest(1).pop()?;
    let client_id = client.client_id.as_str();
    let waited = still_for(context, &client);
    if Duration::from_millis(waited) < STANDS_AFTER
        || handle.replica.read(|broker| broker.wait_of_client(client_id).is_some())
    {
        return None;
    }
    let cause = format!(
        "it holds the messages of {}, and those of {} have waited {} for room",
        words::count(context.waits.count(), "publisher"),
        quoted(client_id),
        words::span(waited / 1000 * 1000)
    );
    Some(Alarm::new(
        AlarmKind::PublishersWait,
        "",
        cause,
        "let the full queue be read, or make room: see quartet backlog show",
    ))
}

/// Names full queues that drop nothing, whether or not somebody waits for them just now. `named` has those that need no second line.
pub(super) fn of_full_queues(full: &[LongQueue], named: &[&Alarm]) -> Vec<Alarm> {
    let notices = full.iter().filter_map(|queue| {
        let subject = words::shortened(&queue.name, LONGEST_SUBJECT);
        let is_about_it = |alarm: &&Alarm| {
            matches!(alarm.kind(), AlarmKind::PublishersWait | AlarmKind::SessionAbandoned)
                && *alarm.subject == *subject
        };
        if named.iter().any(is_about_it) {
            return None;
        }
        let cause = format!(
            "{} is full with {}, so its publishers wait for it",
            receiver(queue),
            words::count(queue.messages, "message")
        );
        let remedy = "let the receiver catch up, or raise its limit: see quartet backlog show";
        Some(Alarm::new(AlarmKind::QueueFull, &subject, cause, remedy))
    });
    notices.take(NAMED).collect()
}

/// Counts the connections of this node that ended for lack of room. A publisher that keeps giving up is never in a line for long.
pub(super) fn readings(handle: &Handle, node: &str) -> Vec<Reading> {
    let waits = &handle.context.waits;
    let mut readings = Vec::new();
    for (is_at_quota, Ends { count, client_id, detail }) in waits.given_up() {
        let waits_for = detail.as_deref().map(obstacle);
        let cause = format!(
            "connections that ended while their messages waited (the last of {}, for {})",
            quoted(client_id.as_str()),
            waits_for.as_ref().map_or("room", |obstacle| &obstacle.text)
        );
        let remedy = waits_for.as_ref().map_or("quartet backlog show has the full queues", remedy);
        let subject = if is_at_quota { GIVEN_UP_AT_QUOTA } else { "given-up" };
        readings.push(Reading::Count(
            Alarm::new(AlarmKind::PublishersWait, subject, cause, remedy).on(node),
            count,
        ));
    }
    for (why, ends) in waits.closed() {
        readings.push(Reading::Count(of_closed(why, &ends).on(node), ends.count));
    }
    readings
}

fn of_closed(why: ClosedFor, ends: &Ends<Limit>) -> Alarm {
    let (subject, what, remedy) = match why {
        ClosedFor::NeverFits => (
            "never-fits",
            "connections closed for a message that can never fit",
            "MQTT 3.x has no other refusal, so the client may send it again and again: let it drop the message, or raise the limit",
        ),
        ClosedFor::BlocksPublishers => (
            "blocks-publishers",
            "subscribers closed since their full queue kept publishers waiting",
            "let the client acknowledge faster, or subscribe at QoS 0",
        ),
        ClosedFor::WillsPileUp => (
            "wills-pile-up",
            "CONNECTs refused since the client's wills pile up in a full queue",
            "mend the client's network, or let that queue be read: see quartet backlog show",
        ),
    };
    let cause = format!(
        "{what} (the last of {}, at the limit {})",
        quoted(ends.client_id.as_str()),
        ends.detail.name()
    );
    Alarm::new(AlarmKind::ClientsClosed, subject, cause, remedy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_that_moves_is_an_alarm_only_when_a_message_has_waited_a_minute() {
        let is_alarm = |still, waited| is_too_slow(Duration::from_secs(still), Duration::from_secs(waited));
        assert_eq!(
            [is_alarm(9, 9), is_alarm(1, 59), is_alarm(10, 10), is_alarm(0, 60)],
            [false, false, true, true]
        );
    }
}
