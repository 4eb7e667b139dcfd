//! Tests that checkpoints are read back unchanged, incrementally and from a stream, and that crashes and damage are handled at every
//! step.

mod transfers;

use bytes::Bytes;
use quartet_broker::{
    Ack, AckKind, Acknowledge, Boot, Broker, ClusterCommand, Command, CommandNumber, Connect,
    ConnectionCommand, ConnectionId, Effect, Effects, FilterRequest, LogIndex, Message, MessageHandle,
    NEWEST_CLUSTER_VERSION, NodeId, NodeUp, Origin, Principal, Publish, PublishVerdict, ServerPacket,
    SessionSlot, Settings, Subscribe, Timestamp, Upgrade,
};
use quartet_packet::{
    PacketId, PublishProperties, QoS, ReasonCode, SubscriptionOptions, Topic, TopicFilter, Utf8String,
    Version,
};
use quartet_raft_log::LogId;
use quartet_replica_core::apply::MessageStore;

use super::*;
use crate::state::lock::StateLock;

const CLUSTER: u128 = 0x1234;

fn text(text: String) -> Utf8String {
    Utf8String::from_bytes(Bytes::from(text)).unwrap()
}

const ORIGIN: Origin = Origin { node: NodeId(1), boot: Boot(1) };

/// A test fixture: a broker state and its message store, which the tests change by applying commands.
struct Living {
    applier: StateLock,
    number: u64,
    sessions: Vec<(ConnectionId, SessionSlot)>,
}

impl Living {
    /// Creates a state with connected sessions, queued messages, and handshakes at every step.
    fn new() -> Self {
        let settings = Settings { maximum_inflight: 2, ..Settings::default() };
        let broker = Broker::new(7, settings);
        let applier = StateLock::new(Applier::at(broker, MessageStore::default(), None, Default::default()));
        let mut living = Self { applier, number: 0, sessions: Vec::new() };
        living.apply(ClusterCommand::NodeUp(NodeUp { origin: ORIGIN }));
        for serial in 1..=4 {
            living.connect(serial, &format!("client-{serial}"));
        }
        for at in 1..4 {
            living.subscribe(at, "a/+");
        }
        for packet_id in 1..=8 {
            living.publish(packet_id);
        }
        living.acknowledge(1);
        living
    }

    fn apply(&mut self, command: impl Into<Command>) -> Effects {
        let command = command.into();
        let mut applier = self.applier.lock();
        let applier = &mut *applier;
        let index = applier.broker.index().0 + 1;
        applier.broker.begin_entry(LogIndex(index), Timestamp(1000 + index));
        let mut effects = Effects::all();
        if command.connection().is_some() {
            self.number += 1;
            applier.broker.admit(ORIGIN, CommandNumber(self.number));
        }
        applier.broker.apply(command, &mut effects);
        applier.broker.end_entry(&mut effects);
        for effect in &effects {
            match effect {
                Effect::Store { handle, message } => applier.messages.store(*handle, message.clone()),
                Effect::Release { handle } => applier.messages.release(*handle),
                Effect::Spill { backlog, position: place, delivery } => {
                    applier.messages.backlog.add_item(*backlog, *place, delivery)
                }
                _ => {}
            }
        }
        applier.last_applied = Some(LogId::new_term_index(2, index));
        effects
    }

    fn connect(&mut self, serial: u64, client: &str) {
        let connection = ConnectionId { node: ORIGIN.node, boot: ORIGIN.boot, serial };
        let connect = Connect {
            connection,
            read_at: self.applier.lock().broker.index(),
            client_id: text(client.to_owned()),
            principal: Principal(text("p".to_owned())),
            version: Version::V5,
            clean_start: false,
            session_expiry: 1000,
            receive_maximum: 10,
            will: None,
            address: None,
            maximum_packet_size: None,
            login: Default::default(),
            grants: Default::default(),
            certificate: None,
        };
        let effects = self.apply(ConnectionCommand::Connect(connect));
        let slot = effects.iter().find_map(|effect| match effect {
            Effect::Send { packet: ServerPacket::ConnAck { session, .. }, .. } => Some(*session),
            _ => None,
        });
        self.sessions.push((connection, slot.unwrap()));
    }

    fn subscribe(&mut self, at: usize, filter: &str) {
        let options = SubscriptionOptions { qos: QoS::ExactlyOnce, ..SubscriptionOptions::default() };
        let filters = vec![FilterRequest::Admit(TopicFilter::try_from(filter).unwrap(), options)];
        let (connection, session) = self.sessions[at];
        let (packet_id, subscription_identifier) = (PacketId::MIN, core::num::NonZeroU32::new(3));
        let subscribe = Subscribe { connection, session, packet_id, subscription_identifier, filters };
        self.apply(ConnectionCommand::Subscribe(subscribe));
    }

