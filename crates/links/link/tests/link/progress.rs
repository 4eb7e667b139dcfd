//! The two properties of a link's retries, for any mix of bad messages, outages, slow targets and tenants, failovers and retries:
//!
//! - No good message is set aside.
//! - While the target works, the next good message arrives within a number of tries that is linear in the bad ones before it.
//!
//! A message that moves to a side queue counts as arrived. `QUARTET_SIM_SEEDS` sets the number of seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{LinkMarks, MessageId, Timestamp};
use quartet_link::{Answer, BatchHistory, BatchStep, Batches, Disposition, Hint, Record, Rejection};

use crate::{Dice, holds_for_all_seeds, record_on};

/// The bound of docs/links-reference.md: this many tries for each bad message, and `BASE_TRIES` more. Waits for "later" are not counted.
const TRIES_FOR_EACH: usize = 40;
const BASE_TRIES: usize = 40;

/// Much smaller than a real window, so that bad messages fill it several times.
const WINDOW: usize = 40;

const STATUSES: [u16; 7] = [400, 413, 500, 503, 504, 429, NO_ANSWER];
pub(crate) const NO_ANSWER: u16 = 1;

pub(crate) fn rejection(status: u16) -> Rejection {
    let plain = match status {
        NO_ANSWER => return Rejection::new(Hint::Busy(Duration::ZERO), "no answer"),
        413 => Rejection::new(Hint::Message, "too large"),
        429 => Rejection { hint: Hint::Busy(Duration::from_secs(5)), ..Rejection::later("in 5 s") },
        500 => Rejection::new(Hint::Target, "broken"),
        502..=504 => Rejection { is_timeout: status == 504, ..Rejection::later("busy") },
        _ => Rejection::new(Hint::Open, "no"),
    };
    Rejection { code: Some(status), ..plain }
}

#[derive(Debug)]
struct Target {
    has_transactions: bool,
    /// Whether it names the bad rows of a batch, as PostgreSQL does.
    tells_each: bool,
    status_of_bad: u16,
    /// Larger batches fail with this status.
    capacity: (usize, u16),
    /// The requests that fail, and their status.
    outage: (std::ops::Range<usize>, u16),
}

#[derive(Default)]
struct Link {
    queue: BTreeMap<u64, Record>,
    last: u16,
    /// The good messages that the target does not have yet.
    good: BTreeSet<u64>,
    stored: u64,
    set_aside: usize,
    requests: usize,
    timeouts: usize,
    /// The tries that are left until the next good message must arrive.
    allowed: usize,
    now: Duration,
    /// If set, three tenants share the link, and a request with a good message of the first takes this long.
    slow_tenant: Option<Duration>,
    sides: BTreeMap<String, u64>,
    marks: LinkMarks,
}

fn is_bad(record: &Record) -> bool {
    record.message.payload == "bad"
}

impl Link {
    fn publish(&mut self, payload: &str) {
        self.last += 1;
        let first =
            if self.slow_tenant.is_some() { ["slow", "b", "c"][usize::from(self.last / 5 % 3)] } else { "a" };
        let mut record = record_on(&format!("{first}/{payload}{}", self.last % 7), self.last, payload);
        record.tenant_since = self.slow_tenant.and(Some(Timestamp(0)));
        Arc::make_mut(&mut record.message).id = MessageId::parse(&format!("000000000001-{}", self.last));
        self.good.extend((!is_bad(&record)).then_some(record.position()));
        self.queue.insert(record.position(), record);
    }

    /// After an outage all messages may be suspects, which take turns. So the later bad ones count too.
    fn allow_tries(&mut self, after_outage: bool) {
        let end = self.good.first().copied().filter(|_| !after_outage).unwrap_or(u64::MAX);
        self.allowed = BASE_TRIES
            + TRIES_FOR_EACH * self.queue.range(..end).filter(|(_, record)| is_bad(record)).count();
    }

