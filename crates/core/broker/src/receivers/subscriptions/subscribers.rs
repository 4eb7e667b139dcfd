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
    /// All of them, or the online ones of a crowd.
    pub(super) sessions: SmallMap<SessionSlot, Subscription>,
    pub(super) crowd: Option<CrowdId>,
    pub(super) shares: BTreeMap<TopicFilter, Share>,
}

impl Subscribers {
    /// The number of sessions.
    pub(super) fn len(&self, crowds: &Crowds) -> usize {
        self.sessions.len() + self.crowd.map_or(0, |id| count(crowds.offline(id)))
    }

    /// Visits all sessions.
    pub(super) fn each(&self, crowds: &Crowds, mut visit: impl FnMut(SessionSlot, &Subscription)) {
        let offline = self.crowd.into_iter().flat_map(|id| crowds.offline(id)).flatten();
        self.sessions.iter().chain(offline).for_each(|(session, subscription)| visit(*session, subscription));
    }

    /// Adds a session that is not among them.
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

    /// `filter` is the hash of their filter.
    pub(super) fn become_crowd(&mut self, id: CrowdId, filter: u64, crowds: &mut Crowds) {
        crowds.begin(id, filter);
        self.crowd = Some(id);
        for (session, subscription) in mem::take(&mut self.sessions).iter() {
            self.add(*session, *subscription, crowds);
        }
    }
}

/// The subscribers of a node's two patterns: the one that ends there, and the one with a `#` after it (`multi`).
/// In a fleet nearly every node has one subscriber or none.
#[derive(Clone, Debug, Default)]
pub(super) enum NodeSubscribers {
    #[default]
    None,
    One {
        multi: bool,
        session: SessionSlot,
        subscription: Subscription,
    },
    /// Indexed by `multi`.
    Many(Box<[Subscribers; 2]>),
}

impl NodeSubscribers {
    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Self::None)
    }

    /// Shows the subscribers of one pattern, if there may be any.
    pub(super) fn show(&self, multi: bool, show: impl FnOnce(&Subscribers)) {
        match *self {
            Self::One { multi: own, session, subscription } if own == multi => {
                show(&Subscribers {
                    sessions: SmallMap::One(session, subscription),
                    crowd: None,
                    shares: BTreeMap::new(),
                });
            }
            Self::Many(ref both) => show(&both[usize::from(multi)]),
            Self::None | Self::One { .. } => {}
        }
    }

    /// Changes the subscribers of one pattern.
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
