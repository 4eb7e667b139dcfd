//! The properties of a link that tenants share. `QUARTET_SIM_SEEDS` sets the number of seeds.
//!
//! - However slow or failing some tenants are, the messages of the others arrive soon, once and in order. Each message of such
//!   a tenant reaches the target or its side queue, once and in order too.
//! - A target that is equally slow for all gets only a few side queues, and a quick one gets none, however long the backlog is.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{LinkMarks, RelaySink, Timestamp};
use quartet_link::{
    Answer, BatchHistory, BatchStep, Batches, Disposition, Record, Rejection, Watch, side_queue,
};
use serde_json::json;

use crate::progress::{NO_ANSWER, rejection};
use crate::{Dice, holds_for_all_seeds, message, plan, record_on};

const TENANTS: [&str; 6] = ["acme", "bolt", "cora", "dart", "echo", "fern"];
const WINDOW: usize = 40;
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Kind {
    #[default]
    Webhook,
    Lines,
    Postgres,
    Kafka,
}

const KINDS: [Kind; 4] = [Kind::Webhook, Kind::Lines, Kind::Postgres, Kind::Kafka];

#[derive(Debug, Default)]
struct Target {
    kind: Kind,
    /// The first so many tenants fail, with this status.
    failing: (usize, u16),
    /// A request with a record of the next so many tenants takes this long.
    slow: (usize, Duration),
    /// The time of any other request.
    usual: Duration,
    /// Whether it does one request at a time, so that each side queue makes all requests longer.
    is_serial: bool,
}

#[derive(Default)]
struct Link {
    queue: BTreeMap<u64, Record>,
    published: u16,
    marks: LinkMarks,
    sides: BTreeMap<String, Vec<u64>>,
    /// For each tenant: the positions that have left the link's queue, for the target, a side queue or the dead letters.
    left: BTreeMap<String, Vec<u64>>,
    arrived: BTreeSet<u64>,
    stored: u64,
    now: Duration,
    /// When the last message of a tenant that neither fails nor is slow has arrived.
    good_arrived_at: Duration,
    longest_request: Duration,
    most_side_queues: usize,
    may_die: bool,
}

fn tenant(record: &Record) -> String {
    record.tenant().unwrap_or_default().to_owned()
}

impl Target {
    fn refuses(&self, record: &Record) -> bool {
        TENANTS[..self.failing.0].contains(&tenant(record).as_str())
    }

    fn is_slow_for(&self, record: &Record) -> bool {
        TENANTS[self.failing.0..][..self.slow.0].contains(&tenant(record).as_str())
    }

    fn is_good(&self, record: &Record) -> bool {
        !self.refuses(record) && !self.is_slow_for(record)
    }

    fn has_transactions(&self) -> bool {
        matches!(self.kind, Kind::Postgres | Kind::Kafka)
    }

    fn time_for(&self, records: &[Record], side_queues: usize) -> Duration {
        let fails = records.iter().any(|record| self.refuses(record));
        if fails && self.failing.1 == NO_ANSWER {
            TIMEOUT
        } else if fails && self.kind == Kind::Lines {
            // A late refusal would count as a time-out, after which lines stay whole.
            self.usual
        } else if records.iter().any(|record| self.is_slow_for(record)) {
            self.slow.1
        } else if self.is_serial {
            self.usual * (1 + side_queues as u32)
        } else {
            self.usual
        }
    }
}

impl Link {
    fn with_side_queues(most_side_queues: usize) -> Self {
        Self { most_side_queues, ..Self::default() }
    }

    fn publish(&mut self, name: &str) {
        self.published += 1;
        let mut record = of_tenant(name, self.published);
        Arc::make_mut(&mut record.message).id =
            quartet_broker::MessageId::parse(&format!("000000000001-{}", record.position()));
        self.queue.insert(record.position(), record);
    }

    fn begin(&self, target: &Target, mut history: BatchHistory, batch: usize) -> Batches {
        history.has_only_batch_keys = target.kind == Kind::Lines;
        let stored = if target.has_transactions() { Some(self.stored) } else { None };
        Batches::new(stored, Arc::new(self.marks.clone()), history, batch)
    }

    /// Lets the time of a request pass, as the runner watches it. Returns whether the link has left it.
    fn watch(&mut self, target: &Target, batches: &mut Batches, count: usize, took: Duration) -> bool {
        let began = self.now;
        let mut open_for = Duration::from_millis(20);
        while open_for < took {
            self.now = began + open_for;
            batches.set_time(self.now);
            match batches.advice_for_open_request(count, open_for) {
                Watch::Leave if target.kind != Kind::Kafka => {
                    batches.abandon_request_and_isolate_tenant(count, open_for);
                    return true;
                }
                Watch::Look(after) => {
                    let records =
                        Vec::from_iter(self.queue.range(after + 1..).map(|(_, record)| record.clone()));
                    if let Some(last) = records.last() {
                        batches.note_records_behind_window(&records, last.position());
                    }
                }
                Watch::Leave | Watch::Wait => {}
            }
            open_for += open_for.min(Duration::from_secs(2));
        }
        self.now = began + took;
        false
    }

