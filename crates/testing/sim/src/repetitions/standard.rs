//! Holds the real core against the QoS 2 receiver of the standard, packet by packet.
//!
//! The client does all that a correct client may do, and nothing else. It takes any free identifier, and it resends an open PUBLISH or
//! PUBREL at any moment: on the same connection, or several connections later and behind new messages. All its payloads are equal.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::repetitions::RepetitionRule;
use crate::repetitions::client::{AnswerPacket, IdentifierUse, PublisherPacket};
use crate::repetitions::watched_session::WatchedSession;
use crate::seed::Random;

/// The receiver of MQTT 5.0, section 4.3.3. It knows the identifiers that wait for PUBREL, and nothing else.
#[derive(Default)]
struct StandardReceiver(BTreeSet<u16>);

impl StandardReceiver {
    fn delivers(&mut self, packet: PublisherPacket) -> bool {
        match packet {
            PublisherPacket::PubRel(id) => {
                self.0.remove(&id);
                false
            }
            PublisherPacket::Begin(id, of) | PublisherPacket::Again(id, of) => match of {
                IdentifierUse::ExactlyOnce(_) => self.0.insert(id),
                _ => of != IdentifierUse::Subscribe,
            },
        }
    }
}

/// How the client draws an identifier. If that is in use, it takes the next free one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Draw {
    /// Any of the 65,535, as ESP32's library does.
    Random,
    /// The one that is so far above the last. 65,534 counts down.
    Step(u16),
    /// Always this one.
    From(u16),
    /// The one whose handshake has ended last. It is the one that looks most like a repetition.
    FreedLast,
}

/// The result of a comparison with the standard's receiver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Compared {
    /// PUBLISH packets that the standard's receiver has taken for duplicates.
    pub duplicates: u64,
    /// Those of them that the core has published.
    pub doubled: u64,
    /// Messages that only the standard's receiver has delivered.
    pub lost: u64,
}

/// A correct client, with the packets that are under way on its connection.
#[derive(Default)]
struct CorrectClient {
    /// The packet that the client would resend for each open handshake.
    open: BTreeMap<u16, PublisherPacket>,
    last: u16,
    freed_last: u16,
    up: VecDeque<PublisherPacket>,
    down: VecDeque<AnswerPacket>,
}

impl CorrectClient {
    fn begin(&mut self, of: IdentifierUse, draw: Draw, random: &mut Random) {
        let above = |id: u16, step: u16| ((u32::from(id) + u32::from(step) - 1) % 65_535 + 1) as u16;
        let mut id = match draw {
            Draw::Random => random.between(1, 65_535) as u16,
            Draw::Step(step) => above(self.last, step),
            Draw::From(id) => id,
            Draw::FreedLast => self.freed_last.max(1),
        };
        while self.open.contains_key(&id) {
            id = above(id, 1);
        }
        self.last = id;
        self.open.insert(id, PublisherPacket::Again(id, of));
        self.up.push_back(PublisherPacket::Begin(id, of));
    }

    fn read(&mut self) {
        match self.down.pop_front() {
            Some(AnswerPacket::PubRec(id)) => {
                self.open.insert(id, PublisherPacket::PubRel(id));
                self.up.push_back(PublisherPacket::PubRel(id));
            }
            Some(AnswerPacket::End(id)) => match self.open.get(&id) {
                // This answers a resend of an earlier handshake.
                None | Some(PublisherPacket::Again(_, IdentifierUse::ExactlyOnce(_))) => {}
                Some(_) => {
                    self.open.remove(&id);
                    self.freed_last = id;
                }
            },
            None => {}
        }
    }
}

/// Runs one session of `messages` QoS 2 messages. The client keeps one of `draws` for a while, and then picks again.
///
/// # Errors
/// The core has left a packet unanswered, or one of its invariants is broken.
pub fn compare(draws: &[Draw], messages: u16, seed: u64, rule: RepetitionRule) -> Result<Compared, String> {
    let mut random = Random::new(seed);
    let (mut ours, mut standard) = (WatchedSession::new(rule), StandardReceiver::default());
    let (mut client, mut compared) = (CorrectClient::default(), Compared::default());
    let mut one_of = |all: &[usize]| all[random.below(all.len())];
    let (window, others, keeps_draw) =
        (one_of(&[1, 3, 10, 100]), one_of(&[0, 0, 20]), one_of(&[10, 100, 2000]));
    let (steps_of_connection, resends) = (one_of(&[30, 300, 10_000]), one_of(&[2, 20]));
    let (mut made, mut draw) = (0, draws[0]);
    while made < messages || !client.open.is_empty() {
        let is_cut = random.below(steps_of_connection) == 0;
        match random.below(8) {
            _ if is_cut => {
                if draws.contains(&Draw::FreedLast) && made < messages && client.open.len() <= window {
                    // The hardest case: a new message that the broker first sees with DUP, under an identifier that it has just released.
                    client.begin(IdentifierUse::ExactlyOnce(made), Draw::FreedLast, &mut random);
                    made += 1;
                }
                if random.chance(10) {
                    ours.disconnect();
                }
                ours.reconnect();
                (client.up, client.down) = Default::default();
                if random.chance(50) {
                    client.up.extend(client.open.values());
                }
            }
            0 if made < messages && client.open.len() < window => {
                if random.below(keeps_draw) == 0 {
                    draw = draws[random.below(draws.len())];
                }
                let of = match random.chance(others) {
                    true => [IdentifierUse::AtLeastOnce, IdentifierUse::Subscribe][random.below(2)],
                    false => IdentifierUse::ExactlyOnce(made),
                };
                made += u16::from(of == IdentifierUse::ExactlyOnce(made));
                client.begin(of, draw, &mut random);
            }
            1 if random.chance(resends) => {
                client.up.extend(client.open.values().nth(random.below(client.open.len().max(1))));
            }
            2..=4 if let Some(packet) = client.up.pop_front() => {
                let ((answer, is_published), is_due) = (ours.read(packet), standard.delivers(packet));
                client.down.push_back(answer.ok_or_else(|| format!("{packet:?} gets no answer"))?);
                compared.duplicates += u64::from(!is_due && matches!(answer, Some(AnswerPacket::PubRec(_))));
                compared.doubled += u64::from(is_published && !is_due);
                compared.lost += u64::from(is_due && !is_published);
            }
            _ => client.read(),
        }
    }
    ours.check().map(|()| compared)
}