    fn publish(&mut self, packet_id: u16) {
        let message = Message {
            topic: Topic::try_from("a/b").unwrap(),
            qos: if packet_id.is_multiple_of(2) { QoS::ExactlyOnce } else { QoS::AtLeastOnce },
            retain: false,
            message_expiry: Some(500),
            properties: PublishProperties::default(),
            payload: Bytes::from(vec![packet_id as u8; 1000]),
            published_by: None,
            id: None,
        };
        let (connection, session) = self.sessions[0];
        let packet_id = PacketId::new(packet_id).unwrap();
        let packet_id = Some(packet_id);
        let publish = Publish {
            connection,
            session,
            packet_id,
            message,
            verdict: PublishVerdict::Admit,
            dup: false,
            key: None,
            marks: Default::default(),
        };
        self.apply(ConnectionCommand::Publish(publish));
    }

    /// The subscriber acknowledges all messages in flight.
    fn acknowledge(&mut self, at: usize) {
        let (connection, session) = self.sessions[at];
        let client = format!("client-{}", at + 1);
        let inflight =
            self.applier.lock().broker.inspect().session(&client).map(|session| session.inflight).unwrap();
        let acks = inflight.iter().map(|(packet_id, message)| Ack {
            kind: match &message.step {
                quartet_broker::Inflight::AwaitingPubAck(_) => AckKind::PubAck,
                quartet_broker::Inflight::AwaitingPubRec(_) => AckKind::PubRec,
                quartet_broker::Inflight::AwaitingPubComp => AckKind::PubComp,
            },
            packet_id: *packet_id,
            reason: ReasonCode::Success,
        });
        let acks = acks.collect();
        self.apply(ConnectionCommand::Acknowledge(Acknowledge {
            connection,
            session,
            acks,
            reader_window: None,
        }));
    }

    fn checkpoint(&self, checkpoints: &Checkpoints) -> Meta {
        checkpoints.write(&CheckpointSource { applier: &self.applier, stopped: &|| false }).unwrap().0
    }

    fn is(&self, loaded: &Applier) {
        let applier = self.applier.lock();
        assert_eq!(loaded.broker, applier.broker);
        assert_eq!(loaded.broker.recompute_digest(), applier.broker.digest());
        assert_eq!(loaded.last_applied, applier.last_applied);
    }
}

fn open(dir: &Path) -> (Checkpoints, Applier) {
    Checkpoints::open(dir, CLUSTER, Arc::default(), true, MemoryShares::default()).unwrap()
}

/// Copies a directory as a crash would leave it. Files that vanish during the copy are skipped, because an old database may be removed
/// meanwhile.
fn copy(from: &Path, to: &Path) {
    let copied = fs::metadata(from).and_then(|found| {
        if !found.is_dir() {
            return fs::copy(from, to).map(drop);
        }
        fs::create_dir_all(to)?;
        fs::read_dir(from)?
            .try_for_each(|entry| entry.map(|entry| copy(&entry.path(), &to.join(entry.file_name()))))
    });
    assert!(copied.as_ref().err().is_none_or(|error| error.kind() == io::ErrorKind::NotFound), "{copied:?}");
}

/// Transfers a checkpoint. `each` is called after every chunk.
fn transfer(from: &Checkpoints, to: &Checkpoints, mut each: impl FnMut()) -> (Meta, ReceivedCheckpoint) {
    let mut incoming = to.receive().unwrap();
    let mut head = None;
    send(&from.database().unwrap(), |part| {
        match part {
            SnapshotPart::Head(sent, _) => head = Some(sent),
            SnapshotPart::Chunk(chunk) => {
                for bytes in chunk.chunks(5000) {
                    incoming.write(bytes).unwrap();
                }
                each();
            }
        }
        true
    })
    .unwrap();
    (meta(&head.unwrap()), incoming.finish().unwrap())
}

