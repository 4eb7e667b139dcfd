//! Topic aliases that the server sets for a client, and how topics are chosen for them (MQTT 5.0 section 3.3.2.3.4).
//!
//! ```text
//!   new topic, an alias is free     the alias is defined by a PUBLISH with topic and alias
//!   topic with an alias             PUBLISH with the alias alone, which saves the topic's bytes
//!   new topic, no alias is free     the topic takes the least recently used alias if that was not used since the topic
//!                                   was last seen; otherwise the PUBLISH has its topic, and nothing changes
//! ```
//! So a frequent topic replaces a rarer one, and a cycle over more topics than aliases replaces nothing. Plain "least recently used" would
//! define an alias with each message of such a cycle and never use one.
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

/// Topics without an alias that are remembered, for each alias. With very many rare topics they replace each other, so that none gets an
/// alias.
const SIGHTS_PER_ALIAS: usize = 4;

/// How a PUBLISH names its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TopicForm {
    /// With the topic.
    Topic,
    /// With topic and alias, which defines the alias. Call [`defined`](OutboundAliases::defined) if the packet is written.
    Definition(NonZeroU16),
    /// With the alias alone.
    Alias(NonZeroU16),
}

/// The aliases of one connection.
#[derive(Debug)]
pub(crate) struct OutboundAliases {
    /// The client's Topic Alias Maximum or ours, whichever is lower.
    maximum: usize,
    /// Hashes of the topics, which are searched first. This and the next two are indexed by alias - 1.
    hashes: Vec<u32>,
    topics: Vec<Topic>,
    /// When each alias was last used.
    used: Vec<u64>,
    /// Topics without an alias, by hash; filled once all aliases are in use.
    sights: Box<[Sighting]>,
    /// The number of messages, used as time.
    clock: u64,
}

/// When a topic with this hash was last published.
#[derive(Clone, Copy, Debug, Default)]
struct Sighting {
    hash: u32,
    at: u64,
}

impl OutboundAliases {
    /// `None` if the client or this server allows no aliases.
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

    /// How the next message to this topic names it.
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

    /// The PUBLISH that defines the alias is being written.
    pub(crate) fn defined(&mut self, alias: NonZeroU16, topic: &Topic) {
        let place = usize::from(alias.get()) - 1;
        let hash = hash(topic.as_bytes());
        // Copied, because a slice would keep the message's buffer in memory.
        let topic = topic.detach();
        match (self.hashes.get_mut(place), self.topics.get_mut(place), self.used.get_mut(place)) {
            (Some(of_hash), Some(of_topic), Some(used)) => {
                (*of_hash, *of_topic, *used) = (hash, topic, self.clock);
            }
            // A new alias is always the next one: `place_for` returns no other.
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

    /// The place for a topic without an alias, if it may have one.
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
