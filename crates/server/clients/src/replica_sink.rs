//! Performs the effects of applied entries on the connections of this node.
//!
//! The replica calls this [`Sink`] on Raft's thread, in log order, so its methods never wait.

use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use quartet_broker::LogIndex;
use quartet_connection::StopReason;
use quartet_replica::{CloseAllReason, ConnectionEffect, DeliveryContent, QoS0Messages, Sink};

use crate::mailbox::MailboxItem;
use crate::mailboxes::Mailboxes;
use crate::qos0::Qos0Router;

/// Passes the replica's output (packets, close requests, and QoS 0 messages from peers) to the connections of this node.
#[derive(Debug)]
pub struct ReplicaSink {
    mailboxes: Arc<Mailboxes>,
    qos0: Arc<Qos0Router>,
}

impl ReplicaSink {
    /// A sink that fills these mailboxes.
    pub fn new(mailboxes: Arc<Mailboxes>, qos0: Arc<Qos0Router>) -> Self {
        Self { mailboxes, qos0 }
    }
}

impl Sink for ReplicaSink {
    #[deny(clippy::wildcard_enum_match_arm)]
    fn perform(&self, entry: LogIndex, deliveries: Vec<ConnectionEffect>) {
        let items = deliveries.into_iter().map(|delivery| match delivery {
            ConnectionEffect::Send { to, packet, content } => {
                let item = match content {
                    DeliveryContent::None => MailboxItem::Packet { packet, message: None },
                    DeliveryContent::InMemory(message) => {
                        MailboxItem::Packet { packet, message: Some(message) }
                    }
                    DeliveryContent::OnDisk(place) => {
                        // A backlog's copy of a message stands at the place of its original only until the next checkpoint.
                        let handle = packet.handle().unwrap_or(place);
                        MailboxItem::Stored { packet, handle, in_memory: (handle != place).then(Weak::new) }
                    }
                };
                (to, item)
            }
            ConnectionEffect::Close { connection, reason } => (connection, MailboxItem::Close(reason)),
        });
        self.mailboxes.deliver_entry(entry, items);
    }

    fn finish_connection(&self, connection: u64) -> BoxFuture<'static, ()> {
        match self.mailboxes.drain_handle_of(connection) {
            Some(finish) => Box::pin(finish.request()),
            None => Box::pin(std::future::ready(())),
        }
    }

    fn keeps_sending(&self, connection: u64) -> bool {
        self.mailboxes.drain_handle_of(connection).is_some_and(|finish| finish.keeps_sending())
    }

    fn close_all(&self, why: CloseAllReason) {
        self.mailboxes.stop_all(match why {
            CloseAllReason::BootEnded(_) => StopReason::BootEnded,
            CloseAllReason::NoLeader => StopReason::NotServing,
            CloseAllReason::Sick => StopReason::Sick,
            CloseAllReason::SnapshotInstalled => StopReason::SnapshotInstalled,
        });
    }

    fn qos0(&self, received: Vec<QoS0Messages>) {
        for messages in received {
            self.qos0.deliver_from_peer(&messages);
        }
    }
}
