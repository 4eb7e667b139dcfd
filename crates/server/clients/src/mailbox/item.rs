//! [`MailboxItem`]: what a mailbox holds.

use std::any::Any;
use std::sync::{Arc, Weak};

use quartet_broker::{CloseReason, LogIndex, Message, MessageHandle, ServerPacket};
use quartet_connection::StopReason;

use crate::qos0::run::Run;

/// An item in a connection's mailbox: a packet to send, or a request to close.
#[derive(Debug)]
pub(crate) enum MailboxItem {
    /// A packet to write.
    Packet { packet: ServerPacket, message: Option<Arc<Message>> },
    /// Live QoS 0 messages to write.
    Run { run: Arc<Run>, subscription_identifiers: Vec<u32> },
    /// A PUBLISH whose message must be fetched before it is written. If `in_memory` is `None`, the message is on disk under
    /// `handle`. Otherwise its place is looked up.
    Stored { packet: ServerPacket, handle: MessageHandle, in_memory: Option<Weak<Message>> },
    /// The following packets wait until the other nodes route QoS 0 by the subscriptions of this entry.
    AwaitRoutes(LogIndex),
    /// The replicated state ends the connection.
    Close(CloseReason),
    /// The node ends the connection.
    Stop(StopReason),
}

impl MailboxItem {
    pub(crate) fn is_end(&self) -> bool {
        matches!(self, Self::Close(_) | Self::Stop(_))
    }

    pub(super) fn is_connack(&self) -> bool {
        matches!(self, Self::Packet { packet: ServerPacket::ConnAck { .. }, .. })
    }

    /// Whether live QoS 0 messages must be held after this item. `None` if it changes nothing about that.
    pub(super) fn holds_live(&self) -> Option<bool> {
        match self {
            Self::Packet { packet: ServerPacket::AwaitsRetained(awaits), .. } => Some(*awaits),
            _ => self.is_connack().then_some(false),
        }
    }

    /// Whether the item is a QoS 0 message that comes straight from its publisher.
    pub(super) fn is_live(&self) -> bool {
        let (Self::Packet { packet, .. } | Self::Stored { packet, .. }) = self else {
            return matches!(self, Self::Run { .. });
        };
        matches!(packet, ServerPacket::Publish { packet_id: None, is_replayed: false, .. })
    }

    pub(crate) fn is_returned(&self) -> bool {
        matches!(self, Self::Packet { packet: ServerPacket::Held(_), .. })
    }

    pub(crate) fn is_routed(&self) -> bool {
        matches!(self, Self::Packet { packet: ServerPacket::Routed, .. })
    }

    pub(crate) fn without_message(self) -> Self {
        match self {
            Self::Packet { packet, message: Some(message) } if let Some(handle) = packet.handle() => {
                Self::Stored { packet, handle, in_memory: Some(Arc::downgrade(&message)) }
            }
            other => other,
        }
    }

    /// Whether the item is a QoS 0 message, the only kind that may be dropped.
    pub(super) fn is_qos0(&self) -> bool {
        match self {
            Self::Packet { packet, .. } | Self::Stored { packet, .. } => {
                matches!(packet, ServerPacket::Publish { packet_id: None, .. })
            }
            Self::Run { .. } => true,
            Self::AwaitRoutes(_) | Self::Close(_) | Self::Stop(_) => false,
        }
    }

    pub(crate) fn packet_count(&self) -> usize {
        if let Self::Run { run, .. } = self { run.messages().len() } else { 1 }
    }

    /// The bytes of the messages that the item keeps in memory.
    pub(crate) fn content_bytes(&self) -> usize {
        match self {
            Self::Packet { message, .. } => message.as_ref().map_or(0, |message| message.size() as usize),
            Self::Run { run, .. } => run.bytes(),
            Self::Stored { .. } | Self::AwaitRoutes(_) | Self::Close(_) | Self::Stop(_) => 0,
        }
    }

    /// The allocation of those messages, which the items of other mailboxes may share.
    pub(super) fn content(&self) -> Option<Arc<dyn Any + Send + Sync>> {
        match self {
            Self::Packet { message, .. } => Some(message.clone()?),
            Self::Run { run, .. } => Some(run.clone()),
            Self::Stored { .. } | Self::AwaitRoutes(_) | Self::Close(_) | Self::Stop(_) => None,
        }
    }
}
