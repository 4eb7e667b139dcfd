//! Finds the queues that the state's index by size leaves out: those that are being read and hold less than 256 KiB.
//!
//! Indexing them would slow every delivery, so they are searched for when an operator asks.

use std::cmp::Reverse;

use quartet_broker::{Broker, GroupId, QueueName, SessionOrder, SessionQuery, SessionSearch};
use quartet_replica::Replica;
use tonic::Status;

use super::scan;
use crate::backlog::LONGEST;

/// The shared subscriptions that one step examines. That takes well under a millisecond.
const GROUPS_IN_A_STEP: usize = 1000;

struct Search {
    /// The next shared subscription to examine. `None` after the last.
    next_group: Option<GroupId>,
    /// The longest so far, with their bytes.
    groups: Vec<(GroupId, u64)>,
    sessions: SessionSearch,
}

impl Search {
    /// Returns false when the search is complete.
    fn step(&mut self, broker: &Broker) -> bool {
        if let Some(from) = self.next_group {
            let mut sizes = broker.inspect().shared_sizes(from);
            self.groups.extend(sizes.by_ref().take(GROUPS_IN_A_STEP).filter(|(_, bytes)| *bytes > 0));
            self.groups.sort_by_key(|(_, bytes)| Reverse(*bytes));
            self.groups.truncate(LONGEST);
            self.next_group = sizes.next().map(|(id, _)| id);
        }
        self.next_group.is_some() || self.sessions.step(broker)
    }
}

/// The longest queues of sessions and of shared subscriptions, as far as one scan gets.
pub(super) async fn find(replica: &Replica) -> Result<Vec<QueueName>, Status> {
    let query = SessionQuery {
        order: Some(SessionOrder::Bytes),
        limit: LONGEST,
        includes_internal: true,
        ..SessionQuery::default()
    };
    let sessions = SessionSearch::new(query, String::new());
    let search = Search { next_group: Some(GroupId(0)), groups: Vec::new(), sessions };
    let Search { groups, sessions, .. } = scan::run(replica, search, Search::step).await?;
    let slots = sessions.into_page().items.into_iter().filter_map(|session| {
        replica.read(|broker| Some(broker.inspect().session(session.client_id.as_str())?.slot))
    });
    Ok(slots.map(QueueName::Session).chain(groups.into_iter().map(|(id, _)| QueueName::Group(id))).collect())
}
