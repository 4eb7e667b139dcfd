//! Reads a backup once: it checks every checksum and row, and counts the contents.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use quartet_broker::{Collector, LogIndex, NEWEST_CLUSTER_VERSION, NodeId, RegistryRow, Row};
use quartet_codec::backlog::PIECE;
use quartet_codec::message::decode_message;
use quartet_codec::rows::{HEAD_KEY, cluster_version, decode_row};

use super::backlog_check::BacklogCheck;
use super::title::{BackupTitle, LONGEST, none};
use crate::Error;
use crate::disk::checkpoint::CheckpointHead;
use crate::disk::checkpoint::{RowFamily, SnapshotReader, StreamFamily};
use crate::tick::wall_clock;

/// The exclusive upper bound on a session's slot (its index in the session table). The table extends to the highest slot even if few
/// sessions are left, and takes 2 GiB at this bound. A real cluster only gets there with that many sessions at once, in more than 70 GiB of
/// memory per node.
const SLOTS: u32 = 1 << 25;

/// The exclusive upper bound on counters in a backup. Counting a million a second would take two thousand years to reach it.
const COUNTED: u64 = 1 << 56;

/// A summary of a backup: its origin, and counts of what it contains.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupContents {
    /// The release that wrote the backup.
    pub release: String,
    /// When the backup was made, in milliseconds since 1970 by the clock of its node.
    pub made: u64,
    /// The backup's size in bytes.
    pub bytes: u64,
    /// The id of the cluster that was backed up.
    pub cluster_id: u128,
    /// The term and index of the last log entry that the backup includes.
    pub last: (u64, LogIndex),
    /// The cluster's members when the backup was made, ordered by id.
    pub members: Vec<(NodeId, String)>,
    /// The cluster version in force when the backup was made.
    pub cluster_version: u16,
    /// The number of sessions.
    pub sessions: u64,
    /// Subscriptions of all sessions.
    pub subscriptions: u64,
    /// Messages queued for sessions and shared subscriptions.
    pub queued_messages: u64,
    /// Open QoS 1 and QoS 2 handshakes for messages to clients.
    pub inflight: u64,
    /// Open QoS 2 handshakes for messages from clients.
    pub unreleased: u64,
    /// Retained messages, without those of `$SYS`.
    pub retained_messages: u64,
    /// The number of users. The backup contains their password hashes.
    pub users: u64,
    /// The number of API tokens.
    pub tokens: u64,
    /// The number of messages in streams.
    pub stream_messages: u64,
    /// The number of delayed messages.
    pub delayed_messages: u64,
    /// The number of ACL rules; `None` if there is no ACL.
    pub access_rules: Option<u64>,
}

impl BackupContents {
    /// The age of the backup, by this machine's clock.
    #[must_use]
    pub fn age(&self) -> Duration {
        Duration::from_millis(wall_clock().0.saturating_sub(self.made))
    }

    /// Refuses a state with a cluster version that this release does not know.
    pub(super) fn check_cluster_version(&self) -> Result<(), Error> {
        if self.cluster_version <= NEWEST_CLUSTER_VERSION {
            return Ok(());
        }
        let Self { cluster_version, release, .. } = self;
        let what = format!(
            "the backup's cluster was at behaviour {cluster_version}, this release knows {NEWEST_CLUSTER_VERSION}"
        );
        let what = format!("{what}: it was made by {release}");
        Err(Error::Backup { what, remedy: "restore it with that release, or a later one" })
    }
}

/// Checks a backup while its bytes arrive.
#[derive(Default)]
pub struct BackupExaminer {
    /// Buffers the backup's first line until it is complete.
    line: BytesMut,
    titled: bool,
    reader: SnapshotReader,
    /// Length of the first line in bytes.
    offset: u64,
    backlogs: BacklogCheck,
    contents: BackupContents,
}

impl BackupExaminer {
    /// Checks the next chunk of the backup. Chunks may be split at any byte.
    ///
    /// # Errors
    /// [`Error::Backup`] with the position, as soon as something is wrong.
    pub fn push(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.take(bytes).map(drop)
    }