#[test]
fn incremental_checkpoints_write_few_rows_and_restore_the_whole_state() {
    let dir = tempfile::tempdir().unwrap();
    let mut living = Living::new();
    let statistics = living.applier.lock().broker.statistics();
    assert!(
        statistics.queued_messages > 0 && statistics.inflight > 0 && statistics.unreleased > 0,
        "{statistics:?}"
    );
    let (checkpoints, empty) = open(dir.path());
    assert!(empty.last_applied.is_none() && checkpoints.newest().is_none());
    living.checkpoint(&checkpoints);
    let first = checkpoints.counters.checkpoint_rows.get();
    for round in 0..20 {
        living.publish(100 + round);
        living.acknowledge(1 + usize::from(round % 3));
        if round % 5 == 0 {
            living.connect(10 + u64::from(round), "client-1");
            living.sessions[0] = living.sessions.pop().unwrap();
        }
        let meta = living.checkpoint(&checkpoints);
        assert_eq!(meta.last_log_id, living.applier.lock().last_applied);
        living.is(&checkpoints.load_newest().unwrap());
    }
    let later = checkpoints.counters.checkpoint_rows.get() - first;
    assert!(later < 20 * first / 2, "{later} rows in 20 checkpoints; {first} in the first");
    drop(checkpoints);
    let (_, loaded) = open(dir.path());
    living.is(&loaded);
    // All queued messages are still there, and are read from disk.
    let other = tempfile::tempdir().unwrap();
    copy(dir.path(), other.path());
    let (checkpoints, _) = open(other.path());
    for handle in loaded.broker.messages() {
        assert!(matches!(loaded.messages.get(handle), quartet_replica_core::apply::MessageLocation::Disk(_)));
        assert_eq!(checkpoints.database().unwrap().message(handle).unwrap().unwrap().payload.len(), 1000);
    }
    assert_eq!(checkpoints.database().unwrap().message(MessageHandle(1 << 40)).unwrap(), None);
}

#[test]
fn changes_during_the_write_are_not_part_of_a_checkpoint() {
    let dir = tempfile::tempdir().unwrap();
    let mut living = Living::new();
    let (checkpoints, _) = open(dir.path());
    living.checkpoint(&checkpoints);
    living.publish(50);
    let before = living.applier.lock().broker.clone();
    let next = living.applier.lock().broker.next_message();
    let (mut changes, deleted) = {
        let mut applier = living.applier.lock();
        (applier.broker.begin_changes(), applier.messages.begin(next))
    };
    let head = CheckpointHead::of(&living.applier.lock(), CLUSTER);
    living.acknowledge(1);
    living.acknowledge(2);
    living.acknowledge(3);
    living.publish(51);
    let database = checkpoints.database().unwrap();
    let mut batch = database.batch();
    let mut messages = Vec::new();
    loop {
        let mut applier = living.applier.lock();
        let more = applier.broker.more_changes(1, &mut changes) | applier.messages.fetch(1, &mut messages);
        if !more {
            break;
        }
    }
    changes.drain(|change| batch.change(&change));
    deleted.into_iter().for_each(|handle| batch.delete_message(handle));
    messages.iter().for_each(|(handle, message)| batch.message(*handle, message));
    batch.head(&head);
    database.write(batch).unwrap();
    living.applier.lock().messages.written();
    let loaded = checkpoints.load_newest().unwrap();
    assert_eq!(loaded.broker, before);
    database.snapshot().check_messages(&loaded).unwrap();
    living.checkpoint(&checkpoints);
    living.is(&checkpoints.load_newest().unwrap());
}

#[test]
fn checkpoint_waits_until_a_state_broken_by_a_panic_is_rebuilt() {
    let dir = tempfile::tempdir().unwrap();
    let mut living = Living::new();
    let (checkpoints, _) = open(dir.path());
    let written = living.checkpoint(&checkpoints);
    living.publish(50);
    living.applier.lock().torn = true;
    let stopped = checkpoints.write(&CheckpointSource { applier: &living.applier, stopped: &|| true });
    assert!(matches!(stopped, Err(Error::Stopped)));
    assert_eq!(checkpoints.newest().unwrap().0, written);
    // The state is rebuilt from the database, and the waiting checkpoint is made from the new state.
    std::thread::scope(|scope| {
        let waiting = scope
            .spawn(|| checkpoints.write(&CheckpointSource { applier: &living.applier, stopped: &|| false }));
        let rebuilt = checkpoints.load_newest().unwrap();
        assert_eq!(meta(&CheckpointHead::of(&rebuilt, CLUSTER)), written);
        *living.applier.lock() = rebuilt;
        assert_eq!(waiting.join().unwrap().unwrap().0, written);
    });
}

