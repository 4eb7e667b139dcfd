//! A connection without a socket, through which a link (a bridge to another system) or an HTTP request receives the results of its Raft
//! commands.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{ClusterCommand, ConnectionId, ServerPacket};
use quartet_link::error::ForbiddenMessage;
use quartet_packet::{PublishProperties, Topic, sparkplug};

use crate::context::ClientContext;
use crate::mailbox::{Mailbox, MailboxItem};

/// An unanswered command is proposed again after this time, because a leader change may have lost it.
const PROPOSE_AGAIN: Duration = Duration::from_secs(1);
/// Total time to wait for a command's answer, long enough for several leader elections.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Messages smaller than this many bytes stay in memory while `pick` skips them. Even a full in-flight window of them takes little memory.
const SMALL: usize = 4 << 10;

/// A connection without a socket, which the node itself drives.
pub struct InternalConnection {
    context: Arc<ClientContext>,
    /// The id that identifies this connection in Raft commands.
    pub id: ConnectionId,
    mailbox: Arc<Mailbox>,
    /// Items taken from the mailbox, but not processed yet.
    pub(crate) items: VecDeque<MailboxItem>,
}

impl InternalConnection {
    /// Opens a connection with a mailbox of its own.
    pub fn new(context: &Arc<ClientContext>) -> Self {
        let (id, mailbox) =
            (context.next_id(), Arc::new(Mailbox::new(&quartet_connection::Config::default())));
        // Mark the connection as drained: it has no socket, so a takeover has no input to wait for.
        mailbox.finish.end();
        context.mailboxes.insert(id.serial, Arc::clone(&mailbox));
        Self { context: Arc::clone(context), id, mailbox, items: VecDeque::new() }
    }

    /// Proposes a command, repeating it until the mailbox has an item, and returns that item's packet. `None` on a timeout, or if the item
    /// is not a packet.
    pub async fn ask(&mut self, command: &ClusterCommand) -> Option<ServerPacket> {
        for _ in 0..ANSWER_TIMEOUT.as_millis() / PROPOSE_AGAIN.as_millis() {
            self.context.replica.propose_cluster(command);
            if tokio::time::timeout(PROPOSE_AGAIN, self.fill()).await.is_ok() {
                break;
            }
        }
        match self.items.pop_front()? {
            MailboxItem::Packet { packet, .. } => Some(packet),
            MailboxItem::Run { .. }
            | MailboxItem::Stored { .. }
            | MailboxItem::AwaitRoutes(_)
            | MailboxItem::Close(_)
            | MailboxItem::Stop(_) => None,
        }
    }

    /// Proposes a command, repeating it until a packet arrives for which `pick` returns `Some`. `None` on a timeout, or if the connection
    /// is closed.
    pub async fn ask_for<T>(
        &mut self,
        command: &ClusterCommand,
        pick: impl Fn(&ServerPacket) -> Option<T>,
    ) -> Option<T> {
        for _ in 0..ANSWER_TIMEOUT.as_millis() / PROPOSE_AGAIN.as_millis() {
            self.context.replica.propose_cluster(command);
            if let Ok(answer) = tokio::time::timeout(PROPOSE_AGAIN, self.pick(&pick)).await {
                return answer;
            }
        }
        None
    }

    /// Waits for the first packet for which `pick` returns `Some`, leaving other items queued. `None` if the connection is closed first.
    pub(crate) async fn pick<T>(&mut self, pick: impl Fn(&ServerPacket) -> Option<T>) -> Option<T> {
        let mut seen = 0;
        loop {
            // Skipped items no longer count against the mailbox's memory limit, so release their larger messages, which the store still
            // has.
            let mut taken = VecDeque::new();
            self.mailbox.take(&mut taken);
            let is_small = |item: &MailboxItem| item.content_bytes() < SMALL;
            self.items.extend(
                taken.into_iter().map(|item| if is_small(&item) { item } else { item.without_message() }),
            );
            if seen == self.items.len() {
                self.mailbox.arrived().await;
            }
            for place in std::mem::replace(&mut seen, self.items.len())..self.items.len() {
                match &self.items[place] {
                    MailboxItem::Packet { packet, .. } if let Some(found) = pick(packet) => {
                        return self.items.remove(place).map(|_| found);
                    }
                    MailboxItem::Packet { .. }
                    | MailboxItem::Run { .. }
                    | MailboxItem::Stored { .. }
                    | MailboxItem::AwaitRoutes(_) => {}
                    MailboxItem::Close(_) | MailboxItem::Stop(_) => return None,
                }
            }
        }
    }

    /// Moves all mailbox items into `items`, waiting until there is at least one. Cancel-safe.
    pub(crate) async fn fill(&mut self) {
        loop {
            let before = self.items.len();
            self.mailbox.take(&mut self.items);
            if self.items.is_empty() {
                self.mailbox.arrived().await;
            } else if self.items.len() == before {
                return;
            }
        }
    }
}

impl Drop for InternalConnection {
    fn drop(&mut self) {
        self.context.mailboxes.remove(self.id.serial);
    }
}

/// Validates the topic and properties of a message from a link or an HTTP request, by the rules that apply to MQTT clients.
pub fn check_message(
    context: &ClientContext,
    topic: &Topic,
    properties: &PublishProperties,
) -> Result<(), ForbiddenMessage> {
    if sparkplug::is_of_broker(topic) && context.replica.read(|broker| broker.settings().sparkplug_aware) {
        return Err(ForbiddenMessage::SparkplugTopic);
    }
    let any_properties = || context.replica.routes().read().control_characters_in_properties();
    if let Some(character) = topic.disallowed().or(properties.disallowed().filter(|_| !any_properties())) {
        return Err(ForbiddenMessage::Character { character });
    }
    let largest = context.reloadable().any_connection().maximum_properties_size;
    if properties.as_bytes().len() > largest as usize {
        return Err(ForbiddenMessage::PropertiesTooLarge { largest });
    }
    Ok(())
}
