//! Finds the messages that were lost in a *fork* (a recovery or promotion that starts a new cluster): those in the old cluster's log that
//! the new cluster lacks.
//!
//! The state at the fork may be gone, so commands are only read, not applied. Doubtful messages are included: the result may contain some
//! that a limit rejected, or whose acknowledgement was never sent.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::ops::RangeInclusive;

use quartet_broker::{
    AckKind, ClusterCommand, Command, ConnectionCommand, Era, KeyScope, LogIndex, Message, PublishKey,
    PublishVerdict, SavedMessage, SessionSlot,
};
use quartet_packet::{PacketId, QoS, Topic, Utf8String};
use quartet_raft_log::Predecessor;

use super::inspect::{ClientTracker, CommandOutcome, DiskInspector, LoggedContent};

/// An item in an old cluster's log that the cluster which replaced it lacks.
pub enum TailItem {
    /// A published message that the new cluster lacks.
    Message(Box<TailMessage>),
    /// A configuration change, possibly made by an operator, with its date in milliseconds since 1970.
    Change(u64, Box<ClusterCommand>),
    /// These entries are purged or damaged.
    Missing(RangeInclusive<u64>),
}

/// A message that the new cluster lacks.
pub struct TailMessage {
    /// A unique key made of the message's cluster, term, log index and position, and so the same on every node of the old cluster. A
    /// message that was already saved from an earlier cluster keeps the hash of its original key.
    pub key: String,
    /// The message's date, in milliseconds since 1970.
    pub date: u64,
    /// The message's publisher, if the disk still shows it.
    pub client_id: Option<Utf8String>,
    /// The user who published the message, over MQTT or HTTP. The log does not show whether the ACL allowed the message.
    pub user: Option<Utf8String>,
    /// The publisher's idempotency key. The publisher may since have resent the message to the new cluster under this key.
    pub original_key: Option<(PublishKey, KeyScope)>,
    /// The message, with its id.
    pub message: Message,
}

impl TailMessage {
    /// Represents an operator's deletion of a retained message as an empty retained message that has already expired, and so reaches no
    /// subscriber.
    fn deletion(key: String, date: u64, topic: Topic) -> Self {
        let message = Message {
            topic,
            qos: QoS::AtLeastOnce,
            retain: true,
            message_expiry: Some(0),
            properties: Default::default(),
            payload: Default::default(),
            published_by: None,
            id: None,
        };
        Self { key, date, client_id: None, user: None, original_key: None, message }
    }
}

impl From<SavedMessage> for TailMessage {
    fn from(
        SavedMessage { position_hash: place, key, has_known_user: is_judged, message }: SavedMessage,
    ) -> Self {
        let by = message.published_by.as_deref().cloned().unwrap_or_default();
        Self {
            key: format!("{:032x}", u128::from_be_bytes(place.0)),
            date: by.saved_at.unwrap_or_default().0,
            client_id: Some(by.client_id),
            user: is_judged.then_some(by.user),
            original_key: key,
            message,
        }
    }
}

/// Distinguishes new messages in the log from retransmissions. It remembers each open QoS 2 handshake and the key of each HTTP request.
#[derive(Default)]
struct Repeats {
    open: BTreeMap<(SessionSlot, PacketId), u64>,
    keys: BTreeSet<[u8; 16]>,
    hasher: RandomState,
}

impl Repeats {
    fn new_message(&mut self, command: Command, client_id: Option<&Utf8String>) -> Option<Message> {
        match command {
            Command::Connection(ConnectionCommand::Publish(publish))
                if publish.verdict == PublishVerdict::Admit =>
            {
                let content = self.hasher.hash_one((
                    client_id,
                    &publish.key,
                    &publish.message.topic,
                    &publish.message.payload,
                ));
                let held = publish
                    .packet_id
                    .filter(|_| publish.message.qos == QoS::ExactlyOnce)
                    .and_then(|id| self.open.insert((publish.session, id), content));
                (!publish.dup || held != Some(content)).then_some(publish.message)
            }
            Command::Connection(ConnectionCommand::Acknowledge(answers)) => {
                for ack in answers.acks.iter().filter(|ack| ack.kind == AckKind::PubRel) {
                    self.open.remove(&(answers.session, ack.packet_id));
                }
                None
            }

            Command::Cluster(ClusterCommand::PublishOnce(publish)) => {
                self.keys.insert(publish.key.0).then_some(publish.message)
            }
            _ => None,
        }
    }
}

