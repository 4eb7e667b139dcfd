//! Which consumer takes a group's next message. This index is derived from the sessions and updated by [`Sessions`](crate::receivers::sessions).
//!
//! Consumers are grouped by the boot of their connection's node. So all sessions of a dead node are excluded at once, though they are
//! detached step by step, and a choice looks at each node, not at each consumer.
//!
//! The choice for a message at QoS 1 or 2:
//!
//! 1. the *ready* consumer with the fewest messages in flight. Ready means: attached, granted QoS 1 or 2, with a free place in its window
//!    and nothing in its own queue. Among equals it is the next one after the consumer chosen last;
//! 2. if no consumer is ready but one is attached, the message waits: a consumer with a free place pulls it;
//! 3. else a connected consumer that was granted QoS 0 gets the message once, in turn;
//! 4. else the message waits if a consumer granted QoS 1 or 2 is away, and is dropped if there is none.
//!
//! A consumer is treated as away while the ACL or its token denies it a topic of the filter.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use core::ops::Bound::{Excluded, Included, Unbounded};

use quartet_packet::{QoS, TopicFilter};

use crate::values::connection_id::Origin;
use crate::values::receiver::SessionSlot;
use crate::values::subscription::Subscription;

/// Most shared filters of a consumer whose groups rank it by its load. Each message changes that load twice, in all of those groups.
/// With more filters it is cheaper that a group asks for the load when it chooses.
pub(crate) const RANKED_FILTERS: u32 = 16;

/// The state of a consumer, as far as its groups need it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConsumerState {
    /// The boot of the consumer's owner.
    pub(crate) boot: Option<Origin>,
    /// The consumer's messages in flight, if another one may be begun at once.
    pub(crate) load: Option<u64>,
    /// Whether it has more than [`RANKED_FILTERS`]. Then `load` is `None`.
    pub(crate) is_unranked: bool,
    /// The consumer's user, on whom its rights depend.
    pub(crate) user: u64,
    /// The hash of its grants, on which they depend too; 0 without.
    pub(crate) grants: u64,
}

/// The consumer that gets a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConsumerChoice {
    /// Send the message to this consumer, which has a free place.
    Begin(SessionSlot),
    /// The message waits in the group.
    Wait,
    /// Send the message once to this connected consumer.
    Once(SessionSlot),
    /// No consumer will ever take the message.
    Nobody,
}

/// Consumers attached through one boot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Attached {
    /// Granted QoS 1 or 2.
    keeping: BTreeSet<SessionSlot>,
    /// Granted QoS 0.
    once: BTreeSet<SessionSlot>,
    /// The consumers in `keeping` that have a free place, by number of messages in flight.
    ready: BTreeSet<(u64, SessionSlot)>,
    /// The consumers in `keeping` that are never in `ready`, and have to be asked.
    unranked: BTreeSet<SessionSlot>,
}

impl Attached {
    fn is_empty(&self) -> bool {
        self.keeping.is_empty() && self.once.is_empty()
    }

    /// The ranked consumer that is next after `last`, with its load.
    fn next_ranked(
        &self,
        last: SessionSlot,
        may: impl Fn(SessionSlot) -> bool,
    ) -> Option<(u64, SessionSlot)> {
        let first = self.ready.iter().find(|(_, slot)| may(*slot))?;
        let equals = (Excluded((first.0, last)), Included((first.0, SessionSlot(u32::MAX))));
        Some(*self.ready.range(equals).find(|(_, slot)| may(*slot)).unwrap_or(first))
    }

    /// The same among the unranked consumers.
    fn next_unranked(
        &self,
        last: SessionSlot,
        may: impl Fn(SessionSlot) -> bool,
        load_of: impl Fn(SessionSlot) -> Option<u64>,
    ) -> Option<(u64, SessionSlot)> {
        let mut best = None;
        for slot in self.unranked.range((Excluded(last), Unbounded)).chain(self.unranked.range(..=last)) {
            if let Some(load) = load_of(*slot)
                && best.is_none_or(|(least, _)| load < least)
                && may(*slot)
            {
                best = Some((load, *slot));
                if load == 0 {
                    break;
                }
            }
        }
        best
    }
}

