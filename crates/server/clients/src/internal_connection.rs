//! A connection without a socket: the address at which a link's runner, or a request over HTTP, gets the effects of its commands.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{ClusterCommand, ConnectionId, ServerPacket};
use quartet_link::error::ForbiddenMessage;
use quartet_packet::{PublishProperties, Topic, sparkplug};

use crate::context::ClientContext;
use crate::mailbox::{Mailbox, MailboxItem};

/// A command without an answer is proposed again after this time: it may be lost with its leader.
const PROPOSE_AGAIN: Duration = Duration::from_secs(1);
/// Longest wait for an answer: it outlasts some elections.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// A whole window of messages below so many bytes takes little memory.
const SMALL: u32 = 4 << 10;

/// A connection without a socket, which the node itself drives.
pub struct InternalConnection {
    context: Arc<ClientContext>,
    /// Its name in the log.
    pub id: ConnectionId,
    mailbox: Arc<Mailbox>,
    /// Taken from the mailbox and not processed yet.
    pub(crate) items: VecDeque<MailboxItem>,
}

impl InternalConnection {
    /// Opens a connection with a mailbox of its own.
    pub fn new(context: &Arc<ClientContext>) -> Self {
        let (id, mailbox) =
            (context.next_id(), Arc::new(Mailbox::new(&quartet_connection::Config::default())));
        // It has no socket to read, so nobody has to wait for that.
        mailbox.finish.end();
        context.mailboxes.insert(id.serial, Arc::clone(&mailbox));
        Self { context: Arc::clone(context), id, mailbox, items: VecDeque::new() }
    }

    /// Proposes a command until the first item comes. `None` if that is no packet, or if nothing comes in time.
    pub async fn ask(&mut self, command: &ClusterCommand) -> Option<ServerPacket> {
        for _ in 0..ANSWER_TIMEOUT.as_millis() / PROPOSE_AGAIN.as_millis() {
            self.context.replica.propose_cluster(command);
            if tokio::time::timeout(PROPOSE_AGAIN, self.fill()).await.is_ok() {
                break;
            }
        }
        match self.items.pop_front()? {
            MailboxItem::Packet { packet, .. } => Some(packet),
            MailboxItem::Stored { .. } | MailboxItem::Close(_) | MailboxItem::Stop(_) => None,
        }
    }

    /// Proposes a command until an answer comes that `pick` takes. `None` if none comes in time.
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

    /// Waits for the first item that `pick` takes, and leaves the others. `None` if the connection is closed before.
    pub(crate) async fn pick<T>(&mut self, pick: impl Fn(&ServerPacket) -> Option<T>) -> Option<T> {
        let mut seen = 0;
        loop {
            // The mailbox no longer bounds what is passed over here, so only the store keeps the larger messages.
            let mut taken = VecDeque::new();
            self.mailbox.take(&mut taken);
            let is_small = |item: &MailboxItem| item.message().is_none_or(|message| message.size() < SMALL);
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
                    MailboxItem::Packet { .. } | MailboxItem::Stored { .. } => {}
                    MailboxItem::Close(_) | MailboxItem::Stop(_) => return None,
                }
            }
        }
    }

    /// Takes everything from the mailbox, and waits until there is an item. Cancelling it loses nothing.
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

/// The rules for topic and properties that a connection checks for its client.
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
