//! The fuzz target that runs hostile publishers and subscribers, which violate MQTT, beside a *healthy* publisher and subscriber, which
//! follow it.
//!
//! Brokers have failed under a hostile publisher and a hostile subscriber together, where each alone did no harm.
//!
//! ```text
//!   hostile connections ── any packets, mutated, cut anywhere ──┐
//!                                                               ├─► connections ─► numbered streams ─► replica
//!   healthy pair ── QoS 2 through cuts and hops ────────────────┘       ▲                                │
//!                                                                       └──────────── effects ◄──────────┘
//! ```
//! The input bytes decide who sends what, how many commands are committed, when time passes, and when a node's boot (one run of its
//! process) ends.
//!
//! The target checks that:
//!
//! - nothing panics, and the core's invariants hold;
//! - the healthy subscriber gets each message of the healthy publisher once and in order. Under the rule `keep`, a hostile session
//!   may hold that up until it has expired;
//! - only the end of its node's boot closes a healthy client;
//! - when all clients are gone and their sessions have expired, only retained messages are left.

mod healthy;
mod hostile;
mod world;

use std::time::Duration;

use quartet_broker::{ConnectionId, WhenQueueFull};

use crate::choices::Choices;
use healthy::Healthy;
use world::{LONGEST_SESSION, TwoNodes};

pub(crate) use hostile::packets_of;

/// Inputs are truncated to this many bytes, which is about a thousand steps.
const LONGEST: usize = 4096;

/// The maximum number of hostile connections that are open at once.
const CONNECTIONS: usize = 4;

/// Steps between two checks of the core's invariants, which walk the whole state.
const CHECK_EVERY: usize = 16;

/// The maximum number of messages that the healthy publisher has sent and the healthy subscriber has not received. This keeps the
/// subscriber's queue within its limit.
const AHEAD: u32 = 16;

/// Runs the steps that `bytes` choose, and checks the properties listed in the module header.
///
/// # Panics
/// If the run violates one of the properties.
pub fn judge(bytes: &[u8]) {
    let mut choices = Choices::new(&bytes[..bytes.len().min(LONGEST)]);
    let mut run = TwoClients::new(choices.byte());
    let mut step = 0_usize;
    while !choices.is_empty() {
        run.step(&mut choices);
        step += 1;
        if step.is_multiple_of(CHECK_EVERY) {
            run.world.check();
        }
    }
    run.end();
}

struct TwoClients {
    world: TwoNodes,
    hostile: [Option<ConnectionId>; CONNECTIONS],
    publisher: Healthy,
    subscriber: Healthy,
    published: u32,
    /// Whether full queues make publishers wait. Otherwise they drop.
    keeps: bool,
}

impl TwoClients {
    fn new(options: u8) -> Self {
        let keeps = options & 8 == 0;
        let rule = if keeps { WhenQueueFull::Keep } else { WhenQueueFull::Drop };
        let mut world = TwoNodes::new(options & 4 != 0, rule);
        let publisher = Healthy::new("healthy-publisher-5d1c", options & 1 == 0);
        let mut subscriber = Healthy::new("healthy-subscriber-77e0", options & 2 == 0);
        subscriber.connect(&mut world, 1, false);
        world.commit_all();
        subscriber.turn(&mut world);
        subscriber.subscribe(&mut world);
        let mut run =
            Self { world, hostile: [None; CONNECTIONS], publisher, subscriber, published: 0, keeps };
        run.publisher.connect(&mut run.world, 0, false);
        run.world.commit_all();
        run.turn();
        run.world.commit_all();
        run.turn();
        run
    }

    /// Lets both healthy clients read their pending packets and answer them.
    fn turn(&mut self) {
        for healthy in [&mut self.publisher, &mut self.subscriber] {
            healthy.turn(&mut self.world);
        }
    }

    fn publish(&mut self) {
        if self.published < self.subscriber.received() + AHEAD
            && self.publisher.publish(&mut self.world, self.published)
        {
            self.published += 1;
        }
    }