/// The consumers of one group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GroupConsumers {
    consumers: u64,
    keeping: u64,
    boots: BTreeMap<Origin, Attached>,
    /// Disconnected consumers that were granted QoS 1 or 2.
    away: BTreeSet<SessionSlot>,
    undenied: Undenied,
}

/// A copy of a group without the consumers that were found denied under one version of the rights. So each of them is asked about once,
/// and not for each message. It changes no choice, and so it is no part of the state.
#[derive(Clone, Debug, Default, Eq)]
struct Undenied(Option<(u64, Box<GroupConsumers>)>);

impl PartialEq for Undenied {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl GroupConsumers {
    /// The disconnected consumers that messages wait for.
    pub(crate) fn away(&self) -> impl Iterator<Item = SessionSlot> {
        self.away.iter().copied()
    }

    /// All consumers, and those granted QoS 1 or 2; attached or not.
    pub(crate) fn counts(&self) -> (u64, u64) {
        (self.consumers, self.keeping)
    }

    /// The consumers to choose from under this version of the rights.
    pub(crate) fn candidates(&self, rights: u64) -> &Self {
        self.undenied
            .0
            .as_ref()
            .filter(|(version, _)| *version == rights)
            .map_or(self, |(_, undenied)| undenied)
    }

    /// Whether a consumer is connected that was granted QoS 1 or 2.
    pub(crate) fn are_attached(&self, alive: impl Fn(Origin) -> bool) -> bool {
        self.boots.iter().any(|(boot, attached)| !attached.keeping.is_empty() && alive(*boot))
    }

    /// The consumers with an owner that were granted QoS 1 or 2.
    pub(crate) fn attached(&self) -> impl Iterator<Item = SessionSlot> {
        self.boots.values().flat_map(|attached| &attached.keeping).copied()
    }

    /// The consumer that gets a message at QoS 1 or 2, after `last` was chosen. `may` says whether its rights allow a consumer to take
    /// it, and is asked until one may.
    pub(crate) fn choose(
        &self,
        last: SessionSlot,
        alive: impl Fn(Origin) -> bool,
        may: impl Fn(SessionSlot) -> bool,
        load_of: impl Fn(SessionSlot) -> Option<u64>,
    ) -> ConsumerChoice {
        let living = || self.boots.iter().filter(|(boot, _)| alive(**boot)).map(|(_, attached)| attached);
        let nexts = living().flat_map(|attached| {
            [attached.next_ranked(last, &may), attached.next_unranked(last, &may, &load_of)]
        });
        match nexts.flatten().min_by_key(|(load, slot)| (*load, distance(last, *slot))) {
            Some((_, slot)) => ConsumerChoice::Begin(slot),
            None if living().any(|attached| attached.keeping.iter().any(|slot| may(*slot))) => {
                ConsumerChoice::Wait
            }
            None => match self.next(last, alive, may, |attached| [&attached.once, &NOBODY]) {
                Some(slot) => ConsumerChoice::Once(slot),
                None if self.keeping > 0 => ConsumerChoice::Wait,
                None => ConsumerChoice::Nobody,
            },
        }
    }

    /// The consumer that gets a message at QoS 0: connected ones in turn.
    pub(crate) fn choose_once(
        &self,
        last: SessionSlot,
        alive: impl Fn(Origin) -> bool,
        may: impl Fn(SessionSlot) -> bool,
    ) -> ConsumerChoice {
        match self.next(last, alive, may, |attached| [&attached.once, &attached.keeping]) {
            Some(slot) => ConsumerChoice::Once(slot),
            None => ConsumerChoice::Nobody,
        }
    }

