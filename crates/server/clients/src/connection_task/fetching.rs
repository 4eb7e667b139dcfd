//! Fetches stored messages when their packets are next: from memory, or from disk on threads that may block.
//!
//! A queue of a million messages does not stay in memory, and neither `apply` nor the runtime of the connections waits for the disk. Later
//! packets wait too, so that the order stays. Bytes are reserved before they are read (`edge/limits/payloads.rs`). Small messages are read
//! in batches, and a large one alone, as a loan (`loans.rs`).

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use quartet_broker::{Message, MessageHandle, ServerPacket};
use quartet_connection::StopReason;
use quartet_edge::limits::payloads::{Charge, LARGE, Purpose};
use tokio_util::task::AbortOnDropHandle;

use super::Task;
use crate::context::ClientContext;
use crate::loans::LoanKey;
use crate::mailbox::MailboxItem;

/// The memory of a message beside its bytes.
const MESSAGE_COST: usize = 256;

/// The fetch for the first stored items. It is a task of its own, since other connections may wait for it.
pub(super) type Fetching = AbortOnDropHandle<Fetched>;

/// The messages of the first stored items, in order.
#[derive(Default)]
pub(super) struct Fetched {
    messages: Vec<Option<Arc<Message>>>,
    /// For a batch. A loan has its own.
    charge: Option<Charge>,
}

/// Messages that are read together.
#[derive(Debug, Default)]
struct Batch {
    handles: Vec<MessageHandle>,
    bytes: usize,
    may_be_in_memory: bool,
}

/// Waits for the messages. There are none if the reader failed.
pub(super) async fn wait(fetching: &mut Option<Fetching>) -> Fetched {
    match fetching {
        Some(fetching) => fetching.await.unwrap_or_default(),
        None => std::future::pending().await,
    }
}

impl Batch {
    /// The first stored item, and the small ones behind it that fit into `most` bytes.
    fn of(items: &VecDeque<MailboxItem>, most: usize) -> Self {
        let mut batch = Self::default();
        for item in items {
            let MailboxItem::Stored { packet, handle, in_memory } = item else { continue };
            let bytes = batch.bytes + size(packet) + MESSAGE_COST;
            if !batch.handles.is_empty() && (size(packet) >= LARGE || bytes > most) {
                break;
            }
            batch.handles.push(*handle);
            batch.may_be_in_memory |= in_memory.is_some();
            batch.bytes = bytes;
        }
        batch
    }

    async fn read(self, context: &ClientContext) -> Vec<Option<Arc<Message>>> {
        let (_turn, replica) = (context.disk_reads.acquire().await, context.replica.clone());
        let read = move || {
            if self.may_be_in_memory {
                replica.find_messages(&self.handles)
            } else {
                replica.read_messages(&self.handles)
            }
        };
        tokio::task::spawn_blocking(read).await.unwrap_or_default()
    }
}

/// Starts to borrow one large message.
pub(super) fn large(context: &Arc<ClientContext>, handle: MessageHandle, size: usize) -> Fetching {
    let (context, batch) = (
        Arc::clone(context),
        Batch { handles: vec![handle], bytes: size + MESSAGE_COST, may_be_in_memory: true },
    );
    AbortOnDropHandle::new(tokio::spawn(async move {
        let loan = context.loans.of(LoanKey::Stored(handle));
        let read = async || {
            let charge = context.memory.payloads.reserve(batch.bytes).await;
            Some((batch.read(&context).await.pop()??, charge))
        };
        loan.content.get_or_init(read).await;
        Fetched { messages: vec![loan.lend(|| None)], charge: None }
    }))
}

fn size(packet: &ServerPacket) -> usize {
    if let ServerPacket::Publish { size, .. } = packet { *size as usize } else { 0 }
}

impl Task {
    /// The next item with its message; `None` if there is none, or if that is being fetched.
    pub(super) fn next_item(&mut self) -> Option<MailboxItem> {
        let (packet, handle, in_memory) = match self.items.pop_front_if(|_| self.fetching.is_none())? {
            MailboxItem::Stored { packet, handle, in_memory } => (packet, handle, in_memory),
            other => return Some(other),
        };
        let (account, key, bytes) = (&self.context.memory.payloads, LoanKey::Stored(handle), size(&packet));
        let mut message = in_memory.as_ref().and_then(Weak::upgrade);
        if bytes >= LARGE {
            message = self
                .context
                .loans
                .of(key)
                .lend(|| Some((message?, account.try_reserve(bytes + MESSAGE_COST)?)));
        }
        if let Some(found) = &message {
            if bytes >= LARGE {
                self.begin_download(&packet, handle, found);
            }
            return Some(MailboxItem::Packet { packet, message });
        }
        self.items.push_front(MailboxItem::Stored { packet, handle, in_memory });
        self.read_ahead = None;
        let context = Arc::clone(&self.context);
        self.fetching = Some(if bytes >= LARGE {
            large(&context, handle, bytes)
        } else {
            let batch = Batch::of(&self.items, account.read_ahead());
            let charge = Some(account.charge(Purpose::Reader, batch.bytes));
            AbortOnDropHandle::new(tokio::spawn(async move {
                Fetched { messages: batch.read(&context).await, charge }
            }))
        });
        None
    }

