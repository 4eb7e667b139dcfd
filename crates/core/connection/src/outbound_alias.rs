//! Topic aliases that the server sets for a client, and how topics are chosen for them (MQTT 5.0 section 3.3.2.3.4).
//!
//! ```text
//!   new topic, an alias is free     the alias is defined by a PUBLISH with topic and alias
//!   topic with an alias             PUBLISH with the alias alone, which saves the topic's bytes
//!   new topic, no alias is free     the topic takes the least recently used alias if that was not used since the topic
//!                                   was last seen; otherwise the PUBLISH has its topic, and nothing changes
//! ```
//! With this policy a frequent topic takes the alias of a rarer one, and cycling through more topics than there are aliases replaces
//! nothing. Plain LRU would redefine an alias with each message of such a cycle, and never use one.
//!
//! An alias is defined once its PUBLISH is among the bytes to write. Bytes are written in order, so the client knows the alias before it is
//! used alone, and a dropped message defines none. Aliases end with the connection [MQTT-3.3.2-7].

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::num::NonZeroU16;

use quartet_packet::Topic;

use crate::config::MAX_OUTBOUND_ALIASES;

/// Longest topic that gets an alias, in bytes. It bounds the table; real topics are far shorter.
pub const LONGEST_ALIASED: usize = 1024;

/// Shortest topic that gets an alias: the alias itself takes three bytes.
const SHORTEST_ALIASED: usize = 4;

/// How many recently seen topics without an alias are tracked, per available alias. If there are very many rare topics, they overwrite each
/// other in that table, so none of them gets an alias.
const SIGHTS_PER_ALIAS: usize = 4;

/// How a PUBLISH names its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TopicForm {
    /// The PUBLISH carries the full topic and no alias.
    Topic,
    /// The PUBLISH carries the topic and this alias, which defines the alias. Call [`defined`](OutboundAliases::defined) if the packet is
    /// written.
    Definition(NonZeroU16),
    /// The PUBLISH carries only this alias, and an empty topic.
    Alias(NonZeroU16),
}

/// The topic aliases that the server has defined on one connection.
#[derive(Debug)]
pub(crate) struct OutboundAliases {
    /// The client's Topic Alias Maximum or ours, whichever is lower.
    maximum: usize,
    /// The hash of each aliased topic, compared before the topic itself. `hashes`, `topics` and `used` are indexed by alias minus 1.
    hashes: Vec<u32>,
    topics: Vec<Topic>,
    /// When each alias was last used.
    used: Vec<u64>,
    /// Recently seen topics that have no alias, indexed by hash. Allocated once all aliases are in use.
    sights: Box<[Sighting]>,
    /// A logical clock that advances with each message whose topic could have an alias.
    clock: u64,
}

/// When a topic with this hash was last published.
#[derive(Clone, Copy, Debug, Default)]
struct Sighting {
    hash: u32,
    at: u64,
}

impl OutboundAliases {
    /// Creates the alias table from the client's limit and ours. Returns `None` if either side allows no aliases.
    pub(crate) fn new(of_client: u16, ours: u16) -> Option<Box<Self>> {
        let maximum = usize::from(of_client.min(ours).min(MAX_OUTBOUND_ALIASES));
        (maximum > 0).then(|| {
            Box::new(Self {
                maximum,
                hashes: Vec::new(),
                topics: Vec::new(),
                used: Vec::new(),
                sights: Box::default(),
                clock: 0,
            })
        })
    }

    /// Decides whether the next PUBLISH to `topic` carries the full topic, defines an alias, or uses an existing alias.
    pub(crate) fn choose(&mut self, topic: &Topic) -> TopicForm {
        if !(SHORTEST_ALIASED..=LONGEST_ALIASED).contains(&topic.as_bytes().len()) {
            return TopicForm::Topic;
        }
        self.clock = self.clock.saturating_add(1);
        let hash = hash(topic.as_bytes());
        if let Some(place) = self.find(hash, topic) {
            if let Some(used) = self.used.get_mut(place) {
                *used = self.clock;
            }
            return alias(place).map_or(TopicForm::Topic, TopicForm::Alias);
        }
        self.place_for(hash).and_then(alias).map_or(TopicForm::Topic, TopicForm::Definition)
    }

    /// Records that `alias` now stands for `topic`. Call it when the defining PUBLISH is written.
    pub(crate) fn defined(&mut self, alias: NonZeroU16, topic: &Topic) {
        let place = usize::from(alias.get()) - 1;
        let hash = hash(topic.as_bytes());
        // Store a copy of the topic, because a slice would keep the message's buffer in memory.
        let topic = topic.detach();
        match (self.hashes.get_mut(place), self.topics.get_mut(place), self.used.get_mut(place)) {
            (Some(of_hash), Some(of_topic), Some(used)) => {
                (*of_hash, *of_topic, *used) = (hash, topic, self.clock);
            }
            // The alias is new. Appending is correct, because `place_for` hands out unused aliases in order.
            _ => {
                self.hashes.push(hash);
                self.topics.push(topic);
                self.used.push(self.clock);
            }
        }
    }

    fn find(&self, hash: u32, topic: &Topic) -> Option<usize> {
        let mut places = self.hashes.iter().zip(&self.topics);
        places.position(|(of_hash, of_topic)| *of_hash == hash && of_topic == topic)
    }

    /// Picks the table index for a topic that has no alias: a free one, or the least recently used if that was idle since this topic was
    /// last seen.
    fn place_for(&mut self, hash: u32) -> Option<usize> {
        if self.topics.len() < self.maximum {
            return Some(self.topics.len());
        }
        if self.sights.is_empty() {
            self.sights = alloc::vec![Sighting::default(); self.maximum * SIGHTS_PER_ALIAS].into();
        }
        let count = self.sights.len();
        let sight = self.sights.get_mut(usize::try_from(hash).unwrap_or(0) % count)?;
        let before = core::mem::replace(sight, Sighting { hash, at: self.clock });
        if before.hash != hash {
            return None;
        }
        let (place, used) = self.used.iter().copied().enumerate().min_by_key(|(_, used)| *used)?;
        (used < before.at).then_some(place)
    }
}

fn alias(place: usize) -> Option<NonZeroU16> {
    u16::try_from(place + 1).ok().and_then(NonZeroU16::new)
}

/// Hashes eight bytes at a time. Collisions only make the table less useful, because the bytes are compared too.
fn hash(bytes: &[u8]) -> u32 {
    const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
    let mix = |hash: u64, word: u64| (hash.rotate_left(5) ^ word).wrapping_mul(ODD);
    let (words, rest) = bytes.as_chunks::<8>();
    let hash = words.iter().fold(0, |hash, word| mix(hash, u64::from_le_bytes(*word)));
    let hash = rest.iter().fold(hash, |hash, byte| mix(hash, u64::from(*byte)));
    u32::try_from(hash >> 32).unwrap_or(0)
}