    fn stage(&mut self, target: &Target, records: &[Record]) -> (Answer, Duration) {
        self.requests += 1;
        let status = if target.outage.0.contains(&self.requests) {
            self.allow_tries(true);
            target.outage.1
        } else if records.len() > target.capacity.0 {
            self.timeouts += 1;
            target.capacity.1
        } else if records.iter().any(is_bad) && !(target.tells_each && target.status_of_bad < 429) {
            target.status_of_bad
        } else {
            let judge = |record| {
                if is_bad(record) {
                    Disposition::Rejected(rejection(target.status_of_bad))
                } else {
                    Disposition::Written
                }
            };
            let is_slow = records.iter().any(|record| record.tenant() == Some("slow") && !is_bad(record));
            let took = match self.slow_tenant {
                Some(took) if is_slow => took,
                _ => Duration::from_millis(1),
            };
            return (Answer::Each(records.iter().map(judge).collect()), took);
        };
        (
            Answer::Whole(records.len(), rejection(status)),
            Duration::from_secs(if status == NO_ANSWER { 30 } else { 0 }),
        )
    }

    fn arrive(&mut self, staged: &mut Vec<u64>, in_order: bool) -> Result<(), &'static str> {
        for position in staged.drain(..) {
            if in_order && self.good.first() != Some(&position) {
                return Err("a message comes twice or out of order");
            }
            self.good.remove(&position);
            self.allow_tries(false);
        }
        Ok(())
    }

    fn attempt(&mut self, target: &Target, batches: &mut Batches) -> Result<(), &'static str> {
        let (mut staged, mut handed, mut is_waiting) = (Vec::new(), 0, false);
        while !self.good.is_empty() {
            batches.take_acks().iter().for_each(|ack| _ = self.queue.remove(&ack.packet_id.get().into()));
            if self.slow_tenant.is_some() {
                batches.set_side_queues(self.sides.clone().into_iter().collect(), 8);
            }
            for (position, record) in self.queue.range(handed + 1..).take(WINDOW - batches.len()) {
                handed = *position;
                batches.push(record.clone());
            }
            match batches.next_step() {
                BatchStep::Stage(records) => {
                    self.allowed = self.allowed.checked_sub(1).ok_or("a good message waits too long")?;
                    // Only a time-out shows that a smaller batch may pass. After any other answer the target gets its patience first.
                    is_waiting =
                        records.len() <= target.capacity.0 || ![504, NO_ANSWER].contains(&target.capacity.1);
                    let (answer, took) = self.stage(target, &records);
                    if matches!(answer, Answer::Each(_)) {
                        staged.extend(records.iter().filter(|record| !is_bad(record)).map(Record::position));
                    }
                    self.now += batches.pause() + took;
                    batches.set_time(self.now);
                    batches.staged(answer, took);
                    if !target.has_transactions {
                        self.arrive(&mut staged, false)?;
                    }
                }
                BatchStep::Undo => staged.clear(),
                BatchStep::MoveAside(records) => {
                    for record in records {
                        let tenant = record.tenant().ok_or("a message moves although it has no tenant")?;
                        let is_earlier = |(position, other): (&u64, &Record)| {
                            other.tenant() == Some(tenant) && self.good.contains(position)
                        };
                        if self.queue.range(..record.position()).any(is_earlier) {
                            return Err("a message moves past an earlier one of its tenant");
                        }
                        *self.sides.entry(tenant.to_owned()).or_default() += 1;
                        self.marks.dead_letters.insert(record.position());
                        self.good.remove(&record.position());
                    }
                    self.allow_tries(true);
                    batches.note_move_committed();
                }
                BatchStep::DeadLetter(records) => {
                    records
                        .iter()
                        .all(|(record, _)| is_bad(record))
                        .then_some(())
                        .ok_or("a good message is set aside")?;
                    self.set_aside += records.len();
                    batches.dead_letter();
                }
                BatchStep::Commit { until, .. } => {
                    self.arrive(&mut staged, true)?;
                    self.stored = until;
                    batches.committed();
                }
                BatchStep::Postpone(pause, _) => {
                    self.now += pause;
                    self.allowed += usize::from(is_waiting);
                }
                BatchStep::Doubt => {
                    match Vec::from_iter(
                        self.queue
                            .range(batches.wanted_after() + 1..)
                            .take(25)
                            .map(|(_, record)| record.clone()),
                    ) {
                        records if records.is_empty() => batches.no_later_message(),
                        records => batches.look_ahead(records),
                    }
                }
                BatchStep::Wait
                    if self.queue.range(handed + 1..).next().is_some() && batches.len() < WINDOW => {}
                BatchStep::Wait => return Err("the link waits although it has messages"),
                BatchStep::Fail(_) => break,
            }
        }
        Ok(())
    }
}