    /// The consumer in whose own queue a message waits: connected ones in turn, else one that is away.
    pub(crate) fn choose_to_queue(
        &self,
        last: SessionSlot,
        alive: impl Fn(Origin) -> bool,
        may: impl Fn(SessionSlot) -> bool,
    ) -> Option<SessionSlot> {
        let next = |alive: &dyn Fn(Origin) -> bool| {
            self.next(last, alive, &may, |attached| [&attached.keeping, &NOBODY])
        };
        next(&alive).or_else(|| next(&|_| true)).or_else(|| self.away.iter().copied().find(|slot| may(*slot)))
    }

    fn next<'a>(
        &'a self,
        last: SessionSlot,
        alive: impl Fn(Origin) -> bool,
        may: impl Fn(SessionSlot) -> bool,
        of: impl Fn(&'a Attached) -> [&'a BTreeSet<SessionSlot>; 2],
    ) -> Option<SessionSlot> {
        let living = self.boots.iter().filter(|(boot, _)| alive(**boot));
        let sets = living.flat_map(|(_, attached)| of(attached));
        let nexts = sets.filter_map(|set| {
            let mut after = set.range((Excluded(last), Unbounded)).chain(set.iter());
            after.find(|slot| may(**slot))
        });
        nexts.copied().min_by_key(|slot| distance(last, *slot))
    }

    fn add(&mut self, slot: SessionSlot, keeping: bool, consumer_state: ConsumerState) {
        if let Some((_, undenied)) = &mut self.undenied.0 {
            undenied.add(slot, keeping, consumer_state);
        }
        self.consumers += 1;
        self.keeping += u64::from(keeping);
        let Some(boot) = consumer_state.boot else {
            self.away.extend(keeping.then_some(slot));
            return;
        };
        let attached = self.boots.entry(boot).or_default();
        if !keeping {
            attached.once.insert(slot);
            return;
        }
        attached.keeping.insert(slot);
        attached.unranked.extend(consumer_state.is_unranked.then_some(slot));
        if let Some(load) = consumer_state.load {
            attached.ready.insert((load, slot));
        }
    }

    /// False if the consumer was not registered in this state.
    fn remove(&mut self, slot: SessionSlot, keeping: bool, consumer_state: ConsumerState) -> bool {
        if let Some((_, undenied)) = &mut self.undenied.0 {
            undenied.remove(slot, keeping, consumer_state);
        }
        self.consumers -= 1;
        self.keeping -= u64::from(keeping);
        let Some(boot) = consumer_state.boot else {
            return !keeping || self.away.remove(&slot);
        };
        let Some(attached) = self.boots.get_mut(&boot) else {
            return false;
        };
        let was_there = match keeping {
            true => {
                attached.unranked.remove(&slot);
                let load = consumer_state.load;
                let was_ready = load.is_none_or(|load| attached.ready.remove(&(load, slot)));
                attached.keeping.remove(&slot) && was_ready
            }
            false => attached.once.remove(&slot),
        };
        if attached.is_empty() {
            self.boots.remove(&boot);
        }
        was_there
    }
}

static NOBODY: BTreeSet<SessionSlot> = BTreeSet::new();

/// The consumers of all groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Consumers {
    by_filter: BTreeMap<TopicFilter, GroupConsumers>,
}

impl Consumers {
    pub(crate) fn of(&self, filter: &TopicFilter) -> Option<&GroupConsumers> {
        self.by_filter.get(filter)
    }

    /// Takes an attached consumer out of the [`candidates`](GroupConsumers::candidates), until its state or the rights change.
    pub(crate) fn deny(
        &mut self,
        filter: &TopicFilter,
        slot: SessionSlot,
        consumer_state: ConsumerState,
        rights: u64,
    ) {
        let Some(of_group) = self.by_filter.get_mut(filter) else { return };
        let known = of_group.undenied.0.take().filter(|(version, _)| *version == rights);
        let mut undenied = known.map_or_else(|| Box::new(of_group.clone()), |(_, undenied)| undenied);
        if let Some(attached) = consumer_state.boot.and_then(|boot| undenied.boots.get_mut(&boot)) {
            attached.keeping.remove(&slot);
            attached.once.remove(&slot);
            attached.unranked.remove(&slot);
            attached.ready.remove(&(consumer_state.load.unwrap_or(0), slot));
        }
        of_group.undenied.0 = Some((rights, undenied));
    }

