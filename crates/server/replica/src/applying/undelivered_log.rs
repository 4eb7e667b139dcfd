//! Logs which receivers (sessions, links, streams and so on) have missed messages, and why.
//!
//! The first loss for a receiver and reason is logged at once. Later losses are summed up in one line a minute. Only a few receivers are
//! named for each reason; all others share one line.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use quartet_broker::{Receiver, ReceiverKind, Undelivered};

/// The time between two lines about one receiver and reason.
const INTERVAL: Duration = Duration::from_secs(60);

/// How many receivers get their own log line for one reason: enough to see what they have in common. Each session also keeps its own
/// counts.
const NAMED: usize = 10;

/// A count of messages that a receiver will never get, with the reason. `receiver` is `None` for the total of all receivers without a line
/// of their own.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Missed {
    pub(crate) receiver: Option<Receiver>,
    pub(crate) reason: Undelivered,
    pub(crate) count: u64,
}

/// Collects counts of undelivered messages until their log lines are due.
#[derive(Debug, Default)]
pub(crate) struct UndeliveredLog {
    reasons: BTreeMap<Undelivered, OfReason>,
}

#[derive(Debug)]
struct OfReason {
    since: Instant,
    named: Vec<Named>,
    others: u64,
}

#[derive(Debug)]
struct Named {
    receiver: Receiver,
    unsaid: u64,
    has_line: bool,
}

impl UndeliveredLog {
    pub(crate) fn add(&mut self, Missed { receiver, reason, count }: Missed, now: Instant) {
        let of = self.reasons.entry(reason).or_insert(OfReason { since: now, named: Vec::new(), others: 0 });
        let known = of.named.iter().position(|named| Some(&named.receiver) == receiver.as_ref());
        match (known, receiver) {
            (Some(place), _) => of.named[place].unsaid += count,
            (None, Some(receiver)) if of.named.len() < NAMED => {
                of.named.push(Named { receiver, unsaid: count, has_line: false })
            }
            (None, _) => of.others += count,
        }
    }

    pub(crate) fn write_due(&mut self) {
        self.lines(Instant::now()).iter().for_each(write);
    }

    pub(crate) fn write_all(&mut self) {
        self.lines(Instant::now() + INTERVAL).iter().for_each(write);
    }

    /// Takes the lines that are due.
    fn lines(&mut self, now: Instant) -> Vec<Missed> {
        let mut lines = Vec::new();
        self.reasons.retain(|&reason, of| {
            let is_over = now.saturating_duration_since(of.since) >= INTERVAL;
            if is_over {
                of.since = now;
                of.named.retain(|named| named.unsaid > 0);
            }
            for named in of.named.iter_mut().filter(|named| is_over || !named.has_line) {
                named.has_line = true;
                lines.push(Missed {
                    receiver: Some(named.receiver.clone()),
                    reason,
                    count: std::mem::take(&mut named.unsaid),
                });
            }
            if is_over && of.others > 0 {
                lines.push(Missed { receiver: None, reason, count: std::mem::take(&mut of.others) });
            }
            !of.named.is_empty()
        });
        lines
    }
}

fn write(Missed { receiver, reason, count }: &Missed) {
    let (mut client_id, mut link, mut subscription, mut stream, mut queue) = (None, None, None, None, None);
    if let Some(Receiver { kind, name }) = receiver {
        let field = match kind {
            ReceiverKind::Client => &mut client_id,
            ReceiverKind::SharedGroup => &mut subscription,
            ReceiverKind::Link | ReceiverKind::DeadLetters | ReceiverKind::SideQueue => &mut link,
            ReceiverKind::Stream => &mut stream,
            ReceiverKind::WorkQueue => &mut queue,
        };
        *field = Some(name.as_str());
    }
    let whose = if receiver.is_some() { "" } else { " for further receivers" };
    let text = match (link, reason) {
        (Some(name), Undelivered::Refused) => {
            // A side queue has the dead letters of its link.
            let link = name.split('/').next().unwrap_or(name);
            format!("messages were refused by a link's target; see quartet link refused {link}")
        }
        _ => format!("messages{whose} were dropped: {}; to keep them, {}", reason.why(), reason.remedy()),
    };
    match reason.is_asked_for() {
        true => {
            tracing::info!(
                client_id,
                link,
                subscription,
                stream,
                queue,
                messages = count,
                reason = reason.name(),
                "{text}"
            )
        }
        false => {
            tracing::warn!(
                client_id,
                link,
                subscription,
                stream,
                queue,
                messages = count,
                reason = reason.name(),
                "{text}"
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn missed(client: usize, reason: Undelivered, count: u64) -> Missed {
        let client_id = client.to_string().try_into().expect("a string of MQTT");
        Missed { receiver: Some(Receiver { kind: ReceiverKind::Client, name: client_id }), reason, count }
    }

    #[test]
    fn undelivered_messages_are_logged_at_once_and_then_once_a_minute_per_receiver() {
        let (mut log, start, full) = (UndeliveredLog::default(), Instant::now(), Undelivered::QueueFull);
        log.add(missed(1, full, 2), start);
        assert_eq!(log.lines(start), [missed(1, full, 2)]);
        for more in
            [missed(1, full, 3), missed(2, full, 1), missed(1, full, 4), missed(1, Undelivered::Expired, 5)]
        {
            log.add(more, start);
        }
        assert_eq!(log.lines(start), [missed(2, full, 1), missed(1, Undelivered::Expired, 5)]);
        assert_eq!(log.lines(start + INTERVAL), [missed(1, full, 7)]);
        assert!(log.lines(start + INTERVAL * 2).is_empty() && log.reasons.is_empty());
    }

    #[test]
    fn receivers_beyond_the_named_limit_are_summed_in_one_log_line() {
        let (mut log, start, reason) = (UndeliveredLog::default(), Instant::now(), Undelivered::CleanStart);
        (0..1000).for_each(|client| log.add(missed(client, reason, 2), start));
        assert_eq!(log.lines(start).len(), NAMED);
        assert_eq!(log.lines(start + INTERVAL), [Missed { receiver: None, reason, count: 1980 }]);
    }
}
