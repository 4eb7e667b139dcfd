//! [`Room`]: how much each owner and each client has of some dead letters, and which one has to go first. All of it is derived.

use alloc::collections::{BTreeMap, BTreeSet};
use core::cmp::Reverse;

use crate::stores::dead_letters::letter::{DeadLetter, LetterClient};
use crate::stores::user_usage::user;
use crate::values::collections::index::replace;
use crate::values::digest::length;
use crate::values::tenant::TenantId;

/// A tenant, or else a user by the hash of its name. All anonymous clients are one owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Owner {
    Tenant(TenantId),
    User(u64),
}

/// A client within its owner, by the hash of its id.
type Client = (Owner, u64);

/// Names that share a hash only share their part of the room, so the hash needs no seed.
fn client_of(client: &LetterClient) -> Client {
    let owner = match client.tenant {
        Some(tenant) => Owner::Tenant(tenant),
        None => Owner::User(user(0, client.user.as_bytes())),
    };
    (owner, user(0, client.client_id.as_bytes()))
}

#[derive(Clone, Copy, Debug, Default)]
struct Share {
    letters: u64,
    weight: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Room {
    /// The most weight of all letters. One owner may have half of it.
    capacity: u64,
    weight: u64,
    owners: BTreeMap<Owner, Share>,
    owners_by_weight: BTreeSet<(u64, Owner)>,
    client_weights: BTreeMap<Client, u64>,
    /// Each client's weight and oldest letter. Of equal clients, the one with the oldest letter comes last.
    clients_by_weight: BTreeSet<(Owner, u64, Reverse<u64>)>,
    numbers_by_client: BTreeSet<(Client, u64)>,
    numbers: BTreeSet<u64>,
}

impl Room {
    pub(super) fn new(capacity: u64) -> Self {
        Self {
            capacity,
            weight: 0,
            owners: BTreeMap::new(),
            owners_by_weight: BTreeSet::new(),
            client_weights: BTreeMap::new(),
            clients_by_weight: BTreeSet::new(),
            numbers_by_client: BTreeSet::new(),
            numbers: BTreeSet::new(),
        }
    }

    pub(super) fn len(&self) -> u64 {
        length(self.numbers.len())
    }

    pub(super) fn client_count(&self) -> u64 {
        length(self.client_weights.len())
    }

    pub(super) fn newest(&self) -> Option<u64> {
        self.numbers.last().copied()
    }

    pub(super) fn len_of(&self, owner: Owner) -> u64 {
        self.share_of(owner).letters
    }

    fn share_of(&self, owner: Owner) -> Share {
        self.owners.get(&owner).copied().unwrap_or_default()
    }

    fn capacity_of_one_owner(&self) -> u64 {
        self.capacity / 2
    }

    /// Whether the letter would fit if its owner had no other.
    pub(super) fn could_ever_take(&self, letter: &DeadLetter) -> bool {
        letter.weight() <= self.capacity_of_one_owner()
    }

    /// Whether the letter fits beside all others.
    pub(super) fn has_room_for(&self, letter: &DeadLetter) -> bool {
        let (owner, _) = client_of(&letter.client);
        self.weight + letter.weight() <= self.capacity
            && self.share_of(owner).weight + letter.weight() <= self.capacity_of_one_owner()
    }

    /// The letter that has to go, if a bound is exceeded: the oldest of the client with the most, within the owner with the most.
    pub(super) fn excess(&self) -> Option<u64> {
        let (weight, owner) = *self.owners_by_weight.last()?;
        if self.weight <= self.capacity && weight <= self.capacity_of_one_owner() {
            return None;
        }
        self.first_to_go(owner)
    }

    /// The oldest letter of this owner's client with the most.
    pub(super) fn first_to_go(&self, owner: Owner) -> Option<u64> {
        let clients = (owner, 0, Reverse(u64::MAX))..=(owner, u64::MAX, Reverse(0));
        self.clients_by_weight.range(clients).next_back().map(|(_, _, oldest)| oldest.0)
    }

    pub(super) fn add(&mut self, letter: &DeadLetter) {
        let client = client_of(&letter.client);
        let before = self.ranks(client);
        self.weight += letter.weight();
        let share = self.owners.entry(client.0).or_default();
        share.letters += 1;
        share.weight += letter.weight();
        *self.client_weights.entry(client).or_default() += letter.weight();
        self.numbers_by_client.insert((client, letter.number));
        self.numbers.insert(letter.number);
        self.update_ranks(client, before);
    }

    pub(super) fn remove(&mut self, letter: &DeadLetter) {
        let client = client_of(&letter.client);
        let before = self.ranks(client);
        self.weight -= letter.weight();
        if let Some(Share { letters: letters @ 2.., weight }) = self.owners.remove(&client.0) {
            self.owners.insert(client.0, Share { letters: letters - 1, weight: weight - letter.weight() });
        }
        if let Some(weight) = self.client_weights.remove(&client)
            && weight > letter.weight()
        {
            self.client_weights.insert(client, weight - letter.weight());
        }
        self.numbers_by_client.remove(&(client, letter.number));
        self.numbers.remove(&letter.number);
        self.update_ranks(client, before);
    }

    fn ranks(&self, client: Client) -> Ranks {
        let (owner, _) = client;
        let oldest = self.numbers_by_client.range((client, 0)..=(client, u64::MAX)).next();
        let weight = self.client_weights.get(&client);
        Ranks {
            owner: self.owners.get(&owner).map(|share| (share.weight, owner)),
            client: weight.zip(oldest).map(|(weight, (_, oldest))| (owner, *weight, Reverse(*oldest))),
        }
    }

    fn update_ranks(&mut self, client: Client, before: Ranks) {
        let after = self.ranks(client);
        replace(&mut self.owners_by_weight, [before.owner, after.owner]);
        replace(&mut self.clients_by_weight, [before.client, after.client]);
    }
}

/// The entries of a client and of its owner in the two indexes by weight.
#[derive(Clone, Copy)]
struct Ranks {
    owner: Option<(u64, Owner)>,
    client: Option<(Owner, u64, Reverse<u64>)>,
}