    /// Adds a consumer.
    pub(crate) fn join(
        &mut self,
        filter: &TopicFilter,
        slot: SessionSlot,
        subscription: &Subscription,
        consumer_state: ConsumerState,
    ) {
        let keeping = keeps(subscription);
        match self.by_filter.get_mut(filter) {
            Some(of_group) => of_group.add(slot, keeping, consumer_state),
            None => {
                let mut of_group = GroupConsumers::default();
                of_group.add(slot, keeping, consumer_state);
                self.by_filter.insert(filter.clone(), of_group);
            }
        }
    }

    /// Removes a consumer that had this state; false if it was none.
    #[must_use]
    pub(crate) fn leave(
        &mut self,
        filter: &TopicFilter,
        slot: SessionSlot,
        subscription: &Subscription,
        consumer_state: ConsumerState,
    ) -> bool {
        let Some(of_group) = self.by_filter.get_mut(filter) else {
            return false;
        };
        let was_there = of_group.remove(slot, keeps(subscription), consumer_state);
        if of_group.consumers == 0 {
            self.by_filter.remove(filter);
        }
        was_there
    }
}

/// Whether messages wait for this consumer until it has acknowledged them.
pub(crate) fn keeps(subscription: &Subscription) -> bool {
    subscription.options.qos > QoS::AtMostOnce
}

/// The distance from `last` to a slot, in a circle; `last` itself is the farthest.
fn distance(last: SessionSlot, slot: SessionSlot) -> u32 {
    slot.0.wrapping_sub(last.0).wrapping_sub(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::connection_id::{Boot, NodeId};

    #[test]
    fn unranked_consumers_are_chosen_like_ranked_ones() {
        // Each of four consumers has one of three loads, or no free place.
        for loads in 0..256_u64 {
            let load_of = |slot: SessionSlot| Some(loads >> (2 * slot.0) & 3).filter(|load| *load < 3);
            let choices = |unranked: u32| {
                let mut group = GroupConsumers::default();
                for slot in (0..4).map(SessionSlot) {
                    let (boot, is_unranked) =
                        (Some(Origin { node: NodeId(1), boot: Boot(1) }), unranked >> slot.0 & 1 == 1);
                    group.add(
                        slot,
                        true,
                        ConsumerState {
                            boot,
                            load: load_of(slot).filter(|_| !is_unranked),
                            is_unranked,
                            ..ConsumerState::default()
                        },
                    );
                }
                [0, 1, 2, 3].map(|last| {
                    group.choose(SessionSlot(last), |_| true, |slot| slot.0 != 2 || last < 2, load_of)
                })
            };
            assert!((1..16).all(|unranked| choices(unranked) == choices(0)), "{loads:b}");
        }
    }

    #[test]
    fn a_denied_consumer_is_not_asked_about_until_it_or_the_rights_change() {
        let (filter, slot) = (TopicFilter::try_from("$share/g/t").expect("a filter"), SessionSlot(1));
        let state = ConsumerState {
            boot: Some(Origin { node: NodeId(1), boot: Boot(1) }),
            load: Some(0),
            is_unranked: false,
            user: 0,
            grants: 0,
        };
        let mut consumers = Consumers::default();
        consumers.by_filter.entry(filter.clone()).or_default().add(slot, true, state);
        consumers.deny(&filter, slot, state, 7);
        let group = consumers.by_filter.get_mut(&filter).expect("the group");
        assert_eq!(
            group.candidates(7).choose(slot, |_| true, |_| panic!("asked"), |_| None),
            ConsumerChoice::Wait
        );
        assert_eq!(
            group.candidates(8).choose(slot, |_| true, |_| true, |_| None),
            ConsumerChoice::Begin(slot)
        );
        assert!(group.remove(slot, true, state));
        group.add(slot, true, ConsumerState { user: 1, ..state });
        assert_eq!(
            group.candidates(7).choose(slot, |_| true, |_| true, |_| None),
            ConsumerChoice::Begin(slot)
        );
    }
}
