//! The cluster's dead letters: messages that it has acknowledged and could not deliver. They give an operator time to undo a mistake.
//!
//! They are no receiver's, and count towards no budget or quota. They have two rooms of their own (`dead_letters/room.rs`):
//!
//! | room | when it is full |
//! | --- | --- |
//! | denied messages | the client with the most loses its oldest, so nobody waits |
//! | repetitions | no letter goes. The broker stops guessing, and publishes the message |
//!
//! `gate/dead_letters.rs` makes them, and `commands/retry_letters.rs` retries and clears them.

pub(crate) mod letter;
mod room;
#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::mem;
use core::ops::Range;

use crate::stores::dead_letters::letter::{DeadLetter, DeadReason};
use crate::stores::dead_letters::room::{Owner, Room};
use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::tenant::TenantId;
use crate::values::timestamp::Timestamp;

/// The room for denied messages: some 120,000 small ones, in 55 MB of memory.
const DENIED_WEIGHT: u64 = 256 << 20;

/// The room for repetitions. A client makes at most one window of them with each lost connection.
const REPETITIONS_WEIGHT: u64 = 64 << 20;

/// The rows to write, by number. `None` deletes the row.
pub(crate) type DeadLetterChanges = BTreeMap<u64, Option<DeadLetter>>;

/// What has become of dead letters since the cluster was formed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeadLetterCounts {
    /// How many were made, which is also the number of the last.
    pub made: u64,
    /// How many were dropped for lack of room.
    pub evicted: u64,
}

/// The dead letters in one of the two rooms.
#[derive(Clone, Copy, Debug)]
pub struct LetterSummary<'a> {
    /// How many they are.
    pub letters: u64,
    /// How many clients they belong to.
    pub clients: u64,
    /// The last of them.
    pub newest: &'a DeadLetter,
}

/// All dead letters of the cluster.
#[derive(Clone, Debug)]
pub struct DeadLetters {
    by_number: BTreeMap<u64, DeadLetter>,
    pub(crate) counts: DeadLetterCounts,
    denied: Room,
    repetitions: Room,
    deadlines: BTreeSet<(Timestamp, u64)>,
    /// The letters by the hash of each value that their retry would overwrite.
    claims: BTreeSet<(u64, u64)>,
    bytes: u64,
    digest: u64,
    changed: DeadLetterChanges,
}

impl Default for DeadLetters {
    fn default() -> Self {
        Self::with_rooms(DENIED_WEIGHT, REPETITIONS_WEIGHT)
    }
}

/// Equality ignores the derived indexes, and which changes a checkpoint has written.
impl PartialEq for DeadLetters {
    fn eq(&self, other: &Self) -> bool {
        let Self {
            by_number,
            counts,
            denied: _,
            repetitions: _,
            deadlines: _,
            claims: _,
            bytes: _,
            digest: _,
            changed: _,
        } = self;
        *by_number == other.by_number && *counts == other.counts
    }
}

impl DeadLetters {
    fn with_rooms(denied: u64, repetitions: u64) -> Self {
        Self {
            by_number: BTreeMap::new(),
            counts: DeadLetterCounts::default(),
            denied: Room::new(denied),
            repetitions: Room::new(repetitions),
            deadlines: BTreeSet::new(),
            claims: BTreeSet::new(),
            bytes: 0,
            digest: 0,
            changed: BTreeMap::new(),
        }
    }

    /// The number of dead letters.
    #[must_use]
    pub fn count(&self) -> u64 {
        length(self.by_number.len())
    }

    /// The number of a tenant's dead letters.
    #[must_use]
    pub fn count_of(&self, tenant: TenantId) -> u64 {
        self.denied.len_of(Owner::Tenant(tenant)) + self.repetitions.len_of(Owner::Tenant(tenant))
    }

    /// The bytes of their topics, properties and payloads.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// What has become of dead letters since the cluster was formed.
    #[must_use]
    pub fn counts(&self) -> DeadLetterCounts {
        self.counts
    }

    /// The dead letter with this number.
    #[must_use]
    pub fn get(&self, number: u64) -> Option<&DeadLetter> {
        self.by_number.get(&number)
    }

