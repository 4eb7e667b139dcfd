//! The property of a link that tenants share: however one tenant's messages fail, those of the others arrive soon, once and in order.
//! Each message of a failing tenant reaches its side queue, in order too. `QUARTET_SIM_SEEDS` sets the number of seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{LinkMarks, RelaySink, Timestamp};
use quartet_link::{Answer, BatchHistory, BatchStep, Batches, Disposition, Record, Rejection, side_queue};
use serde_json::json;

use crate::progress::{NO_ANSWER, rejection};
use crate::{Dice, holds_for_all_seeds, message, plan, record_on};

const TENANTS: [&str; 6] = ["acme", "bolt", "cora", "dart", "echo", "fern"];
const WINDOW: usize = 40;

#[derive(Debug)]
struct Target {
    has_transactions: bool,
    /// The first so many tenants fail, with this status.
    failing: (usize, u16),
}

#[derive(Default)]
struct Link {
    queue: BTreeMap<u64, Record>,
    marks: LinkMarks,
    sides: BTreeMap<String, Vec<u64>>,
    /// For each tenant: the positions that have left the link's queue, for the target, a side queue or the dead letters.
    left: BTreeMap<String, Vec<u64>>,
    arrived: BTreeSet<u64>,
    stored: u64,
    now: Duration,
}

fn tenant(record: &Record) -> String {
    record.tenant().unwrap_or_default().to_owned()
}

impl Target {
    fn refuses(&self, record: &Record) -> bool {
        TENANTS[..self.failing.0].contains(&tenant(record).as_str())
    }
}

impl Link {
    fn arrive(&mut self, staged: &mut Vec<Record>) {
        for record in staged.drain(..) {
            self.arrived.insert(record.position());
            self.left.entry(tenant(&record)).or_default().push(record.position());
        }
    }

    /// Runs until the attempt ends. Returns whether the node has died in a move.
    fn attempt(
        &mut self,
        target: &Target,
        batches: &mut Batches,
        dice: &mut Dice,
    ) -> Result<bool, &'static str> {
        let (mut staged, mut handed, mut is_hungry) = (Vec::new(), 0, true);
        for _ in 0..100_000 {
            batches.take_acks().iter().for_each(|ack| _ = self.queue.remove(&ack.packet_id.get().into()));
            if std::mem::take(&mut is_hungry) {
                batches.set_side_queues(
                    self.sides.iter().map(|(name, side)| (name.clone(), side.len() as u64)).collect(),
                    8,
                );
                for (position, record) in self.queue.range(handed + 1..).take(WINDOW - batches.len()) {
                    handed = *position;
                    batches.push(record.clone());
                }
            }
            match batches.next_step() {
                BatchStep::Stage(records) => {
                    let fails = records.iter().any(|record| target.refuses(record));
                    let took = Duration::from_millis(if fails && target.failing.1 == NO_ANSWER {
                        30_000
                    } else {
                        1
                    });
                    self.now += batches.pause() + took;
                    batches.set_time(self.now);
                    if fails {
                        // Only a webhook asks for a wait, and it has a URL for each tenant.
                        let rejection = Rejection {
                            place: (target.failing.1 == 429).then_some(1),
                            ..rejection(target.failing.1)
                        };
                        batches.staged(Answer::Whole(records.len(), rejection), took);
                    } else {
                        batches.staged(Answer::Each(vec![Disposition::Written; records.len()]), took);
                        staged.extend(records);
                    }
                    if !target.has_transactions {
                        self.arrive(&mut staged);
                    }
                }
                BatchStep::Undo => staged.clear(),
                BatchStep::MoveAside(records) => {
                    let count = if dice.below(8) == 0 {
                        dice.below(records.len() as u64 + 1) as usize
                    } else {
                        usize::MAX
                    };
                    for record in records.iter().take(count) {
                        self.marks.dead_letters.insert(record.position());
                        self.sides.entry(tenant(record)).or_default().push(record.position());
                        self.left.entry(tenant(record)).or_default().push(record.position());
                    }
                    if count < usize::MAX {
                        return Ok(true);
                    }
                    batches.moved();
                }
                BatchStep::DeadLetter(records)
                    if records.iter().all(|(record, _)| target.refuses(record)) =>
                {
                    for (record, _) in records {
                        self.marks.dead_letters.insert(record.position());
                        self.left
                            .entry(format!("dead {}", record.position()))
                            .or_default()
                            .push(record.position());
                    }
                    batches.dead_letter();
                }
                BatchStep::DeadLetter(_) => return Err("a good message is set aside"),
                BatchStep::Commit { until, .. } => {
                    self.arrive(&mut staged);
                    (self.stored, is_hungry) = (until, true);
                    batches.committed();
                }
                BatchStep::Postpone(pause, _) => self.now += pause,
                BatchStep::Wait | BatchStep::Doubt
                    if self.queue.range(handed + 1..).next().is_some() && batches.len() < WINDOW =>
                {
                    is_hungry = true
                }
                BatchStep::Doubt => match Vec::from_iter(
                    self.queue.range(batches.wanted_after() + 1..).take(25).map(|(_, record)| record.clone()),
                ) {
                    records if records.is_empty() => batches.no_later_message(),
                    records => batches.look_ahead(records),
                },
                BatchStep::Wait | BatchStep::Fail(_) => return Ok(false),
            }
        }
        Err("the link goes in circles")
    }
}