fn history(seed: u64) -> Result<(), String> {
    let mut dice = Dice(seed);
    let mut below = |end: usize| dice.below(end as u64) as usize;
    let (kind, start) = (below(3), below(300));
    let target = Target {
        has_transactions: kind > 0,
        tells_each: kind > 1,
        status_of_bad: STATUSES[below(7)],
        capacity: (1 + below(40), [504, NO_ANSWER, 413, 500, 503][below(5)]),
        outage: (start..start + below(2) * below(800), [400, 500, 503, 504, 429, NO_ANSWER][below(6)]),
    };
    let (patience, batch, mut link) =
        (Duration::from_mins(15 * below(2) as u64), [1, 20][below(2)], Link::default());
    if below(3) == 0 {
        link.slow_tenant = Some(Duration::from_millis([300, 3000, 20_000][below(3)]));
    }
    for _ in 0..=below(4) {
        let longest = [1, 4, 4 * WINDOW][below(3)];
        (0..below(longest)).for_each(|_| link.publish("bad"));
        let longest = [1, 60][below(2)];
        (0..=below(longest)).for_each(|_| link.publish("good"));
    }
    link.allow_tries(false);
    let (mut history, mut retries) = (BatchHistory::new(patience, Default::default()), 2);
    while !link.good.is_empty() {
        // Failovers allow further tries, and so could hide a link that stands still.
        if link.requests > 50_000 {
            return Err(format!(
                "seed {seed}: the link goes in circles: batch {batch}, {patience:?}, {target:?}"
            ));
        }
        let mut batches = Batches::new(
            target.has_transactions.then_some(link.stored),
            Arc::new(link.marks.clone()),
            history,
            batch,
        );
        link.attempt(&target, &mut batches)
            .map_err(|why| format!("seed {seed}: {why}: batch {batch}, {patience:?}, {target:?}"))?;
        (link.now, history) = (link.now + batches.wait() + Duration::from_secs(1), batches.into_history());
        match below(12) {
            0 => {
                history = BatchHistory::new(patience, history.mark());
                link.allowed += BASE_TRIES;
            }
            1 if retries > 0 => {
                (0..std::mem::take(&mut link.set_aside)).for_each(|_| link.publish("bad"));
                link.publish("good");
                link.allow_tries(true);
                retries -= 1;
            }
            _ => {}
        }
    }
    Ok(())
}

#[test]
fn good_message_gets_through_and_is_never_set_aside() {
    holds_for_all_seeds(history);
}

#[test]
fn size_that_has_passed_is_remembered() {
    let target = Target {
        has_transactions: false,
        tells_each: false,
        status_of_bad: 400,
        capacity: (14, 504),
        outage: (0..0, 500),
    };
    let mut link = Link { allowed: BASE_TRIES, ..Link::default() };
    (0..5000).for_each(|_| link.publish("good"));
    let history = BatchHistory::new(Duration::from_mins(15), Default::default());
    assert_eq!(link.attempt(&target, &mut Batches::new(None, Default::default(), history, 20)), Ok(()));
    assert!(
        link.good.is_empty() && link.timeouts <= 16 && link.requests < 600,
        "{} of {}",
        link.timeouts,
        link.requests
    );
}

#[test]
fn gateway_that_refuses_large_batches_costs_the_patience_only_once() {
    for status in [413, 500, 503, 429] {
        let target = Target {
            has_transactions: false,
            tells_each: false,
            status_of_bad: 400,
            capacity: (6, status),
            outage: (0..0, 500),
        };
        let mut link = Link { allowed: 400, ..Link::default() };
        (0..3000).for_each(|_| link.publish("good"));
        let mut history = BatchHistory::new(Duration::from_mins(15), Default::default());
        while !link.good.is_empty() {
            let mut batches = Batches::new(None, Default::default(), history, 20);
            assert_eq!(link.attempt(&target, &mut batches), Ok(()));
            history = batches.into_history();
        }
        assert!(
            link.now < Duration::from_mins(20) && link.requests < 900,
            "{status}: {:?}, {}",
            link.now,
            link.requests
        );
    }
}