impl DiskInspector {
    /// Calls `each`, in log order, for everything in this log after `fork`, the last entry that the new cluster has. Blocks the thread.
    ///
    /// # Errors
    /// The first error of `each`.
    pub fn lost_tail<E>(
        &self,
        fork: &Predecessor,
        mut each: impl FnMut(TailItem) -> Result<(), E>,
    ) -> Result<(), E> {
        if let Some(purged) = self.log.purged().filter(|purged| *purged > fork.index) {
            each(TailItem::Missing(fork.index + 1..=purged))?;
        }
        let (mut tracker, mut repeats, mut time_of_fork) = (self.client_tracker(), Repeats::default(), None);
        let era = self.era();
        for entry in self.entries(self.reach().map_or(LogIndex(0), |(first, _)| first)) {
            let (term, index) = (entry.term, entry.index.0);
            let (time, commands) = match entry.content {
                LoggedContent::Commands { time, commands } => (time.0, commands),
                LoggedContent::Damaged { last, .. } => {
                    tracker.missed();
                    if last.0 > fork.index {
                        each(TailItem::Missing(index..=last.0))?;
                    }
                    continue;
                }
                LoggedContent::Blank | LoggedContent::Members { .. } => continue,
            };
            let is_lost = fork.lacks(term, index);
            if !is_lost {
                time_of_fork = Some(time);
            }
            // Derive the date from the time elapsed since the fork, because an entry's timestamp differs from the date if a clock was
            // corrected.
            let date = time_of_fork.map_or(time.max(fork.date), |then| fork.date + time.saturating_sub(then));
            for logged in commands {
                let (client_id, outcome) = tracker.follow(&logged);
                let counted =
                    logged.command.ok().filter(|_| outcome == CommandOutcome::Counted && !logged.poisoned);
                let place = || format!("{:032x}-{term}-{index}-{}", fork.cluster_id, logged.position);
                let publishes = match counted {
                    // Report retained deletions only from cluster version 6 on (when `era` is set). Before that, subscribers would receive
                    // them as messages.
                    Some(Command::Cluster(ClusterCommand::RemoveRetained(removed)))
                        if is_lost && era.is_some() =>
                    {
                        for (topic, number) in removed.messages {
                            each(TailItem::Message(
                                TailMessage::deletion(format!("{}-{number}", place()), date, topic).into(),
                            ))?;
                        }
                        continue;
                    }
                    Some(Command::Cluster(ClusterCommand::PublishSaved(saved))) if is_lost => {
                        saved
                            .messages
                            .into_iter()
                            .try_for_each(|saved| each(TailItem::Message(Box::new(saved.into()))))?;
                        continue;
                    }
                    Some(Command::Cluster(
                        change @ (ClusterCommand::ChangeRegistry(_)
                        | ClusterCommand::LoadAccess(_)
                        | ClusterCommand::ChangeLink(_)),
                    )) if is_lost => {
                        each(TailItem::Change(date, change.into()))?;
                        continue;
                    }
                    Some(Command::Cluster(ClusterCommand::PublishBatch(batch))) => batch
                        .messages
                        .into_iter()
                        .map(ClusterCommand::PublishOnce)
                        .map(Command::Cluster)
                        .collect(),
                    Some(command) => vec![command],
                    None => continue,
                };
                for (number, command) in publishes.into_iter().enumerate() {
                    let original_key = original_key(&command, &tracker);
                    let (user, id) = match &command {
                        Command::Cluster(ClusterCommand::PublishOnce(publish)) => (
                            publish
                                .login
                                .as_ref()
                                .and(publish.message.published_by.as_ref())
                                .map(|by| by.user.clone()),
                            era.map(|era| era.of_request(publish.requester, publish.key)),
                        ),
                        _ => (
                            command.connection().and_then(|connection| tracker.user(connection).cloned()),
                            era.zip(logged.from)
                                .map(|(era, (origin, number))| era.of_command(origin, number)),
                        ),
                    };
                    if let Some(message) = repeats.new_message(command, client_id.as_ref())
                        && is_lost
                    {
                        let key = if number == 0 { place() } else { format!("{}-{number}", place()) };
                        let (client_id, message) = (client_id.clone(), Message { id, ..message });
                        each(TailItem::Message(
                            TailMessage { key, date, client_id, user, original_key, message }.into(),
                        ))?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Finds the era (the first part of every message id) used in this log. It changes only when a new cluster is created.
    fn era(&self) -> Option<Era> {
        let mut replay = self.replay(self.replay_start(LogIndex(u64::MAX)).ok()?).ok()?;
        while replay.broker().era().is_none() && replay.step().ok()?.is_some() {}
        replay.broker().era()
    }
}

fn original_key(command: &Command, tracker: &ClientTracker) -> Option<(PublishKey, KeyScope)> {
    match command {
        Command::Connection(ConnectionCommand::Publish(publish)) => {
            let (key, user) =
                (Utf8String::clone(publish.key.as_ref()?), tracker.user(publish.connection)?.clone());
            Some((PublishKey([0; 16]), KeyScope::Mqtt { user, key }))
        }
        Command::Cluster(ClusterCommand::PublishOnce(publish)) => match publish.scope {
            KeyScope::Http | KeyScope::Mqtt { .. } => Some((publish.key, publish.scope.clone())),
            KeyScope::Earlier | KeyScope::Unkeyed => None,
        },
        _ => None,
    }
}