    fn step(&mut self, choices: &mut Choices<'_>) {
        match choices.below(24) {
            0..=11 => {
                let place = usize::from(choices.below(4)) % CONNECTIONS;
                let id = self.connection(choices, place);
                let known = self.world.version(id);
                let version = known.unwrap_or_else(|| choices.pick(&quartet_packet::Version::ALL));
                let bytes = packets_of(choices, version, known.is_some());
                self.world.read(id, &bytes);
            }
            12 => {
                let place = usize::from(choices.below(4)) % CONNECTIONS;
                let id = self.connection(choices, place);
                let count = usize::from(choices.byte());
                let bytes = choices.take(count);
                self.world.read(id, bytes);
            }
            13 => {
                let place = usize::from(choices.below(4)) % CONNECTIONS;
                if let Some(id) = self.hostile[place].take() {
                    self.world.peer_closed(id);
                }
            }
            14..=16 => self.world.commit(usize::from(choices.below(2)), usize::from(choices.below(8)) + 1),
            17 => self.world.commit_all(),
            18 => {
                let milliseconds = [10, 1_000, 20_000, 70_000][usize::from(choices.below(4))];
                self.pass(Duration::from_millis(milliseconds));
            }
            19 => {
                self.publish();
                self.turn();
            }
            20 => {
                let node = usize::from(choices.below(2));
                let takes_over = choices.flag();
                let healthy = if choices.flag() { &mut self.publisher } else { &mut self.subscriber };
                healthy.connect(&mut self.world, node, takes_over);
            }
            21 => self.world.end_boot(usize::from(choices.below(2))),
            22 => {
                self.publish();
                self.world.commit_all();
                self.turn();
            }
            _ => self.turn(),
        }
    }

    /// Advances the time, so that hostile sessions and wills expire. The two healthy clients are reconnected first, so that their sessions
    /// do not expire too.
    fn pass(&mut self, time: Duration) {
        self.world.commit_all();
        self.turn();
        // Try twice, because a CONNECT is refused if it was read before the client's previous CONNECT was applied.
        for _ in 0..2 {
            self.connect_again();
        }
        self.world.pass(time);
    }

    fn connect_again(&mut self) {
        for (node, healthy) in [&mut self.publisher, &mut self.subscriber].into_iter().enumerate() {
            if !healthy.is_connected(&self.world) {
                healthy.connect(&mut self.world, node, false);
            }
        }
        self.world.commit_all();
        self.turn();
    }

    /// Returns the hostile connection in slot `place`. If the slot has no open connection, a new one is accepted first.
    fn connection(&mut self, choices: &mut Choices<'_>, place: usize) -> ConnectionId {
        let live = self.hostile[place].filter(|id| self.world.is_open(*id));
        let id = live.unwrap_or_else(|| self.world.accept(usize::from(choices.below(2)), "hostile"));
        self.hostile[place] = Some(id);
        id
    }

    fn end(mut self) {
        self.world.check();
        if !self.keeps {
            self.settle("beside hostile connections");
        }
        for id in self.hostile.into_iter().flatten() {
            self.world.peer_closed(id);
        }
        if self.keeps {
            self.pass(Duration::from_secs(u64::from(LONGEST_SESSION) + 1));
        }
        self.settle("after hostile connections");
        self.publisher.disconnect(&mut self.world);
        self.subscriber.disconnect(&mut self.world);
        self.world.expire_all();
        self.world.check();
        self.world.nothing_is_left();
    }

    /// Runs until the healthy subscriber has received all messages and no handshake is open. Panics after 200 rounds.
    fn settle(&mut self, when: &str) {
        for _ in 0..4 {
            self.publish();
        }
        for _ in 0..200 {
            self.connect_again();
            // The state checks its waiters only so often.
            self.world.pass(Duration::from_millis(100));
            let done = self.subscriber.received() == self.published;
            if done && self.publisher.is_idle() && self.subscriber.is_idle() {
                return;
            }
        }
        panic!(
            "the healthy pair does not finish {when}: {} published, {} received; {:?} {:?}",
            self.published,
            self.subscriber.received(),
            self.publisher,
            self.subscriber,
        );
    }
}

/// The seed inputs: a run that uses every packet type, and variants of it with lost connections and node restarts, with a flood of packets,
/// with queueing of QoS 0, and with queues that drop.
#[must_use]
pub fn seeds() -> Vec<Vec<u8>> {
    let mut usual = vec![0];
    // Connect four clients on both nodes, and commit.
    for place in 0..4 {
        usual.extend([0, place, place % 2, 2, 0, place, 0, 1, 0, 0, 0, 0]);
    }
    usual.push(17);
    for kind in 0..12 {
        for place in 0..4 {
            usual.extend([0, place, kind, 1, 2, 3, 1, 2, 0, 1, 0]);
        }
        usual.extend([17, 19, 22, 23]);
    }
    let mut torn = usual.clone();
    torn.extend([21, 0, 20, 1, 1, 0, 18, 3, 13, 0, 13, 1, 17, 22, 22]);
    let flood = [&usual[..], &[0, 0, 2, 1, 2, 1, 1, 2, 0, 1, 0].repeat(80)].concat();
    let queues = [&[4][..], &torn[1..]].concat();
    let drops = [&[8][..], &flood[1..]].concat();
    vec![usual, torn, flood, queues, drops]
}