/// Sends 3,000 lines to a server that stores each request with a new key, but answers in time only if it has at most 6 lines, or if the
/// first request is older than `finishes_after`. Returns the lines that the server has stored, and the time.
fn send_lines(status: u16, finishes_after: Duration) -> (Vec<u64>, Duration) {
    let mut history = BatchHistory::new(Duration::from_mins(15), Default::default());
    history.has_only_batch_keys = true;
    let mut batches = Batches::new(None, Default::default(), history, 20);
    (1..=3000).for_each(|position| batches.push(record_on("a/b", position, "good")));
    let (mut now, mut keys, mut stored) = (Duration::ZERO, BTreeSet::new(), Vec::new());
    loop {
        match batches.next_step() {
            BatchStep::Stage(records) => {
                let lines = Vec::from_iter(records.iter().map(Record::position));
                let (answer, took) = match lines.len() <= 6 || now > finishes_after {
                    true => (Answer::Each(vec![Disposition::Written; lines.len()]), 16),
                    false => (Answer::Whole(lines.len(), rejection(status)), 30),
                };
                if keys.insert(lines.clone()) {
                    stored.extend(lines);
                }
                now += batches.pause() + Duration::from_secs(took);
                batches.set_time(now);
                batches.staged(answer, Duration::from_secs(took));
            }
            BatchStep::Postpone(pause, _) => now += pause,
            BatchStep::Commit { .. } => _ = batches.committed(),
            BatchStep::Wait => return (stored, now),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn lines_that_a_server_finishes_within_the_patience_are_stored_once() {
    for (status, minutes) in [(504, 1), (504, 14), (NO_ANSWER, 2), (NO_ANSWER, 14)] {
        let (stored, _) = send_lines(status, Duration::from_mins(minutes));
        assert!(stored.into_iter().eq(1..=3000), "{status} for {minutes} minutes");
    }
}

#[test]
fn lines_that_always_time_out_are_divided_when_the_patience_is_over() {
    let (stored, _) = send_lines(504, Duration::MAX);
    assert_eq!(stored[20..23], [1, 2, 3]);
    assert_eq!(BTreeSet::from_iter(stored).len(), 3000);
}

#[test]
fn lines_that_may_have_arrived_are_never_regrouped_without_a_patience_of_their_own() {
    let mut history = BatchHistory::new(Duration::from_mins(15), Default::default());
    history.has_only_batch_keys = true;
    history.never_regroups = true;
    history.repeat_until(7);
    let mut batches = Batches::new(None, Default::default(), history, 20);
    (1..=30).for_each(|position| batches.push(record_on("a/b", position, "good")));
    for minute in 0..120 {
        let BatchStep::Stage(records) = batches.next_step() else { panic!("no try in minute {minute}") };
        assert!(records.iter().map(Record::position).eq(1..=7), "minute {minute}");
        batches.set_time(Duration::from_mins(minute));
        batches.staged(Answer::Whole(7, rejection(504)), Duration::from_secs(30));
        assert!(matches!(batches.next_step(), BatchStep::Postpone(..)), "minute {minute}");
    }
}

#[test]
fn lines_keep_their_batch_after_a_time_out_if_they_are_alone_or_other_errors_follow() {
    for (count, later_status) in [(1, NO_ANSWER), (20, 500), (20, 400)] {
        let mut history = BatchHistory::new(Duration::from_mins(15), Default::default());
        history.has_only_batch_keys = true;
        let mut batches = Batches::new(None, Default::default(), history, 20);
        (1..=count).for_each(|position| batches.push(record_on("a/b", position, "good")));
        for nth in 0..20 {
            let BatchStep::Stage(records) = batches.next_step() else { panic!("no try {nth}") };
            assert_eq!((records[0].position(), records.len()), (1, count.into()));
            let status = if nth == 0 { NO_ANSWER } else { later_status };
            batches.set_time(Duration::from_secs(40 * nth));
            batches.staged(Answer::Whole(records.len(), rejection(status)), Duration::from_secs(30));
            assert!(matches!(batches.next_step(), BatchStep::Postpone(..)), "{count} lines, try {nth}");
            batches.push(record_on("a/b", count + 1 + nth as u16, "good"));
        }
    }
}