    /// Like [`push`](Self::push). Returns the bytes that come after the first line.
    pub(super) fn take<'a>(&mut self, bytes: &'a [u8]) -> Result<&'a [u8], Error> {
        self.contents.bytes += bytes.len() as u64;
        let rest = if self.titled { bytes } else { self.title(bytes)? };
        self.reader.push(rest);
        loop {
            let at = self.offset + self.reader.place();
            let wrong = |why: String| none(format!("from byte {at} on: {why}"));
            let Some(record) = self.reader.next().map_err(wrong)? else { return Ok(rest) };
            if let Err(why) = self.count(record.family, &record.key, record.value) {
                // The row may be unreadable because it is from a later cluster version. If so, report that instead of damage.
                self.contents.check_cluster_version()?;
                return Err(wrong(why));
            }
        }
    }

    /// Ends the check after the last chunk, and returns the backup's summary.
    ///
    /// # Errors
    /// [`Error::Backup`] if the backup is incomplete.
    pub fn finish(self) -> Result<BackupContents, Error> {
        if self.titled && self.reader.is_complete() {
            return self.backlogs.finish().map(|()| self.contents).map_err(none);
        }
        Err(none(format!("it ends early, after {} bytes", self.contents.bytes)))
    }

    /// Reads the first line. Returns the bytes after it.
    fn title<'a>(&mut self, bytes: &'a [u8]) -> Result<&'a [u8], Error> {
        let end = bytes.iter().position(|byte| *byte == b'\n');
        self.line.extend_from_slice(&bytes[..end.unwrap_or(bytes.len())]);
        if end.is_some() || self.line.len() > LONGEST {
            let BackupTitle { release, made } = BackupTitle::read(&self.line)?;
            (self.contents.release, self.contents.made) = (release, made);
            self.titled = true;
            self.offset = self.line.len() as u64 + 1;
        }
        Ok(end.map_or(&[], |end| &bytes[end + 1..]))
    }

    fn count(&mut self, family: StreamFamily, key: &[u8], value: Bytes) -> Result<(), String> {
        let contents = &mut self.contents;
        if family == StreamFamily::Blocks {
            return self.backlogs.block(key, value);
        }
        if family == RowFamily::Messages.into() {
            return decode_message(value).map(drop).map_err(|error| error.to_string());
        }
        if key.first() == Some(&PIECE) {
            return self.backlogs.piece(key, &value);
        }
        if key == HEAD_KEY {
            let head = CheckpointHead::decode(value).map_err(|error| error.to_string())?;
            let nodes = head.membership.membership().nodes().map(|(node, _)| *node);
            let last = head.last_log_id.iter().flat_map(|last| [last.leader_id.term, last.index]);
            countable(nodes.chain(last))?;
            contents.cluster_id = head.cluster_id;
            contents.last =
                head.last_log_id.map_or((0, LogIndex(0)), |last| (last.leader_id.term, LogIndex(last.index)));
            let members = head.membership.membership().nodes();
            contents.members = members.map(|(node, member)| (NodeId(*node), member.name.clone())).collect();
            return Ok(());
        }
        if let Some(needed) = cluster_version(key, &value).map_err(|error| error.to_string())? {
            contents.cluster_version = needed;
        }
        let row = decode_row(key, value).map_err(|error| error.to_string())?;
        let on_disk = self.backlogs.row(&row)?;
        match row {
            Row::Registry(row) => {
                contents.users += u64::from(matches!(row, RegistryRow::User(_)));
                contents.tokens += u64::from(matches!(row, RegistryRow::Token(_)));
            }
            Row::Header(header) => {
                let nodes = header.streams.iter().map(|(node, _)| node.0);
                let next = [header.index.0, header.next_message.0, header.next_group.0, header.next_retained];
                countable(nodes.chain(next))?;
            }
            Row::Access(access) => {
                contents.access_rules = access.list.is_loaded().then(|| access.list.len() as u64);
            }
            Row::Session(session) if session.slot.0 >= SLOTS => {
                return Err(format!("a session in slot {}: no cluster holds so many", session.slot.0));
            }
            Row::Session(session) if session.ending => {}
            Row::Session(session) => {
                contents.sessions += 1;
                contents.queued_messages = contents.queued_messages.saturating_add(on_disk);
                contents.subscriptions += session.subscriptions.len() as u64;
                contents.inflight += session.inflight.len() as u64;
                contents.unreleased += session.unreleased.len() as u64;
            }
            Row::Queued { .. } | Row::Waiting { .. } => contents.queued_messages += 1,
            Row::Retained(part) => {
                let shown = !part.topic.as_str().starts_with("$SYS");
                contents.retained_messages += u64::from(shown);
            }
            Row::Group(_) => contents.queued_messages = contents.queued_messages.saturating_add(on_disk),
            Row::Collector(_, collector) => match &*collector {
                Collector::Stream(_) => {
                    contents.stream_messages = contents.stream_messages.saturating_add(on_disk)
                }
                Collector::Queue(queue) => {
                    contents.queued_messages =
                        contents.queued_messages.saturating_add(queue.jobs()).saturating_add(queue.kept())
                }
            },
            Row::Delayed(message) => {
                countable([message.number])?;
                contents.delayed_messages += 1;
            }
            Row::DeadLetter(letter) => countable([letter.number])?,
            Row::QueueRules(_)
            | Row::Ended { .. }
            | Row::UsedKey(..)
            | Row::KeyBatch(_)
            | Row::LinkNote(..) => {}
        }
        Ok(())
    }
}

