//! Bans: clients that are refused by their client id, their user or their address.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use core::net::IpAddr;
use core::ops::Bound;

use crate::stores::registry::network::Network;
use crate::values::digest::DigestHasher;
use crate::values::timestamp::Timestamp;

/// The maximum number of bans. Each takes up to a kilobyte on every node.
pub const MAX_BANS: usize = 100_000;

/// The clients that a ban applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum BanTarget {
    /// The client with this id.
    ClientId(Box<str>),
    /// The clients of this user.
    User(Box<str>),
    /// The clients with these addresses.
    Address(Network),
}

/// One ban.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Ban {
    /// The clients that are banned.
    pub target: BanTarget,
    /// The reason for the ban, as a note for other operators.
    pub reason: Box<str>,
    /// The operator who made the ban.
    pub by: Box<str>,
    /// When the ban was made.
    pub since: Timestamp,
    /// When the ban expires. `None` if it is permanent.
    pub until: Option<Timestamp>,
}

/// All bans.
#[derive(Clone, Debug, Default)]
pub struct Bans {
    by_target: BTreeMap<BanTarget, Ban>,
    deadlines: BTreeSet<(Timestamp, BanTarget)>,
    /// The number of banned networks for each prefix length. An address is looked up once per length in use.
    prefixes: BTreeMap<u8, u64>,
}

impl BanTarget {
    /// The target's kind and its value, as operators write them.
    #[must_use]
    pub fn parts(&self) -> (&'static str, String) {
        match self {
            Self::ClientId(client_id) => ("client-id", client_id.to_string()),
            Self::User(name) => ("user", name.to_string()),
            Self::Address(network) => ("address", network.to_string()),
        }
    }
}

impl Ban {
    pub(super) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self { target, reason, by, since, until } = self;
        let mixer = match target {
            BanTarget::ClientId(client_id) => mixer.word(1).bytes(client_id.as_bytes()),
            BanTarget::User(name) => mixer.word(2).bytes(name.as_bytes()),
            BanTarget::Address(network) => {
                mixer.word(3).address(network.parts().0).word(network.parts().1.into())
            }
        };
        let mixer = mixer.bytes(reason.as_bytes()).bytes(by.as_bytes());
        mixer.word(since.0).optional(until.map(|at| at.0))
    }
}

impl Bans {
    /// The ban of exactly this target.
    #[must_use]
    pub fn get(&self, target: &BanTarget) -> Option<&Ban> {
        self.by_target.get(target)
    }

    /// The number of bans.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_target.len()
    }

    /// Whether there are no bans.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_target.is_empty()
    }

    /// Iterates over the bans in the order of their targets. Starts after `target`, or at the first ban for `None`.
    pub fn after(&self, target: Option<&BanTarget>) -> impl Iterator<Item = &Ban> + use<'_> {
        self.by_target
            .range((target.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
            .map(|(_, ban)| ban)
    }

    /// Returns a ban that applies to this client at the date `now`, if there is one.
    #[must_use]
    pub fn of(&self, client_id: &str, user: &str, address: Option<IpAddr>, now: Timestamp) -> Option<&Ban> {
        if self.is_empty() {
            return None;
        }
        let networks =
            self.prefixes.keys().filter_map(|prefix| Network::of(address?.to_canonical(), *prefix));
        let names = [BanTarget::ClientId(client_id.into()), BanTarget::User(user.into())];
        let mut bans =
            names.into_iter().chain(networks.map(BanTarget::Address)).filter_map(|target| self.get(&target));
        bans.find(|ban| ban.until.is_none_or(|until| now < until))
    }

    pub(super) fn first_deadline(&self) -> Option<(Timestamp, &BanTarget)> {
        self.deadlines.first().map(|(at, target)| (*at, target))
    }

    /// Adds a ban. Its target must not be banned already.
    pub(crate) fn insert(&mut self, ban: Ban) {
        if let BanTarget::Address(network) = ban.target {
            *self.prefixes.entry(network.parts().1).or_default() += 1;
        }
        self.deadlines.extend(ban.until.map(|at| (at, ban.target.clone())));
        self.by_target.insert(ban.target.clone(), ban);
    }

    pub(super) fn remove(&mut self, target: &BanTarget) -> Option<Ban> {
        let ban = self.by_target.remove(target)?;
        if let BanTarget::Address(network) = target {
            self.prefixes.entry(network.parts().1).and_modify(|count| *count -= 1);
            self.prefixes.retain(|_, count| *count > 0);
        }
        if let Some(at) = ban.until {
            self.deadlines.remove(&(at, target.clone()));
        }
        Some(ban)
    }
}
