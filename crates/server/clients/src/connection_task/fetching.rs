//! Reads messages from disk when their packets are next, on threads that may block.
//!
//! A queue of a million messages does not stay in memory, and neither `apply` nor the runtime of the connections waits for the disk. Later
//! packets wait too, so that the order stays.

use std::collections::VecDeque;
use std::sync::Arc;

use quartet_broker::{Message, MessageHandle, ServerPacket};
use quartet_connection::StopReason;
use tokio::task::JoinHandle;

use super::Task;
use crate::context::ClientContext;
use crate::mailbox::MailboxItem;

/// The most messages that are read at once for one client: they wait in memory. The replica also bounds their bytes.
const MESSAGES: usize = 1024;

/// The most messages that are read at once above the memory mark, where many clients may reconnect for their queues together.
const MESSAGES_ABOVE_MARK: usize = 32;

/// The messages that are being read for the first items, in order.
pub(crate) type Fetching = JoinHandle<Vec<Option<Arc<Message>>>>;

/// Waits for the messages; `None` if the reader failed.
pub(super) async fn wait(fetching: &mut Option<Fetching>) -> Option<Vec<Option<Arc<Message>>>> {
    match fetching {
        Some(fetching) => fetching.await.ok(),
        None => std::future::pending().await,
    }
}

/// Starts to read the messages of the first `most` stored items.
pub(crate) fn start(context: &ClientContext, items: &VecDeque<MailboxItem>, most: usize) -> Fetching {
    let most = if context.memory.refuses_connects() { MESSAGES_ABOVE_MARK } else { most };
    let (handles, replica) = (stored(items, most), context.replica.clone());
    tokio::task::spawn_blocking(move || replica.read_messages(&handles))
}

impl Task {
    /// Whether the next item has to wait for its message. Starts the read if necessary.
    pub(super) fn fetch(&mut self) -> bool {
        if self.fetching.is_none() && matches!(self.items.front(), Some(MailboxItem::Stored { .. })) {
            self.fetching = Some(start(&self.context, &self.items, MESSAGES));
        }
        self.fetching.is_some()
    }

    /// Adds the messages that were read to the first items.
    pub(super) fn found(&mut self, found: Option<Vec<Option<Arc<Message>>>>) {
        self.fetching = None;
        fill(&mut self.items, found.unwrap_or_default());
    }
}

fn stored(items: &VecDeque<MailboxItem>, most: usize) -> Vec<MessageHandle> {
    let handles = items.iter().filter_map(|item| match item {
        MailboxItem::Stored { handle, .. } => Some(*handle),
        MailboxItem::Packet { .. } | MailboxItem::Close(_) | MailboxItem::Stop(_) => None,
    });
    handles.take(most).collect()
}

/// A message that is missing was deleted by a later log entry. At QoS 0 it is skipped. Otherwise that entry has ended this connection too,
/// so it ends here at once.
fn fill(items: &mut VecDeque<MailboxItem>, found: Vec<Option<Arc<Message>>>) {
    let none = found.is_empty();
    let mut found = found.into_iter();
    for item in items.iter_mut() {
        let MailboxItem::Stored { packet, .. } = item else { continue };
        let Some(message) = found.next().or_else(|| none.then_some(None)) else { break };
        let missed = matches!(packet, ServerPacket::Publish { packet_id: None, .. });
        *item = match message {
            None if !missed => MailboxItem::Stop(StopReason::NotServing),
            message => MailboxItem::Packet { packet: packet.clone(), message },
        };
    }
    items.retain(|item| {
        !matches!(item, MailboxItem::Packet { packet: ServerPacket::Publish { .. }, message: None })
    });
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quartet_packet::{PacketId, PublishProperties, QoS, ReasonCode, Topic};

    use super::*;

    fn publish(packet_id: Option<u16>, handle: u64) -> MailboxItem {
        let handle = MessageHandle(handle);
        let packet = ServerPacket::Publish {
            label: quartet_broker::Label::None,
            handle,
            packet_id: packet_id.and_then(PacketId::new),
            qos: if packet_id.is_some() { QoS::AtLeastOnce } else { QoS::AtMostOnce },
            dup: false,
            retain: false,
            message_expiry: None,
            subscription_identifiers: Vec::new(),
        };
        MailboxItem::Stored { packet, handle }
    }

    fn message(text: &'static str) -> Option<Arc<Message>> {
        Some(Arc::new(Message {
            topic: Topic::try_from("t").expect("a topic"),
            qos: QoS::AtLeastOnce,
            retain: false,
            message_expiry: None,
            properties: PublishProperties::default(),
            payload: Bytes::from_static(text.as_bytes()),
            published_by: None,
            id: None,
        }))
    }

    fn told(items: &VecDeque<MailboxItem>) -> Vec<String> {
        let told = items.iter().map(|item| match item {
            MailboxItem::Packet { message: Some(message), .. } => {
                String::from_utf8_lossy(&message.payload).into_owned()
            }
            MailboxItem::Packet { message: None, .. } => "answer".to_owned(),
            MailboxItem::Stored { handle, .. } => format!("unread {}", handle.0),
            MailboxItem::Close(_) => "close".to_owned(),
            MailboxItem::Stop(stop) => format!("{stop:?}"),
        });
        told.collect()
    }

    #[test]
    fn messages_are_added_in_order() {
        let answer = ServerPacket::PubAck(PacketId::MIN, ReasonCode::Success);
        let mut items = VecDeque::from([
            publish(Some(1), 5),
            MailboxItem::Packet { packet: answer, message: None },
            publish(None, 6),
            publish(Some(2), 7),
            publish(Some(3), 8),
        ]);
        assert_eq!(stored(&items, MESSAGES), [5, 6, 7, 8].map(MessageHandle));
        fill(&mut items, vec![message("five"), None, message("seven")]);
        assert_eq!(told(&items), ["five", "answer", "seven", "unread 8"], "at QoS 0 one may be missing");
        fill(&mut items, vec![None]);
        assert_eq!(told(&items), ["five", "answer", "seven", "NotServing"]);
    }

    #[test]
    fn without_a_reader_the_connection_ends() {
        let mut items = VecDeque::from([publish(Some(1), 5), publish(Some(2), 6)]);
        fill(&mut items, Vec::new());
        assert_eq!(told(&items), ["NotServing", "NotServing"]);
    }
}