/// Refuses numbers that no cluster reaches: counting further from them could overflow.
pub(super) fn countable(numbers: impl IntoIterator<Item = u64>) -> Result<(), String> {
    match numbers.into_iter().find(|number| *number >= COUNTED) {
        None => Ok(()),
        Some(number) => Err(format!("it has counted up to {number}, as no cluster does")),
    }
}

#[cfg(test)]
mod tests {
    use quartet_broker::{
        Boot, Broker, ClusterCommand, CommandNumber, Connect, ConnectionCommand, ConnectionId, Effects,
        NodeUp, Origin, Principal, RowKey, SessionPart, SessionSlot, Settings, Timestamp,
    };
    use quartet_packet::{Utf8String, Version};

    use super::*;
    use quartet_codec::rows::{put_key, put_row};

    /// Builds the start of a backup whose first row has this key and value.
    fn of_row(key: &[u8], value: &[u8]) -> Vec<u8> {
        let mut body = vec![RowFamily::State.number(), 0, u8::try_from(key.len()).expect("a short key")];
        body.extend(key);
        body.extend(value);
        let title = BackupTitle { release: "9.1.0".to_owned(), made: 1 };
        let length = u32::try_from(body.len()).expect("short").to_be_bytes();
        let checksum = crc32fast::hash(&body).to_be_bytes();
        [title.line().as_bytes(), &[1], &length, &checksum, &body[..]].concat()
    }

    /// A state with one session.
    fn broker() -> Broker {
        let origin = Origin { node: NodeId(1), boot: Boot(1) };
        let mut broker = Broker::new(9, Settings::default());
        broker.begin_entry(LogIndex(1), Timestamp(1));
        broker.apply(ClusterCommand::NodeUp(NodeUp { origin }), &mut Effects::all());
        broker.admit(origin, CommandNumber(1));
        let connect = Connect {
            connection: ConnectionId { node: origin.node, boot: origin.boot, serial: 1 },
            read_at: LogIndex(1),
            client_id: Utf8String::try_from("client").expect("a client id"),
            principal: Principal(Utf8String::default()),
            version: Version::V5,
            clean_start: false,
            session_expiry: 60,
            receive_maximum: 10,
            will: None,
            address: None,
            maximum_packet_size: None,
            login: Default::default(),
            grants: Default::default(),
            certificate: None,
        };
        broker.apply(ConnectionCommand::Connect(connect), &mut Effects::all());
        broker
    }

    /// A huge session slot or node id would make a restore run out of memory or panic.
    #[test]
    fn backup_with_a_huge_session_slot_or_node_id_is_rejected() {
        let examine = |key: RowKey, row: Row| {
            let (mut name, mut value) = (Vec::new(), BytesMut::new());
            put_key(&key, &mut name);
            put_row(&row, &mut value);
            BackupExaminer::default().push(&of_row(&name, &value)).map_err(|error| error.to_string())
        };
        let parts = broker().freeze().parts();
        let in_slot = |slot| {
            let part = SessionPart { slot: SessionSlot(slot), ..parts.sessions[0].clone() };
            examine(RowKey::Session(part.slot), Row::Session(part))
        };
        assert_eq!(in_slot(SLOTS - 1), Ok(()), "all others may be gone");
        let refused = in_slot(4_000_000_000).expect_err("too high");
        assert!(
            refused.contains("not a complete backup") && refused.contains("slot 4000000000"),
            "{refused}"
        );

        let of_node = |node| {
            let mut header = parts.header.clone();
            header.streams[0].0 = NodeId(node);
            examine(RowKey::Header, Row::Header(header))
        };
        assert_eq!(of_node(4711), Ok(()));
        assert!(of_node(u64::MAX).expect_err("too high").contains("counted up to"));
    }

    #[test]
    fn backup_from_a_later_release_is_reported_as_newer_not_as_damaged() {
        let refused = |cluster_version: u16| {
            // A header row in which only the cluster version can be decoded.
            let cluster_version = u8::try_from(cluster_version).expect("one byte long as an integer");
            let header = [0, 0, 0, 0, 0, 0, 0, 0, cluster_version, 0xFF];
            let error = BackupExaminer::default().push(&of_row(&[1], &header)).expect_err("it does not read");
            error.to_string()
        };
        let later = refused(NEWEST_CLUSTER_VERSION + 1);
        assert!(later.contains("made by 9.1.0") && later.contains("restore it with that release"), "{later}");
        assert!(refused(NEWEST_CLUSTER_VERSION).contains("not a complete backup"), "damage is damage");
    }
}