    /// Large QoS 0 messages that were just taken from the mailbox go on to count, until they are written.
    pub(super) fn charge_taken(&mut self) {
        for item in &mut self.items {
            if let MailboxItem::Packet { packet, message: Some(message) } = item
                && size(packet) >= LARGE
            {
                let at_hand = || {
                    Some((
                        Arc::clone(message),
                        self.context.memory.payloads.charge(Purpose::Qos0, size(packet)),
                    ))
                };
                let key = LoanKey::InMemory(message.payload.as_ptr().addr());
                // Only the payload is taken from the loan: another message may share it.
                if let Some(lent) = self
                    .context
                    .loans
                    .of(key)
                    .lend(at_hand)
                    .filter(|lent| lent.payload.len() == message.payload.len())
                {
                    Arc::make_mut(message).payload = lent.payload.clone();
                }
            }
        }
    }

    /// Adds the messages that were read to the first items.
    pub(super) fn found(&mut self, Fetched { messages, charge }: Fetched) {
        (self.fetching, self.read_ahead) = (None, charge);
        let first = messages.first().and_then(Option::as_deref);
        if self.resume_download(first) {
            return;
        }
        if let (Some(MailboxItem::Stored { packet, handle, .. }), Some(message)) = (self.items.front(), first)
            && size(packet) >= LARGE
        {
            self.begin_download(&packet.clone(), *handle, message);
        }
        let is_owed = |handle| self.context.replica.read(|broker| broker.refers_to(handle));
        if fill(&mut self.items, messages, is_owed) {
            // If the session has gone with the message, the client must not get the later ones.
            self.skip_to_end();
        }
    }
}

/// A message that is missing was released by a later entry: its client has acknowledged it early, or has lost its session. It is left
/// out. One that is still owed cannot be read here, which ends the connection. Returns whether one at QoS 1 or 2 was left out.
fn fill(
    items: &mut VecDeque<MailboxItem>,
    found: Vec<Option<Arc<Message>>>,
    is_owed: impl Fn(MessageHandle) -> bool,
) -> bool {
    let (none, mut has_left_out) = (found.is_empty(), false);
    let mut found = found.into_iter();
    for item in items.iter_mut() {
        let MailboxItem::Stored { packet, .. } = item else { continue };
        let Some(message) = found.next().or_else(|| none.then_some(None)) else { break };
        let is_missing =
            message.is_none() && !matches!(packet, ServerPacket::Publish { packet_id: None, .. });
        *item = if is_missing && packet.handle().is_some_and(&is_owed) {
            MailboxItem::Stop(StopReason::NotServing)
        } else {
            has_left_out |= is_missing;
            MailboxItem::Packet { packet: packet.clone(), message }
        };
    }
    items.retain(|item| {
        !matches!(item, MailboxItem::Packet { packet: ServerPacket::Publish { .. }, message: None })
    });
    has_left_out
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quartet_packet::{PacketId, PublishProperties, QoS, ReasonCode, Topic};

    use super::*;

    fn publish(packet_id: Option<u16>, handle: u64) -> MailboxItem {
        let handle = MessageHandle(handle);
        let packet = ServerPacket::Publish {
            size: 0,
            label: quartet_broker::Label::None,
            handle,
            packet_id: packet_id.and_then(PacketId::new),
            qos: if packet_id.is_some() { QoS::AtLeastOnce } else { QoS::AtMostOnce },
            dup: false,
            retain: false,
            message_expiry: None,
            subscription_identifiers: Vec::new(),
        };
        MailboxItem::Stored { packet, handle, in_memory: None }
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
        assert_eq!(Batch::of(&items, 3 * MESSAGE_COST).handles, [5, 6, 7].map(MessageHandle));
        fill(&mut items, vec![message("five"), None, message("seven")], |_| true);
        assert_eq!(told(&items), ["five", "answer", "seven", "unread 8"], "at QoS 0 one may be missing");
        fill(&mut items, vec![None], |_| true);
        assert_eq!(told(&items), ["five", "answer", "seven", "NotServing"]);
    }

    #[test]
    fn a_message_that_was_acknowledged_meanwhile_is_left_out() {
        let mut items = VecDeque::from([publish(Some(1), 5), publish(Some(2), 6)]);
        assert!(fill(&mut items, vec![None, message("six")], |_| false));
        assert_eq!(told(&items), ["six"]);
    }

    #[test]
    fn without_a_reader_the_connection_ends() {
        let mut items = VecDeque::from([publish(Some(1), 5), publish(Some(2), 6)]);
        fill(&mut items, Vec::new(), |_| true);
        assert_eq!(told(&items), ["NotServing", "NotServing"]);
    }
}
