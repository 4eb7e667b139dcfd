//! Loads stored messages just before their packets are sent: from memory, or from disk on blocking threads.
//!
//! This keeps a queue of a million messages out of memory, and neither `apply` nor the async runtime waits for the disk. Later packets wait
//! for a fetch, to preserve the order. Memory is reserved before reading (`edge/limits/payloads.rs`). Small messages are read in batches. A
//! large one is read alone, into a copy that all its receivers share (`loans.rs`).

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use quartet_broker::{Message, MessageHandle, ServerPacket};
use quartet_connection::StopReason;
use quartet_edge::limits::payloads::{Charge, LARGE, Purpose};
use quartet_host::thread::spawn_blocking;
use tokio_util::task::AbortOnDropHandle;

use super::Task;
use crate::context::ClientContext;
use crate::loans::LoanKey;
use crate::mailbox::MailboxItem;

/// Estimated memory overhead per message in bytes, on top of its own size.
const MESSAGE_COST: usize = 256;

/// A running read of stored messages. It is a separate task, because other connections may wait for the same message.
pub(super) type Fetching = AbortOnDropHandle<Fetched>;

/// The result of a fetch: the messages for the first `MailboxItem::Stored` items, in order.
#[derive(Default)]
pub(super) struct Fetched {
    messages: Vec<Option<Arc<Message>>>,
    /// The memory reservation for a batch of small messages. `None` for a large message, whose shared copy has its own.
    charge: Option<Charge>,
}

/// Messages that are read together.
#[derive(Debug, Default)]
struct Batch {
    handles: Vec<MessageHandle>,
    bytes: usize,
    may_be_in_memory: bool,
}

/// Waits for the running fetch, or forever if there is none. The result has no messages if the fetch task failed.
pub(super) async fn wait(fetching: &mut Option<Fetching>) -> Fetched {
    match fetching {
        Some(fetching) => fetching.await.unwrap_or_default(),
        None => std::future::pending().await,
    }
}

impl Batch {
    /// Collects the first stored item, and the small ones after it as long as the total stays within `most` bytes.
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
        spawn_blocking(read).await.unwrap_or_default()
    }
}

/// Starts fetching one large message, sharing the read and the memory with other connections that send it.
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
    /// Takes the next mailbox item, with its message loaded. Returns `None` if there is no item, or while its message is being fetched.
    pub(super) fn next_item(&mut self) -> Option<MailboxItem> {
        let (packet, handle, in_memory) =
            match self.taken.items.pop_front_if(|_| self.taken.fetching.is_none())? {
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
                self.begin_download(&packet, found);
            }
            return Some(MailboxItem::Packet { packet, message });
        }
        self.taken.items.push_front(MailboxItem::Stored { packet, handle, in_memory });
        self.taken.read_ahead = None;
        let context = Arc::clone(&self.context);
        self.taken.fetching = Some(if bytes >= LARGE {
            large(&context, handle, bytes)
        } else {
            let batch = Batch::of(&self.taken.items, account.read_ahead());
            let charge = Some(account.charge(Purpose::Reader, batch.bytes));
            AbortOnDropHandle::new(tokio::spawn(async move {
                Fetched { messages: batch.read(&context).await, charge }
            }))
        });
        None
    }

    /// Keeps the large QoS 0 messages just taken from the mailbox counted against the node's memory budget until they are written.
    pub(super) fn charge_taken(&mut self) {
        for item in &mut self.taken.items {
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
                // Take only the payload from the shared copy, which may belong to a different message with the same payload.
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

    /// Handles a finished fetch: attaches the messages to the items that wait for them.
    pub(super) fn found(&mut self, Fetched { messages, charge }: Fetched) {
        (self.taken.fetching, self.taken.read_ahead) = (None, charge);
        let first = messages.first().and_then(Option::as_deref);
        if self.resume_download(first) {
            return;
        }
        if let (Some(MailboxItem::Stored { packet, .. }), Some(message)) = (self.taken.items.front(), first)
            && size(packet) >= LARGE
        {
            self.begin_download(&packet.clone(), message);
        }
        let is_owed = |handle| self.context.replica.read(|broker| broker.refers_to(handle));
        if fill(&mut self.taken.items, messages, is_owed) {
            // A QoS 1 or 2 message is gone. If the reason is that the session has ended, close now, so that the client does not get later
            // messages.
            self.skip_to_end();
        }
    }
}

/// Attaches the fetched messages to the first stored items. A missing message is skipped if a later log entry released it (an early
/// acknowledgement, or the end of the session). A missing QoS 1 or 2 message that `is_owed` is unreadable on this node, which ends the
/// connection. Returns whether a QoS 1 or 2 message was skipped.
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
            is_replayed: false,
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
            MailboxItem::AwaitRoutes(_) => "wait".to_owned(),
            MailboxItem::Run { .. } => "run".to_owned(),
            MailboxItem::Close(_) => "close".to_owned(),
            MailboxItem::Stop(stop) => format!("{stop:?}"),
        });
        told.collect()
    }

    #[test]
    fn fetched_messages_keep_their_order_and_a_missing_qos1_message_ends_the_connection() {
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
    fn message_acknowledged_during_the_fetch_is_skipped() {
        let mut items = VecDeque::from([publish(Some(1), 5), publish(Some(2), 6)]);
        assert!(fill(&mut items, vec![None, message("six")], |_| false));
        assert_eq!(told(&items), ["six"]);
    }

    #[test]
    fn failed_fetch_ends_the_connection() {
        let mut items = VecDeque::from([publish(Some(1), 5), publish(Some(2), 6)]);
        fill(&mut items, Vec::new(), |_| true);
        assert_eq!(told(&items), ["NotServing", "NotServing"]);
    }
}