fn history(seed: u64) -> Result<(), String> {
    let mut dice = Dice(seed);
    let status = [400, 500, 503, 504, 429, NO_ANSWER][dice.below(6) as usize];
    let target =
        Target { has_transactions: dice.below(2) == 0, failing: (1 + dice.below(3) as usize, status) };
    let (mut link, batch) = (Link::default(), [1, 20][dice.below(2) as usize]);
    for _ in 0..=dice.below(30) {
        let (name, longest) = (TENANTS[dice.below(6) as usize], [1, 3, 100][dice.below(3) as usize]);
        for _ in 0..=dice.below(longest) {
            let mut record = record_on(&format!("{name}/a"), link.queue.len() as u16 + 1, "x");
            record.tenant_since = Some(Timestamp(0));
            Arc::make_mut(&mut record.message).id =
                quartet_broker::MessageId::parse(&format!("000000000001-{}", record.position()));
            link.queue.insert(record.position(), record);
        }
    }
    let good = BTreeSet::from_iter(
        link.queue.values().filter(|record| !target.refuses(record)).map(Record::position),
    );
    // A silent target costs its time-out for each try. Anything else costs seconds, where the patience is 15 minutes.
    let bound = Duration::from_secs(if status == NO_ANSWER { 240 } else { 25 }) * target.failing.0 as u32;
    let mut history = BatchHistory::new(Duration::from_mins(15), Default::default());
    let fail = |why: &str, now: Duration| {
        Err(format!("seed {seed}: {why} after {now:?}: batch {batch}, {target:?}"))
    };
    while !good.is_subset(&link.arrived) {
        let mut batches = Batches::new(
            target.has_transactions.then_some(link.stored),
            Arc::new(link.marks.clone()),
            history,
            batch,
        );
        let has_died = match link.attempt(&target, &mut batches, &mut dice) {
            Ok(has_died) => has_died,
            Err(why) => return fail(why, link.now),
        };
        if link.now > bound {
            return fail("the others wait too long", link.now);
        }
        link.now += if has_died { Duration::ZERO } else { batches.wait() + Duration::from_millis(500) };
        history = batches.into_history();
        if has_died {
            history = BatchHistory::new(Duration::from_mins(15), history.mark());
        }
    }
    let all = Vec::from_iter(link.left.values().flatten());
    if BTreeSet::from_iter(&all).len() < all.len() {
        return fail("a message leaves twice", link.now);
    }
    match link.left.values().all(|positions| positions.is_sorted()) {
        true => Ok(()),
        false => fail("a tenant's order is broken", link.now),
    }
}

#[test]
fn failing_tenants_hold_up_the_others_only_briefly() {
    holds_for_all_seeds(history);
}

#[test]
fn moved_record_keeps_its_position_its_properties_and_the_end_of_its_life() {
    let properties = json!({ "message_expiry": 60, "user": [["quartet.origin", "7 "], ["unit", "kWh"]] });
    let original = Record::outside(
        41,
        Timestamp(1000),
        message(json!({ "topic": "acme/a", "payload": "x", "properties": properties })),
    );
    let mut step = side_queue::move_aside(&original, Timestamp(21_000), Duration::from_secs(5));
    assert_eq!(
        (step.sink, step.messages[0].message_expiry),
        (RelaySink::SideQueue(Timestamp(1000)), Some(40))
    );
    let mut moved = Record::outside(1, Timestamp(1000), step.messages.remove(0));
    side_queue::restore(&mut moved);
    assert_eq!((moved.position(), moved.link_position(), &moved.message), (1, 41, &original.message));
    assert_eq!(moved.moved_from.map(|origin| origin.rests_until), Some(Timestamp(26_000)));
}