    /// All dead letters, the oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &DeadLetter> {
        self.by_number.values()
    }

    /// The dead letters with these numbers, the oldest first.
    pub fn within(&self, numbers: Range<u64>) -> impl Iterator<Item = &DeadLetter> {
        self.by_number.range(numbers.start..numbers.end.max(numbers.start)).map(|(_, letter)| letter)
    }

    /// The denied messages, if there are any.
    #[must_use]
    pub fn denied(&self) -> Option<LetterSummary<'_>> {
        self.summary(&self.denied)
    }

    /// The messages that were taken for repetitions, if there are any.
    #[must_use]
    pub fn repetitions(&self) -> Option<LetterSummary<'_>> {
        self.summary(&self.repetitions)
    }

    fn summary(&self, room: &Room) -> Option<LetterSummary<'_>> {
        Some(LetterSummary {
            letters: room.len(),
            clients: room.client_count(),
            newest: self.get(room.newest()?)?,
        })
    }

    fn room_of(&self, letter: &DeadLetter) -> &Room {
        if letter.reason == DeadReason::Repetition { &self.repetitions } else { &self.denied }
    }

    fn room_of_mut(&mut self, letter: &DeadLetter) -> &mut Room {
        if letter.reason == DeadReason::Repetition { &mut self.repetitions } else { &mut self.denied }
    }

    /// Whether the letter fits without the loss of another.
    pub(crate) fn has_room_for(&self, letter: &DeadLetter) -> bool {
        self.room_of(letter).has_room_for(letter)
    }

    /// Adds a letter under the next number. Returns those that had to go for it, or the letter itself if it can never fit. The caller
    /// releases their messages.
    pub(crate) fn add(&mut self, mut letter: DeadLetter) -> Vec<DeadLetter> {
        self.counts.made += 1;
        letter.number = self.counts.made;
        let mut evicted = Vec::new();
        if self.room_of(&letter).could_ever_take(&letter) {
            self.insert(letter);
        } else {
            evicted.push(letter);
        }
        while let Some(excess) = self.denied.excess().and_then(|number| self.remove(number)) {
            evicted.push(excess);
        }
        self.counts.evicted += length(evicted.len());
        evicted
    }

    fn insert(&mut self, letter: DeadLetter) {
        self.changed.insert(letter.number, Some(letter.clone()));
        self.restore(letter);
    }

    /// Inserts a letter without marking it for the next checkpoint.
    pub(crate) fn restore(&mut self, letter: DeadLetter) {
        self.room_of_mut(&letter).add(&letter);
        self.deadlines.extend(letter.delivery.expires_at.map(|at| (at, letter.number)));
        self.claims.extend(letter.claims().map(|value| (value, letter.number)));
        self.bytes += u64::from(letter.delivery.size);
        self.digest ^= letter.digest_part();
        self.by_number.insert(letter.number, letter);
    }

    /// Removes a letter. The caller releases its message.
    pub(crate) fn remove(&mut self, number: u64) -> Option<DeadLetter> {
        let letter = self.by_number.remove(&number)?;
        self.room_of_mut(&letter).remove(&letter);
        if let Some(at) = letter.delivery.expires_at {
            self.deadlines.remove(&(at, number));
        }
        for value in letter.claims() {
            self.claims.remove(&(value, number));
        }
        self.bytes -= u64::from(letter.delivery.size);
        self.digest ^= letter.digest_part();
        self.changed.insert(number, None);
        Some(letter)
    }

    /// Whether any letter would overwrite a retained or delayed message. Most clusters have none, and need not hash their topics.
    #[inline]
    pub(crate) fn has_claims(&self) -> bool {
        !self.claims.is_empty()
    }

    /// Records that the value with this hash has changed, so that no letter with a number below `end` overwrites it.
    pub(crate) fn outdate(&mut self, value: u64, end: u64) {
        while let Some(&(_, number)) = self.claims.range((value, 0)..(value, end)).next() {
            self.claims.remove(&(value, number));
            let Some(letter) = self.by_number.get_mut(&number) else { continue };
            self.digest ^= letter.digest_part();
            letter.retained.take_if(|claim| *claim == value);
            letter.timer.take_if(|claim| *claim == value);
            self.digest ^= letter.digest_part();
            self.changed.insert(number, Some(letter.clone()));
        }
    }

    /// When the first letter expires, and its number.
    pub(crate) fn first_deadline(&self) -> Option<(Timestamp, u64)> {
        self.deadlines.first().copied()
    }

    /// The number of one of a tenant's letters.
    pub(crate) fn any_of(&self, tenant: TenantId) -> Option<u64> {
        let owner = Owner::Tenant(tenant);
        self.denied.first_to_go(owner).or_else(|| self.repetitions.first_to_go(owner))
    }

    /// The number of rows that the next checkpoint must write or delete.
    pub(crate) fn changed_count(&self) -> usize {
        self.changed.len()
    }

    /// Takes the changes since the last checkpoint. The caller must write them.
    pub(crate) fn take_changed(&mut self) -> DeadLetterChanges {
        mem::take(&mut self.changed)
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest ^ self.counts.digest_part()
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        self.iter().fold(self.counts.digest_part(), |digest, letter| digest ^ letter.digest_part())
    }
}

impl DeadLetterCounts {
    /// It is 0 until the first letter, so that older releases get the same digest.
    fn digest_part(self) -> u64 {
        let Self { made, evicted } = self;
        if made == 0 {
            return 0;
        }
        DigestHasher::new(DigestKind::DeadLetter).word(made).word(evicted).finish()
    }
}