    fn check_order(&self) -> Result<(), &'static str> {
        let all = Vec::from_iter(self.left.values().flatten());
        if BTreeSet::from_iter(&all).len() < all.len() {
            return Err("a message leaves twice");
        }
        if !self.left.values().all(|positions| positions.is_sorted()) {
            return Err("a tenant's order is broken");
        }
        Ok(())
    }

    fn arrive(&mut self, target: &Target, staged: &mut Vec<Record>) {
        for record in staged.drain(..) {
            if target.is_good(&record) {
                self.good_arrived_at = self.now;
            }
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
                    self.most_side_queues,
                );
                for (position, record) in self.queue.range(handed + 1..).take(WINDOW - batches.len()) {
                    handed = *position;
                    batches.push(record.clone());
                }
            }
            batches.set_time(self.now);
            match batches.next_step() {
                BatchStep::Stage(records) => {
                    let fails = records.iter().any(|record| target.refuses(record));
                    let took = target.time_for(&records, self.sides.len());
                    self.longest_request = self.longest_request.max(took);
                    self.now += batches.pause();
                    if self.watch(target, batches, records.len(), took) {
                        // A webhook goes on with the request, and one side queue awaits it. Lines would get another key there.
                        let has_one_tenant =
                            records.iter().all(|record| record.tenant() == records[0].tenant());
                        if target.kind == Kind::Lines || (target.kind == Kind::Webhook && !has_one_tenant) {
                            return Err("a request is left that would be sent twice");
                        }
                        continue;
                    }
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
                    if !target.has_transactions() {
                        self.arrive(target, &mut staged);
                    }
                }
                BatchStep::Undo => staged.clear(),
                BatchStep::MoveAside(records) => {
                    let count = if self.may_die && dice.below(8) == 0 {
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
                    batches.note_move_committed();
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
                    self.arrive(target, &mut staged);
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

fn draw_target(dice: &mut Dice) -> Target {
    let status = [400, 500, 503, 504, 429, NO_ANSWER][dice.below(6) as usize];
    let kind = KINDS[dice.below(4) as usize];
    // Lines that may have arrived hold up all, as another test shows.
    let may_fail = kind != Kind::Lines || ![504, NO_ANSWER].contains(&status);
    let failing = if may_fail && dice.below(3) > 0 { dice.below(4) as usize } else { 0 };
    let took = Duration::from_millis([150, 700, 2000, 8000, 25_000][dice.below(5) as usize]);
    // Beside another such tenant, or a silent one, a tenant that is this slow looks like an overloaded target.
    let most_slow = if took > TIMEOUT / 2 { u64::from(failing == 0 || status != NO_ANSWER) } else { 3 };
    let slow = dice.below(most_slow + 1) as usize;
    Target {
        kind,
        failing: (failing, status),
        slow: (slow, took),
        usual: Duration::from_millis(1),
        is_serial: false,
    }
}

fn history(seed: u64) -> Result<(), String> {
    let mut dice = Dice(seed);
    let target = draw_target(&mut dice);
    let mut link = Link { may_die: true, ..Link::with_side_queues(8) };
    let batch = [1, 20][dice.below(2) as usize];
    // With messages in turn, all batches have several tenants.
    for name in TENANTS.iter().cycle().take([0, 0, 300][dice.below(3) as usize]) {
        link.publish(name);
    }
    for _ in 0..=dice.below(30) {
        let (name, longest) = (TENANTS[dice.below(6) as usize], [1, 3, 100][dice.below(3) as usize]);
        (0..=dice.below(longest)).for_each(|_| link.publish(name));
    }
    let good = BTreeSet::from_iter(
        link.queue.values().filter(|record| target.is_good(record)).map(Record::position),
    );
    // A silent target costs its time-out for each try. Anything else costs seconds, where the patience is 15 minutes.
    let for_failing = Duration::from_secs(if target.failing.1 == NO_ANSWER { 240 } else { 25 });
    // A webhook's single message is left while it is open. Otherwise the link may have to see a few answers.
    let is_left = target.kind == Kind::Webhook && batch == 1 && target.slow.0 == 1 && target.failing.0 == 0;
    // Each halving of a failing batch may take as long.
    let answers = if target.failing.0 > 0 { 8 } else { 3 };
    let for_slow = Duration::from_secs(6) + if is_left { Duration::ZERO } else { target.slow.1 * answers };
    let mut bound =
        Duration::from_secs(2) + for_failing * target.failing.0 as u32 + for_slow * target.slow.0 as u32;
    let mut history = BatchHistory::new(Duration::from_mins(15), Default::default());
    let fail = |why: &str, now: Duration| {
        Err(format!("seed {seed}: {why} after {now:?}: batch {batch}, {target:?}"))
    };
    while !good.is_subset(&link.arrived) {
        let mut batches = link.begin(&target, history, batch);
        let has_died = match link.attempt(&target, &mut batches, &mut dice) {
            Ok(has_died) => has_died,
            Err(why) => return fail(why, link.now),
        };
        let waited = if good.is_subset(&link.arrived) { link.good_arrived_at } else { link.now };
        if waited > bound {
            return fail("the others wait too long", waited);
        }
        link.now += if has_died { Duration::ZERO } else { batches.wait() + Duration::from_millis(500) };
        history = batches.into_history();
        if has_died {
            // The next node has to find out anew who is slow.
            bound += for_slow * target.slow.0 as u32;
            history = BatchHistory::new(Duration::from_mins(15), history.mark());
        }
    }
    link.check_order().or_else(|why| fail(why, link.now))
}

#[test]
fn failing_and_slow_tenants_hold_up_the_others_only_briefly() {
    holds_for_all_seeds(history);
}

/// A long backlog of many tenants, at a target that treats all alike.
fn history_without_culprit(seed: u64) -> Result<(), String> {
    let mut dice = Dice(seed);
    let usual = Duration::from_millis([1, 15, 100, 2000, 7000, 14_000][dice.below(6) as usize]);
    let kind = KINDS[dice.below(4) as usize];
    let target = Target { kind, usual, is_serial: dice.below(2) == 0, ..Target::default() };
    let batch = [1, 20][dice.below(2) as usize];
    let tenants = [1, 2, 200][dice.below(3) as usize];
    let longest_run = [1, 100][dice.below(2) as usize];
    let mut link = Link::with_side_queues(64);
    while link.queue.len() < 300 {
        let name = format!("t{}", dice.below(tenants));
        (0..=dice.below(longest_run)).for_each(|_| link.publish(&name));
    }
    let mut batches =
        link.begin(&target, BatchHistory::new(Duration::from_mins(15), Default::default()), batch);
    let most = if tenants == 1 || usual < Duration::from_millis(20) { 0 } else { 8 };
    let outcome = link.attempt(&target, &mut batches, &mut dice).and_then(|_| {
        if !link.queue.is_empty() {
            Err("messages are left")
        } else if link.sides.len() > most {
            Err("the link scatters")
        } else if link.longest_request >= TIMEOUT {
            Err("the side queues overload the target")
        } else {
            link.check_order()
        }
    });
    outcome.map_err(|why| format!("seed {seed}: {why}: batch {batch}, {tenants} tenants, {target:?}"))
}

#[test]
fn target_that_treats_all_tenants_alike_gets_few_side_queues() {
    holds_for_all_seeds(history_without_culprit);
}

#[test]
fn wrong_guesses_of_an_earlier_backlog_do_not_protect_a_much_slower_tenant() {
    let target =
        Target { slow: (1, Duration::from_secs(5)), usual: Duration::from_millis(200), ..Target::default() };
    let mut link = Link::with_side_queues(64);
    (0..600).for_each(|nth| link.publish(&format!("t{}", nth / 30)));
    let mut batches = link.begin(&target, BatchHistory::default(), 1);
    assert_eq!(link.attempt(&target, &mut batches, &mut Dice(0)), Ok(false));
    assert_eq!(std::mem::take(&mut link.sides).len(), 8);

    (0..30).for_each(|_| link.publish("acme"));
    link.publish("bolt");
    let mut batches = link.begin(&target, batches.into_history(), 1);
    assert_eq!(link.attempt(&target, &mut batches, &mut Dice(0)), Ok(false));
    assert_eq!(link.sides.get("acme").map(Vec::len), Some(30));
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

#[test]
fn only_the_slow_tenant_moves() {
    let mut batches = shared(BatchHistory::default(), 1, 2);
    assert!(matches!(batches.next_step(), BatchStep::Stage(_)));
    let took = Duration::from_secs(10);
    batches.set_time(took);
    assert_eq!(batches.advice_for_open_request(1, took), Watch::Leave);
    batches.abandon_request_and_isolate_tenant(1, took);
    assert!(batches.is_moved_for_slowness(&of_tenant("acme", 1)));
    assert!(!batches.is_moved_for_slowness(&of_tenant("bolt", 2)));
}

#[test]
fn busy_tenant_returns_only_if_its_side_queue_keeps_up() {
    for (growth, returns) in [(0, true), (1, false)] {
        let mut batches = shared(BatchHistory::default(), 20, 0);
        let mut has_returned = false;
        for position in 1..=500 {
            // It sends 100 messages a second, and its side queue is never empty.
            let sides = vec![("acme".to_owned(), 5 + growth * u64::from(position))];
            batches.set_time(Duration::from_millis(10 * u64::from(position)));
            batches.set_side_queues(sides.clone(), 64);
            batches.push(of_tenant("acme", position));
            assert!(matches!(batches.next_step(), BatchStep::MoveAside(_)));
            if batches.take_returning(&sides) == ["acme"] {
                batches.returned("acme");
                has_returned = matches!(batches.next_step(), BatchStep::Stage(records) if records[0].position() == u64::from(position));
                break;
            }
            batches.note_move_committed();
            assert!(matches!(batches.next_step(), BatchStep::Commit { .. }));
            batches.committed();
        }
        assert_eq!(has_returned, returns);
    }
}
