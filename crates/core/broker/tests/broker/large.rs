//! Tests large tasks, such as cleaning up after a failed node. Each log entry must do only a bounded part, and the task must finish.

use std::collections::BTreeMap;

use bytes::Bytes;
use quartet_broker::{
    Ack, AckKind, Acknowledge, AdvanceTime, Boot, Broker, ClusterCommand, Command, Configure, Connect,
    ConnectionCommand, ConnectionId, Disconnect, Effect, Effects, FilterRequest, LogIndex, Message,
    NEWEST_CLUSTER_VERSION, NodeDown, NodeId, NodeUp, Origin, Principal, Publish, PublishVerdict,
    ServerPacket, SessionSlot, Settings, Subscribe, Timestamp, Upgrade, WhenQueueFull, invariants,
};
use quartet_packet::{
    PacketId, PublishProperties, QoS, ReasonCode, SubscriptionOptions, Topic, TopicFilter, Utf8String,
    Version,
};

const WORK: u32 = 64;
const A: Origin = Origin { node: NodeId(1), boot: Boot(1) };
const B: Origin = Origin { node: NodeId(2), boot: Boot(1) };

/// The maximum number of actions for the node that one step of clean-up may produce. A step is, for example, taking a session offline, or
/// freeing a queued message or a subscription.
const MAX_EFFECTS_PER_UNIT: usize = 2;

struct Cluster {
    broker: Broker,
    index: u64,
    time: u64,
}

type Client = (ConnectionId, SessionSlot);

impl Cluster {
    fn new() -> Self {
        let settings = Settings { work_per_entry: WORK, ..Settings::default() };
        let mut cluster = Self { broker: Broker::new(3, settings), index: 0, time: 0 };
        for origin in [A, B] {
            cluster.entry(Some(ClusterCommand::NodeUp(NodeUp { origin }).into()));
        }
        cluster
    }

    /// Applies one log entry, and returns the resulting packets and other actions. With `None`, the entry only advances time and continues
    /// pending work, such as clean-up.
    fn entry(&mut self, command: Option<Command>) -> Effects {
        let mut effects = Effects::all();
        self.index += 1;
        self.broker.begin_entry(LogIndex(self.index), Timestamp(self.time));
        self.broker.apply(command.unwrap_or(ClusterCommand::AdvanceTime(AdvanceTime).into()), &mut effects);
        self.broker.end_entry(&mut effects);
        effects
    }

    /// Applies empty log entries until all pending clean-up is done, and checks that no entry does too much. Returns the number of entries.
    fn settle(&mut self) -> usize {
        let mut entries = 0;
        while self.broker.has_work() {
            let effects = self.entry(None).len();
            let max_effects = usize::try_from(WORK).expect("small") * MAX_EFFECTS_PER_UNIT;
            assert!(effects <= max_effects, "{effects} effects of one entry");
            entries += 1;
            assert!(entries < 100_000, "background work never ends");
        }
        invariants::check_all(&self.broker).expect("every invariant");
        entries
    }

    fn connect(&mut self, origin: Origin, serial: u64, client: &str, expiry: u32) -> (Client, Effects) {
        let Origin { node, boot } = origin;
        let connection = ConnectionId { node, boot, serial };
        let effects = self.entry(Some(
            ConnectionCommand::Connect(Connect {
                connection,
                read_at: LogIndex(self.index),
                client_id: Utf8String::try_from(client).expect("a client id"),
                principal: Principal(Utf8String::default()),
                version: Version::V5,
                clean_start: false,
                session_expiry: expiry,
                receive_maximum: u16::MAX,
                will: None,
                address: None,
                maximum_packet_size: None,
                login: Default::default(),
                grants: Default::default(),
                certificate: None,
            })
            .into(),
        ));
        let slot = effects.iter().find_map(|effect| match effect {
            Effect::Send { packet: ServerPacket::ConnAck { session, .. }, .. } => Some(*session),
            _ => None,
        });
        ((connection, slot.expect("a CONNACK")), effects)
    }

    fn subscribe(&mut self, (connection, session): Client, filters: impl Iterator<Item = String>) {
        let options = SubscriptionOptions::new(QoS::ExactlyOnce);
        let request = |filter: String| {
            FilterRequest::Admit(TopicFilter::try_from(filter.as_str()).expect("a filter"), options)
        };
        self.entry(Some(
            ConnectionCommand::Subscribe(Subscribe {
                connection,
                session,
                packet_id: PacketId::MIN,
                subscription_identifier: None,
                filters: filters.map(request).collect(),
            })
            .into(),
        ));
    }