#[test]
fn a_snapshot_is_installed_completely_or_not_at_all() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let crashes = tempfile::tempdir().unwrap();
    let (ahead, _) = open(from.path());
    let mut living = Living::new();
    living.checkpoint(&ahead);
    for id in 20..120 {
        living.publish(id);
        living.acknowledge(2);
    }
    living.checkpoint(&ahead);
    let (behind, _) = open(to.path());
    let old = Living::new();
    old.checkpoint(&behind);
    let mut copies = 0;
    let mut crash = |what: &str| {
        copies += 1;
        let copied = crashes.path().join(format!("{copies}-{what}"));
        copy(to.path(), &copied);
        (what.to_owned(), copied)
    };
    let mut found = Vec::new();
    let (sent, received) = transfer(&ahead, &behind, || found.push(crash("amid the rows")));
    found.push(crash("received"));
    directory::write_part(to.path(), received.contents_number()).unwrap();
    found.push(crash("before the rename"));
    let adopted = behind.adopt(&sent, &received).unwrap();
    living.is(&adopted);
    found.push(crash("installed"));
    // The directory of the old database may still exist, completely or in part.
    let (_, last) = found.last().unwrap();
    let (what, partly) = ("partly removed".to_owned(), crashes.path().join("partly"));
    copy(last, &partly);
    fs::create_dir_all(partly.join("1")).unwrap();
    fs::write(partly.join("1").join("000007.sst"), b"half").unwrap();
    found.push((what, partly));
    assert!(found.len() >= 5, "{found:?}");
    for (what, copied) in found {
        let (checkpoints, loaded) = open(&copied);
        if what == "installed" || what == "partly removed" {
            living.is(&loaded);
        } else {
            old.is(&loaded);
        }
        assert_eq!(fs::read_dir(&copied).unwrap().count(), 2, "{what}: CURRENT and one database");
        // After the simulated crash, the node can still receive a snapshot.
        let (again, received) = transfer(&ahead, &checkpoints, || ());
        living.is(&checkpoints.adopt(&again, &received).unwrap());
    }
    // The installed state can be changed and checkpointed further.
    *living.applier.lock() = adopted;
    living.publish(200);
    living.checkpoint(&behind);
    drop(behind);
    living.is(&open(to.path()).1);
}

#[test]
fn an_incomplete_or_damaged_stream_is_refused() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (ahead, _) = open(from.path());
    Living::new().checkpoint(&ahead);
    let (behind, _) = open(to.path());
    let mut bytes = Vec::new();
    send(&ahead.database().unwrap(), |part| {
        if let SnapshotPart::Chunk(chunk) = part {
            bytes.extend_from_slice(&chunk);
        }
        true
    })
    .unwrap();
    let receive = |bytes: &[u8]| {
        let mut incoming = behind.receive().unwrap();
        incoming.write(bytes)?;
        incoming.finish().map(drop)
    };
    receive(&bytes).unwrap();
    assert!(receive(&bytes[..bytes.len() - 1]).is_err(), "the end is missing");
    assert!(receive(&[&bytes[..], &[0]].concat()).is_err(), "more than all of it");
    for at in (0..bytes.len()).step_by(bytes.len() / 60) {
        let mut damaged = bytes.clone();
        damaged[at] ^= 0x10;
        let error = receive(&damaged).unwrap_err();
        assert!(matches!(error, Error::SnapshotTransfer { .. }), "byte {at}: {error}");
    }
    assert_eq!(fs::read_dir(to.path()).unwrap().count(), 2, "nothing of those is left behind");
    let hung_up = send(&ahead.database().unwrap(), |_| false);
    assert!(hung_up.unwrap_err().to_string().contains("hung up"));
}

#[test]
fn open_rejects_another_clusters_checkpoint_or_a_bad_current_file() {
    let dir = tempfile::tempdir().unwrap();
    let (checkpoints, _) = open(dir.path());
    Living::new().checkpoint(&checkpoints);
    drop(checkpoints);
    let other = Checkpoints::open(dir.path(), CLUSTER + 1, Arc::default(), true, MemoryShares::default())
        .err()
        .unwrap();
    assert!(other.to_string().contains("is of cluster"), "{other}");
    for harm in [
        |path: &Path| fs::write(path, "quartet 1 9 00000000\n").unwrap(),
        |path: &Path| fs::remove_file(path).unwrap(),
    ] {
        harm(&dir.path().join("CURRENT"));
        let error = Checkpoints::open(dir.path(), CLUSTER, Arc::default(), true, MemoryShares::default())
            .err()
            .unwrap();
        assert!(error.to_string().contains("CURRENT") && error.to_string().contains("rebuild"), "{error}");
    }
}

