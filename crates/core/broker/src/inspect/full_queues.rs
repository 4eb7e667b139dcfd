//! Finds the queues that are at their limits, or nearest to them. A short queue with a low limit is in no index by size.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::receivers::ledger::limits::QueueLoad;
use crate::values::limit::Limit;
use crate::values::receiver::{GroupId, QueueName, ReceiverKind, SessionSlot};
use crate::values::settings::WhenQueueFull;

/// The queues that one step examines. That takes well under a millisecond.
const QUEUES_PER_STEP: usize = 500;

/// The queues with the highest ranks. Equal ones are ranked by their bytes.
type Ranking = BTreeSet<(u64, u64, QueueName)>;

/// A search through all queues in short steps, between which the state may change. Each kind of queue has a ranking of its own, so that
/// many of one kind cannot hide another.
#[derive(Debug)]
pub struct FullQueueSearch {
    limit: usize,
    next: Option<QueueName>,
    /// Those with the rule `keep` whose clients are offline, by how full they are.
    unread: Ranking,
    /// The other full ones with that rule.
    holding: Ranking,
    dropping: Ranking,
}

impl FullQueueSearch {
    /// Starts a search for at most `limit` queues of each kind.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        let next = Some(QueueName::Session(SessionSlot(0)));
        Self { limit, next, unread: Ranking::new(), holding: Ranking::new(), dropping: Ranking::new() }
    }

    /// Examines a bounded number of queues.
    pub fn step(&mut self, broker: &Broker) {
        for _ in 0..QUEUES_PER_STEP {
            let Some(name) = self.next else { return };
            self.rank_queue(broker, name);
            self.next = next_queue(broker, name);
        }
    }

    /// The queues that were found. `None` until the search is complete.
    #[must_use]
    pub fn found(&self) -> Option<Vec<QueueName>> {
        let rankings = [&self.unread, &self.holding, &self.dropping];
        let names = rankings.into_iter().flat_map(|ranking| ranking.iter().rev()).map(|(.., name)| *name);
        self.next.is_none().then(|| names.collect())
    }

    fn rank_queue(&mut self, broker: &Broker, name: QueueName) {
        let ledger = broker.ledger();
        let size = ledger.size_charged_to(name);
        if size.messages == 0 || ledger.session(name).is_some_and(|session| session.ending) {
            return;
        }
        let limits = ledger.limits(name);
        let keeps = limits.when_full == WhenQueueFull::Keep;
        let (ranking, rank) = if keeps && is_unread(broker, name) {
            let permille = |used: u64, most: u64| used.saturating_mul(1000) / most.max(1);
            let own = permille(size.messages, limits.messages).max(permille(size.bytes, limits.bytes));
            (&mut self.unread, own.max(ledger.percent_of_shared_limits(name).saturating_mul(10)))
        } else if broker.is_queue_at_its_limit(name) {
            (if keeps { &mut self.holding } else { &mut self.dropping }, 0)
        } else {
            return;
        };
        ranking.insert((rank, size.bytes, name));
        if ranking.len() > self.limit {
            ranking.pop_first();
        }
    }
}

impl Broker {
    /// Whether a limit of the queue or of its user keeps out another message of its average size. The budget and the quotas of tenants do
    /// not count, and neither does the maximum of a stream, at which it is meant to be.
    #[must_use]
    pub fn is_queue_at_its_limit(&self, name: QueueName) -> bool {
        let ledger = self.ledger();
        let size = ledger.size_charged_to(name);
        if size.messages == 0 || ledger.kind(name) == ReceiverKind::Stream {
            return false;
        }
        let average = u32::try_from(size.bytes / size.messages).unwrap_or(u32::MAX);
        let excess = ledger.excess(name, QueueLoad::new(1, average), 0);
        excess.is_some_and(|excess| {
            matches!(excess.limit, Limit::SessionQueue | Limit::SharedQueue | Limit::UserQueue)
        })
    }
}

fn is_unread(broker: &Broker, name: QueueName) -> bool {
    let receivers = &broker.receivers;
    match name {
        QueueName::Session(slot) => receivers
            .sessions
            .get(slot)
            .is_some_and(|session| session.link.is_none() && session.connection.is_none()),
        QueueName::Group(id) => {
            let consumers =
                receivers.groups.get(id).and_then(|group| receivers.sessions.consumers().of(&group.filter));
            consumers.is_some_and(|consumers| consumers.attached().next().is_none())
        }
    }
}

/// The slots of sessions come first, and then the shared subscriptions.
fn next_queue(broker: &Broker, after: QueueName) -> Option<QueueName> {
    let first_group = match after {
        QueueName::Session(slot) if slot.0.saturating_add(1) < broker.receivers.sessions.end().0 => {
            return Some(QueueName::Session(SessionSlot(slot.0 + 1)));
        }
        QueueName::Session(_) => GroupId(0),
        QueueName::Group(id) => GroupId(id.0.checked_add(1)?),
    };
    broker.receivers.groups.first_from(first_group).map(|(id, _)| QueueName::Group(id))
}
