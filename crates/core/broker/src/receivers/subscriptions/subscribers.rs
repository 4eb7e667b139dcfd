//! The subscribers of the filters that end at one node of the trie.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use core::mem;

use quartet_packet::TopicFilter;

use crate::receivers::subscriptions::crowds::{CrowdId, Crowds, count};
use crate::receivers::subscriptions::share::Share;
use crate::values::collections::small_map::SmallMap;
use crate::values::receiver::SessionSlot;
use crate::values::subscription::Subscription;

/// The subscribers of one pattern.
#[derive(Clone, Debug, Default)]
pub(super) struct Subscribers {
    /// The subscribed sessions. For a filter with many subscribers (`crowd` is set), only the online sessions are here, so that QoS 0
    /// messages need not visit the others.
    pub(super) sessions: SmallMap<SessionSlot, Subscription>,
    pub(super) crowd: Option<CrowdId>,
    pub(super) shares: BTreeMap<TopicFilter, Share>,
}

impl Subscribers {
    /// The number of subscribed sessions, online or offline. Consumers of shared subscriptions are not included.
    pub(super) fn len(&self, crowds: &Crowds) -> usize {
        self.sessions.len() + self.crowd.map_or(0, |id| count(crowds.offline(id)))
    }

    /// Visits each subscribed session, online or offline.
    pub(super) fn each(&self, crowds: &Crowds, mut visit: impl FnMut(SessionSlot, &Subscription)) {
        let offline = self.crowd.into_iter().flat_map(|id| crowds.offline(id)).flatten();
        self.sessions.iter().chain(offline).for_each(|(session, subscription)| visit(*session, subscription));
    }

    /// Adds a session, which must not be subscribed yet.
    pub(super) fn add(&mut self, session: SessionSlot, subscription: Subscription, crowds: &mut Crowds) {
        if !self.crowd.is_some_and(|id| crowds.join(id, session, subscription)) {
            self.sessions.insert(session, subscription);
        }
    }

    pub(super) fn take(&mut self, session: SessionSlot, crowds: &mut Crowds) -> Option<Subscription> {
        self.crowd
            .and_then(|id| crowds.leave(id, session))
            .or_else(|| Some(self.sessions.remove_entry(&session)?.1))
    }

    /// Starts storing this filter's offline sessions separately, so that QoS 0 messages can skip them all at once. `filter` is the hash of
    /// the topic filter.
    pub(super) fn become_crowd(&mut self, id: CrowdId, filter: u64, crowds: &mut Crowds) {
        crowds.begin(id, filter);
        self.crowd = Some(id);
        for (session, subscription) in mem::take(&mut self.sessions).iter() {
            self.add(*session, *subscription, crowds);
        }
    }
}

/// The subscribers of the two patterns of a trie node, such as `a/b` and `a/b/#`. `multi` selects the pattern with `#`. In a fleet of
/// devices nearly every node has one subscriber or none, so these cases need no allocation.
#[derive(Clone, Debug, Default)]
pub(super) enum NodeSubscribers {
    #[default]
    None,
    One {
        multi: bool,
        session: SessionSlot,
        subscription: Subscription,
    },
    /// Index 0 has the subscribers of the pattern without a final `#`, index 1 those of the pattern with it.
    Many(Box<[Subscribers; 2]>),
}

impl NodeSubscribers {
    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Self::None)
    }

    /// Calls `visit` with the subscribers of this node's filter, such as `a/b`, or of `a/b/#` if `multi` is true. The call may be skipped
    /// if there are no subscribers.
    pub(super) fn visit(&self, multi: bool, visit: impl FnOnce(&Subscribers)) {
        match *self {
            Self::One { multi: stored, session, subscription } if stored == multi => {
                visit(&Subscribers {
                    sessions: SmallMap::One(session, subscription),
                    crowd: None,
                    shares: BTreeMap::new(),
                });
            }
            Self::Many(ref both) => visit(&both[usize::from(multi)]),
            Self::None | Self::One { .. } => {}
        }
    }

    /// Changes the subscribers of this node's filter, such as `a/b`, or of `a/b/#` if `multi` is true.
    pub(super) fn change<R>(&mut self, multi: bool, change: impl FnOnce(&mut Subscribers) -> R) -> R {
        let mut both = mem::take(self).unpack();
        let result = change(&mut both[usize::from(multi)]);
        *self = Self::pack(both);
        result
    }

    fn unpack(self) -> [Subscribers; 2] {
        let mut both = <[Subscribers; 2]>::default();
        match self {
            Self::None => {}
            Self::One { multi, session, subscription } => {
                both[usize::from(multi)].sessions = SmallMap::One(session, subscription)
            }
            Self::Many(many) => both = *many,
        }
        both
    }

    fn pack(both: [Subscribers; 2]) -> Self {
        match (&both[0].sessions, &both[1].sessions) {
            _ if both.iter().any(|one| !one.shares.is_empty() || one.crowd.is_some()) => {
                Self::Many(Box::new(both))
            }
            (SmallMap::Empty, SmallMap::Empty) => Self::None,
            (&SmallMap::One(session, subscription), SmallMap::Empty) => {
                Self::One { multi: false, session, subscription }
            }
            (SmallMap::Empty, &SmallMap::One(session, subscription)) => {
                Self::One { multi: true, session, subscription }
            }
            _ => Self::Many(Box::new(both)),
        }
    }
}