    fn publish(&mut self, (connection, session): Client, topic: &str, payload: u64) -> Effects {
        self.entry(Some(
            ConnectionCommand::Publish(Publish {
                connection,
                session,
                packet_id: Some(PacketId::MIN),
                message: Message {
                    topic: Topic::try_from(topic).expect("a topic"),
                    qos: QoS::AtLeastOnce,
                    retain: false,
                    message_expiry: None,
                    properties: PublishProperties::default(),
                    payload: Bytes::from(payload.to_string()),
                    published_by: None,
                    id: None,
                },
                verdict: PublishVerdict::Admit,
                dup: false,
                key: None,
                marks: Default::default(),
            })
            .into(),
        ))
    }
}

#[test]
fn connections_of_a_failed_node_are_cleaned_up_in_bounded_steps() {
    let mut cluster = Cluster::new();
    for serial in 1..=2_000 {
        let expiry = if serial % 2 == 0 { 0 } else { 60 };
        let (client, _) = cluster.connect(A, serial, &format!("client {serial}"), expiry);
        cluster.subscribe(client, ["t".into(), format!("own/{serial}")].into_iter());
    }
    let (publisher, _) = cluster.connect(B, 1, "publisher", 60);
    cluster.entry(Some(ClusterCommand::NodeDown(NodeDown { origin: A }).into()));
    let before = cluster.broker.statistics();
    assert!(before.connected > 1_800, "one entry is not all: {before:?}");
    let sent = cluster.publish(publisher, "t", 1);
    let to_a = |effect: &&Effect| matches!(effect, Effect::Send { to, .. } if to.origin() == A);
    assert_eq!(sent.iter().filter(to_a).count(), 0, "nothing is sent to an ended boot");
    assert!(cluster.settle() > 20);
    let after = cluster.broker.statistics();
    assert_eq!((after.sessions, after.connected, after.ending), (1_001, 1, 0));
    assert_eq!(after.subscriptions, 2_000, "two of each kept session");
    assert_eq!(after.queued_messages, 1_000, "the kept ones have what was published meanwhile");
    cluster.time += 61_000;
    assert!(cluster.broker.next_deadline().is_some_and(|at| at.0 <= cluster.time));
    cluster.entry(None);
    assert!(cluster.settle() > 20, "mass expiry");
    let end = cluster.broker.statistics();
    assert_eq!((end.sessions, end.subscriptions, end.messages), (1, 0, 0));
}

#[test]
fn large_session_is_deleted_in_bounded_steps() {
    let mut cluster = Cluster::new();
    let (subscriber, _) = cluster.connect(A, 1, "subscriber", 60);
    cluster.subscribe(subscriber, (0..4_000).map(|number| format!("own/{number}")));
    cluster.subscribe(subscriber, ["t".into()].into_iter());
    let (publisher, _) = cluster.connect(B, 1, "publisher", 60);
    for payload in 0..3_000 {
        cluster.publish(publisher, "t", payload);
    }
    let (connection, session) = subscriber;
    let session_expiry = Some(0);
    let disconnect =
        Disconnect { connection, session, session_expiry, will_due: false, reason: None, by_client: false };
    cluster.entry(Some(ConnectionCommand::Disconnect(disconnect).into()));
    assert!(cluster.broker.inspect().session("subscriber").is_none(), "over at once");
    let matched = cluster.publish(publisher, "t", 0);
    let nobody = ServerPacket::PubAck(PacketId::MIN, ReasonCode::NoMatchingSubscribers);
    assert!(matched.iter().any(|effect| matches!(effect, Effect::Send { packet, .. } if *packet == nobody)));
    assert!(cluster.settle() > 100, "7,001 things, at most twice 64 an entry");
    let statistics = cluster.broker.statistics();
    assert_eq!((statistics.subscriptions, statistics.messages, statistics.ending), (0, 0, 0));
}

#[test]
fn reconnected_subscriber_gets_20_000_queued_messages_in_order() {
    let mut cluster = Cluster::new();
    let (first, _) = cluster.connect(A, 1, "subscriber", 600);
    cluster.subscribe(first, ["t".into()].into_iter());
    cluster.entry(Some(ClusterCommand::NodeDown(NodeDown { origin: A }).into()));
    let (publisher, _) = cluster.connect(B, 1, "publisher", 60);
    for payload in 0..20_000 {
        cluster.publish(publisher, "t", payload);
    }
    let window = usize::from(cluster.broker.settings().maximum_inflight);
    let (subscriber, mut effects) = cluster.connect(B, 2, "subscriber", 600);
    let mut handles = Vec::new();
    loop {
        let mut acks = Vec::new();
        for effect in &effects {
            if let Effect::Send { packet: ServerPacket::Publish { handle, packet_id, .. }, .. } = effect {
                handles.push(*handle);
                let (kind, reason) = (AckKind::PubAck, ReasonCode::Success);
                acks.extend(packet_id.map(|packet_id| Ack { kind, packet_id, reason }));
            }
        }
        assert!(acks.len() <= window, "{} at once", acks.len());
        if acks.is_empty() {
            break;
        }
        let (connection, session) = subscriber;
        effects = cluster.entry(Some(
            ConnectionCommand::Acknowledge(Acknowledge { connection, session, acks, reader_window: None })
                .into(),
        ));
    }
    assert_eq!(handles.len(), 20_000);
    assert!(handles.is_sorted());
    assert_eq!(cluster.broker.statistics().messages, 0);
}