#[test]
fn only_new_links_that_several_tenants_can_share_have_side_queues_by_default() {
    for (to, more, version, most) in [
        ("http://h", json!({ "filters": ["+/a"] }), 7, 64),
        ("http://h", json!({ "filters": ["+/a"] }), 6, 0),
        ("http://h", json!({ "filters": ["+/a"], "order": "tenant" }), 6, 64),
        ("http://h", json!({ "filters": ["+/a"], "order": "link" }), 7, 0),
        ("http://h", json!({ "filters": ["acme/#"] }), 7, 0),
        ("http://h", json!({ "filters": ["+/a"], "format": "lines" }), 7, 0),
        ("kafka://h", json!({ "filters": ["#"] }), 7, 8),
        ("postgresql://app@h/d", json!({ "filters": ["#"] }), 7, 0),
        ("postgresql://app@h/d", json!({ "filters": ["#"], "order": "tenant" }), 7, 8),
    ] {
        let mut link = plan(to, more.clone()).expect("a plan");
        link.added_as("test", Default::default(), version);
        assert_eq!(link.most_side_queues(), most, "{to} {more} at {version}");
    }
    assert!(plan("http://h", json!({ "order": "topic" })).is_err());
}

/// Stages until the attempt ends. Returns the positions that have become dead letters.
fn refuse_all(batches: &mut Batches, rejection: &Rejection) -> Vec<u64> {
    loop {
        match batches.next_step() {
            BatchStep::Stage(records) => {
                batches.staged(Answer::Whole(records.len(), rejection.clone()), Duration::ZERO)
            }
            BatchStep::DeadLetter(records) => {
                return records.iter().map(|(record, _)| record.position()).collect();
            }
            BatchStep::Doubt => batches.no_later_message(),
            _ => return Vec::new(),
        }
    }
}

#[test]
fn success_of_another_tenant_blames_a_message_in_a_side_queue_but_not_an_outage_or_its_own_url() {
    for (status, place, has_seen_success, is_set_aside) in [
        (400, Some(1), true, true),
        (500, None, true, true),
        (500, None, false, false),
        (500, Some(1), true, false),
        (503, None, true, false),
    ] {
        let (mut history, mut letters) = (BatchHistory::new(Duration::ZERO, Default::default()), Vec::new());
        for _ in 0..12 {
            history.has_seen_success = has_seen_success;
            let mut batches = Batches::new(None, Default::default(), history, 1);
            batches.push(record_on("acme/a", 1, "x"));
            letters.extend(refuse_all(&mut batches, &Rejection { place, ..rejection(status) }));
            history = batches.into_history();
        }
        assert_eq!(letters.contains(&1), is_set_aside, "{status} at {place:?}");
    }
}

/// A link with side queues, and with `count` records of acme and bolt in turn.
fn shared(history: BatchHistory, batch: usize, count: u16) -> Batches {
    let mut batches = Batches::new(None, Default::default(), history, batch);
    batches.set_side_queues(Vec::new(), 64);
    (1..=count)
        .for_each(|position| batches.push(of_tenant(TENANTS[usize::from(1 - position % 2)], position)));
    batches
}

fn of_tenant(name: &str, position: u16) -> Record {
    Record { tenant_since: Some(Timestamp(0)), ..record_on(&format!("{name}/a"), position, "x") }
}

#[test]
fn lines_that_may_have_arrived_are_neither_divided_nor_moved_within_the_patience() {
    for (status, stays_whole) in [(504, true), (NO_ANSWER, true), (502, true), (503, false)] {
        let mut history = BatchHistory::new(Duration::from_mins(15), Default::default());
        history.has_only_batch_keys = true;
        let (mut batches, mut now) = (shared(history, 20, 20), Duration::ZERO);
        while now < Duration::from_mins(14) {
            match batches.next_step() {
                BatchStep::Stage(records) if records.len() == 20 => {
                    let took = Duration::from_secs(if status == NO_ANSWER { 30 } else { 0 });
                    now += took;
                    batches.set_time(now);
                    batches.staged(Answer::Whole(20, rejection(status)), took);
                }
                BatchStep::Postpone(pause, _) => now += pause,
                _ => break,
            }
        }
        assert_eq!(now >= Duration::from_mins(14), stays_whole, "{status}");
    }
}