/// While an external reader has a checkpoint open, the node may keep running and delete the blob files with its messages.
#[test]
fn an_outside_reader_can_read_messages_that_the_node_has_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let (checkpoints, _) = open(dir.path());
    let mut living = Living::new();
    living.checkpoint(&checkpoints);
    let database = checkpoints.database().unwrap();
    database.merge();
    let blobs = || {
        let files = fs::read_dir(database.path()).unwrap().map(|file| file.unwrap().path());
        files.filter(|path| path.extension().is_some_and(|e| e == "blob")).collect::<Vec<_>>()
    };
    let held = blobs();
    assert!(!held.is_empty());
    let (seen, _) = open_read_only(dir.path()).unwrap().unwrap();

    // Messages are delivered and deleted, and others arrive.
    let begun = std::time::Instant::now();
    for packet_id in 100.. {
        living.publish(packet_id);
        (1..4).for_each(|at| living.acknowledge(at));
        living.checkpoint(&checkpoints);
        database.merge();
        if blobs().iter().all(|blob| !held.contains(blob)) {
            break;
        }
        assert!(begun.elapsed().as_secs() < 60, "no garbage is collected");
    }
    let loaded = seen.snapshot().load(CLUSTER).unwrap().unwrap();
    let messages: Vec<_> = loaded.broker.messages().collect();
    assert_eq!(messages.len(), 8);
    for handle in messages {
        assert_eq!(seen.message(handle).unwrap().unwrap().payload.len(), 1000);
    }
    let links = seen.opened_at().to_owned();
    drop(seen);
    assert!(links != database.path() && !links.exists(), "{} is left", links.display());
}

#[test]
fn a_surplus_or_missing_row_is_detected() {
    let dir = tempfile::tempdir().unwrap();
    let (checkpoints, _) = open(dir.path());
    let living = Living::new();
    living.checkpoint(&checkpoints);
    let database = checkpoints.database().unwrap();
    let loaded = checkpoints.load_newest().unwrap();
    let handle = loaded.broker.messages().next().unwrap();
    let stored = database.message(handle).unwrap().unwrap();
    let mut batch = database.batch();
    batch.delete_message(handle);
    database.write(batch).unwrap();
    assert!(database.snapshot().check_messages(&loaded).is_err(), "a message is missing");
    let mut batch = database.batch();
    batch.message(handle, &stored);
    batch.message(MessageHandle(u64::MAX), &stored);
    database.write(batch).unwrap();
    assert!(database.snapshot().check_messages(&loaded).is_err(), "a message that nobody refers to");
    let mut batch = database.batch();
    batch.change(&quartet_broker::RowChange::Delete(quartet_broker::RowKey::Session(SessionSlot(0))));
    database.write(batch).unwrap();
    let error = checkpoints.load_newest().err().unwrap();
    assert!(error.to_string().contains("digest"), "{error}");
}

#[test]
fn a_whole_state_is_written_into_a_new_directory() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (checkpoints, _) = open(from.path());
    assert_eq!(fs::read_dir(from.path()).unwrap().count(), 0, "nothing is made before there is something");
    let living = Living::new();
    living.checkpoint(&checkpoints);
    let mut loaded = checkpoints.load_newest().unwrap();
    write_whole(
        to.path(),
        &CheckpointHead::of(&loaded, CLUSTER),
        &mut loaded,
        checkpoints.database().as_deref(),
    )
    .unwrap();
    let (written, again) = open(to.path());
    living.is(&again);
    written.database().unwrap().snapshot().check_messages(&again).unwrap();
}

#[test]
fn checkpoint_of_an_unknown_cluster_version_fails_to_open() {
    let dir = tempfile::tempdir().unwrap();
    let mut living = Living::new();
    let checkpoints =
        Checkpoints::open(dir.path(), CLUSTER, Arc::default(), false, MemoryShares::default()).unwrap().0;
    living.apply(ClusterCommand::Upgrade(Upgrade { cluster_version: NEWEST_CLUSTER_VERSION }));
    living.checkpoint(&checkpoints);
    living.is(&checkpoints.load_newest().unwrap());
    // Apply the upgrade directly to the state, to imitate a later release.
    living.apply(ClusterCommand::Upgrade(Upgrade { cluster_version: NEWEST_CLUSTER_VERSION + 1 }));
    living.checkpoint(&checkpoints);
    drop(checkpoints);
    let opened = Checkpoints::open(dir.path(), CLUSTER, Arc::default(), false, MemoryShares::default());
    assert!(
        matches!(opened.map(|_| ()), Err(Error::Outdated { needed, .. }) if needed == NEWEST_CLUSTER_VERSION + 1)
    );
}