#[test]
fn lowering_the_limit_of_remembered_ended_sessions_forgets_them_gradually() {
    let mut cluster = Cluster::new();
    for serial in 1..=1_000 {
        let ((connection, session), _) = cluster.connect(A, serial, &format!("client {serial}"), 0);
        let disconnect = Disconnect {
            connection,
            session,
            session_expiry: None,
            will_due: false,
            reason: None,
            by_client: false,
        };
        cluster.entry(Some(ConnectionCommand::Disconnect(disconnect).into()));
    }
    assert_eq!(cluster.broker.statistics().remembered_ends, 1_000);
    let settings = Settings { remembered_ends: 10, ..cluster.broker.settings().clone() };
    cluster.entry(Some(
        ClusterCommand::Configure(Configure::new(settings, cluster.broker.cluster_version())).into(),
    ));
    assert_eq!(cluster.broker.statistics().remembered_ends, 1_000 - u64::from(WORK));
    cluster.settle();
    assert_eq!(cluster.broker.statistics().remembered_ends, 10);
}

/// Publishes broadcasts and individual messages to 500 offline clients, while one client reconnects and one session expires.
///
/// Returns the outcome (the messages in each on-disk queue, and the delivery counters). Also returns the most actions that a single log
/// entry produced, which shows whether the fan-out was spread over several entries.
fn run_broadcasts(
    work_per_entry: u32,
    when_queue_full: WhenQueueFull,
) -> (impl PartialEq + std::fmt::Debug, usize) {
    let mut cluster = Cluster::new();
    let settings = Settings {
        work_per_entry,
        queued_in_memory: 0,
        maximum_queued_messages: 4,
        when_queue_full,
        ..Settings::default()
    };
    cluster.broker = Broker::new(3, settings);
    cluster.entry(Some(ClusterCommand::Upgrade(Upgrade { cluster_version: NEWEST_CLUSTER_VERSION }).into()));
    for origin in [A, B] {
        cluster.entry(Some(ClusterCommand::NodeUp(NodeUp { origin }).into()));
    }
    for number in 0..500 {
        let (client, _) = cluster.connect(A, number, &number.to_string(), if number == 3 { 1 } else { 99 });
        cluster.subscribe(client, ["all".to_owned(), format!("to/{number}")].into_iter());
    }
    cluster.entry(Some(ClusterCommand::NodeDown(NodeDown { origin: A }).into()));
    while cluster.broker.has_work() {
        cluster.entry(None);
    }
    let (backend, _) = cluster.connect(B, 1, "backend", 0);
    let mut entries = Vec::from(
        ["all", "to/1", "all", "all", "to/4", "all", "to/5"].map(|topic| cluster.publish(backend, topic, 0)),
    );
    entries.push(cluster.connect(B, 2, "2", 99).1);
    assert_eq!(cluster.broker.disk_reads().refill_requests(None).count(), 1, "who returns has its messages");
    cluster.time += 2000;
    entries.push(cluster.entry(None));
    while cluster.broker.has_work() {
        invariants::check_all(&cluster.broker).expect("every invariant");
        cluster.broker = Broker::thaw(cluster.broker.freeze().parts()).expect("a state");
        entries.push(cluster.entry(None));
    }
    let mut backlogs = BTreeMap::<_, Vec<_>>::new();
    for effect in entries.iter().flat_map(|effects| effects.iter()) {
        if let Effect::Spill { backlog, delivery, .. } = effect {
            backlogs.entry(*backlog).or_default().push(delivery.handle);
        }
    }
    let mut backlogs = Vec::from_iter(backlogs.into_values());
    backlogs.sort();
    (
        (backlogs, cluster.broker.counters().accounts),
        entries.iter().map(|effects| effects.len()).max().expect("entries"),
    )
}

#[test]
fn fan_out_spread_over_many_log_entries_queues_the_same_messages_as_in_one() {
    for rule in [WhenQueueFull::Keep, WhenQueueFull::Drop, WhenQueueFull::DropOldest] {
        let [(in_steps, short), (at_once, long)] = [1, WORK].map(|work| run_broadcasts(work, rule));
        assert_eq!(in_steps, at_once, "{rule:?}");
        assert!(short < 50 && long >= 500, "{short} and {long} effects of one entry");
    }
}
