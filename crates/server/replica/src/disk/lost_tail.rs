//! Finds the messages in a log that the cluster after a fork does not have.
//!
//! The state at the fork may be gone, so this reads commands and does not apply them. In doubt a message counts: the result may have
//! some that a limit refused, or whose acknowledgement never left.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::ops::RangeInclusive;

use quartet_broker::{
    AckKind, ClusterCommand, Command, ConnectionCommand, KeyScope, LogIndex, Message, PublishKey,
    PublishVerdict, SessionSlot,
};
use quartet_packet::{PacketId, QoS, Utf8String};
use quartet_raft_log::Predecessor;

use super::inspect::{ClientTracker, CommandOutcome, DiskInspector, LoggedContent};

/// What a log has after a fork.
pub enum TailItem {
    /// A message.
    Message {
        /// The message's cluster, term, entry and position. Every node of the old cluster gives it the same key.
        key: String,
        /// The message's date, in milliseconds since 1970.
        date: u64,
        /// The message's publisher, if the disk still shows it.
        client_id: Option<Utf8String>,
        /// The user who has sent it over HTTP. The log does not show whether the ACL has allowed it.
        http_user: Option<Utf8String>,
        /// The idempotency key that its publisher gave it, which may have repeated it in the new cluster since.
        original_key: Option<(PublishKey, KeyScope)>,
        /// The message.
        message: Box<Message>,
    },
    /// These entries are purged or damaged.
    Missing(RangeInclusive<u64>),
}

/// Tells new messages from repeated ones. It has an item for each open handshake, and for each request over HTTP in the log.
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
    /// Passes on what this log has after the fork, in order. Blocks.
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
            // Replicated time is the date, unless a clock was corrected.
            let date = time_of_fork.map_or(time, |then| fork.date + time.saturating_sub(then));
            for logged in commands {
                let (client_id, outcome) = tracker.follow(&logged);
                let counted =
                    logged.command.ok().filter(|_| outcome == CommandOutcome::Counted && !logged.poisoned);
                let http_user = counted.as_ref().and_then(http_user);
                let original_key = counted.as_ref().and_then(|command| original_key(command, &tracker));
                if let Some(message) =
                    counted.and_then(|command| repeats.new_message(command, client_id.as_ref()))
                    && is_lost
                {
                    let key = format!("{:032x}-{term}-{index}-{}", fork.cluster_id, logged.position);
                    each(TailItem::Message {
                        key,
                        date,
                        client_id,
                        http_user,
                        original_key,
                        message: Box::new(message),
                    })?;
                }
            }
        }
        Ok(())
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

fn http_user(command: &Command) -> Option<Utf8String> {
    let Command::Cluster(ClusterCommand::PublishOnce(publish)) = command else { return None };
    publish.login.as_ref().and(publish.message.published_by.as_ref()).map(|by| by.user.clone())
}
