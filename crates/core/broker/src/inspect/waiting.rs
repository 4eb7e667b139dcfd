//! Who waits for whom.

use quartet_packet::{Topic, Utf8String};

use crate::broker::Broker;
use crate::receivers::waiters::Line;
use crate::values::digest::length;
use crate::values::receiver::{QueueName, Receiver, ReceiverKind, SessionSlot};
use crate::values::tenant::TenantId;
use crate::values::timestamp::Timestamp;
use crate::values::waiting::Obstacle;

/// A publisher whose first waiting message has no room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitingPublisher {
    /// The client, or the link.
    pub publisher: Receiver,
    /// The publisher's tenant.
    pub tenant: Option<TenantId>,
    /// The topic of the message.
    pub topic: Topic,
    /// What has no room.
    pub obstacle: Obstacle,
    /// The owner of the queue, if the obstacle is one.
    pub receiver: Option<Receiver>,
    /// Since when the message waits, in replicated time.
    pub since: Timestamp,
}

/// The publishers that wait for the same room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitingLine {
    /// The one that has waited longest.
    pub first: WaitingPublisher,
    /// How many there are.
    pub publishers: u64,
}

impl Broker {
    /// The number of publishers that wait for room.
    #[must_use]
    pub fn waiting_publisher_count(&self) -> u64 {
        length(self.receivers.waiters.in_line().len())
    }

    /// Every line of waiting publishers: first those at queues, then those at stores.
    pub fn waiting_lines(&self) -> impl Iterator<Item = WaitingLine> {
        self.receivers.waiters.lines().values().filter_map(|places| {
            Some(WaitingLine {
                first: self.waiting_publisher(places.first()?.1)?,
                publishers: length(places.len()),
            })
        })
    }

    /// What the client with this id waits for, if it does.
    #[must_use]
    pub fn wait_of_client(&self, client_id: &Utf8String) -> Option<WaitingPublisher> {
        self.waiting_publisher(self.receivers.sessions.find(client_id.as_bytes())?)
    }

    /// The publishers that wait for a queue, the oldest first.
    pub fn publishers_waiting_for(&self, queue: QueueName) -> impl Iterator<Item = WaitingPublisher> {
        let places = self.receivers.waiters.lines().get(&Line::Queue(queue)).into_iter().flatten();
        places.filter_map(|(_, slot)| self.waiting_publisher(*slot))
    }

    fn waiting_publisher(&self, slot: SessionSlot) -> Option<WaitingPublisher> {
        let session = self.receivers.sessions.get(slot)?;
        let wait = session.wait.as_ref()?;
        let receiver = match wait.obstacle {
            Obstacle::Queue(QueueName::Session(slot), _) => {
                self.receivers.sessions.get(slot).map(|owner| owner.receiver())
            }
            Obstacle::Queue(QueueName::Group(id), _) => self.receivers.groups.get(id).map(|group| Receiver {
                kind: ReceiverKind::SharedGroup,
                name: group.filter.as_utf8().clone(),
            }),
            Obstacle::Retained(_) | Obstacle::Delayed(_) | Obstacle::Disk | Obstacle::Keys => None,
        };
        Some(WaitingPublisher {
            publisher: session.receiver(),
            tenant: session.login.tenant,
            topic: wait.message.topic.clone(),
            obstacle: wait.obstacle,
            receiver,
            since: wait.since,
        })
    }
}
