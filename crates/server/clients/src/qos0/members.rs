//! [`MemberRights`]: remembers the rights of members of shared subscriptions, so that routing QoS 0 seldom waits for the state's lock.

use std::collections::BTreeMap;

use parking_lot::RwLock;
use quartet_broker::{AccessState, ConnectionId, ReaderRights};
use quartet_packet::Topic;
use quartet_replica::Replica;
use tokio::sync::watch;

/// All entries are forgotten at this number, which removes those of ended connections. That is some ten MB.
const MAX_MEMBERS: usize = 100_000;

pub(super) struct MemberRights(RwLock<Known>);

struct Known {
    access: watch::Receiver<AccessState>,
    /// Whether anything can be denied to a member.
    has_acl: bool,
    /// Grows with each change of rights, so that what was read before the change is not stored.
    generation: u64,
    members: BTreeMap<ConnectionId, Option<ReaderRights>>,
}

impl MemberRights {
    pub(super) fn new(mut access: watch::Receiver<AccessState>) -> Self {
        let has_acl = access.borrow_and_update().list.restricts(false);
        Self(RwLock::new(Known { access, has_acl, generation: 0, members: BTreeMap::new() }))
    }

    /// Whether the ACL lets a member receive this topic. `None` until [`learn`](Self::learn) has read its rights.
    pub(super) fn may_receive(&self, member: ConnectionId, topic: &Topic) -> Option<bool> {
        let known = Some(self.0.read()).filter(|known| !known.is_stale())?;
        Some(
            !known.has_acl
                || known.members.get(&member)?.as_ref().is_some_and(|rights| rights.may_receive(topic)),
        )
    }

    /// Reads the rights of these members. It locks the state, so the caller must not hold the routes.
    pub(super) fn learn(&self, members: Vec<ConnectionId>, replica: &Replica) {
        let generation = self.0.write().refresh();
        let read = replica.read(|broker| {
            Vec::from_iter(members.into_iter().map(|member| (member, broker.inspect().reader_rights(member))))
        });
        let mut known = self.0.write();
        if known.generation == generation {
            known.members.extend(read);
        }
    }
}

impl Known {
    fn is_stale(&self) -> bool {
        self.access.has_changed().unwrap_or(false)
    }

    fn refresh(&mut self) -> u64 {
        if self.is_stale() || self.members.len() >= MAX_MEMBERS {
            self.has_acl = self.access.borrow_and_update().list.restricts(false);
            self.generation += 1;
            self.members.clear();
        }
        self.generation
    }
}
