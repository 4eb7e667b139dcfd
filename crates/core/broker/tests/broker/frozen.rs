//! Tests saving and loading the state, both as a snapshot (`freeze` and `thaw`) and as checkpoint rows. Loading must either give the same
//! state or fail with an error.

use bytes::Bytes;
use quartet_broker::{
    Boot, Broker, BrokerBuilder, BrokerParts, ClusterCommand, CommandNumber, Connect, ConnectionCommand,
    ConnectionId, Disconnect, Effects, Error, FilterRequest, GroupId, GroupPart, LogIndex, Message, NodeId,
    NodeUp, Origin, Principal, Publish, PublishVerdict, Row, RowChange, Rows, SessionSlot, Settings,
    Subscribe, Timestamp,
};
use quartet_packet::{
    PacketId, PublishProperties, QoS, SubscriptionOptions, Topic, TopicFilter, Utf8String, Version,
};

const A: Origin = Origin { node: NodeId(1), boot: Boot(1) };

fn connect(broker: &mut Broker, serial: u64, client: &str) {
    let connection = ConnectionId { node: A.node, boot: A.boot, serial };
    broker.admit(A, CommandNumber(serial));
    let connect = ConnectionCommand::Connect(Connect {
        connection,
        read_at: broker.index(),
        client_id: Utf8String::try_from(client).expect("a client id"),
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
    });
    broker.apply(connect, &mut Effects::all());
}

/// Returns a state with two connected clients, `one` and `two`. Client `one` has a subscription.
fn state() -> Broker {
    let mut broker = Broker::new(9, Settings::default());
    broker.begin_entry(LogIndex(1), Timestamp(5));
    broker.apply(ClusterCommand::NodeUp(NodeUp { origin: A }), &mut Effects::all());
    connect(&mut broker, 1, "one");
    connect(&mut broker, 2, "two");
    let options = SubscriptionOptions::new(QoS::AtLeastOnce);
    let filter = TopicFilter::try_from("a/+/#").expect("a filter");
    let subscribe = ConnectionCommand::Subscribe(Subscribe {
        connection: ConnectionId { node: A.node, boot: A.boot, serial: 1 },
        session: SessionSlot(0),
        packet_id: PacketId::MIN,
        subscription_identifier: None,
        filters: vec![FilterRequest::Admit(filter, options)],
    });
    broker.apply(subscribe, &mut Effects::all());
    broker.end_entry(&mut Effects::all());
    broker
}

fn parts() -> BrokerParts {
    state().freeze().parts()
}

#[test]
fn snapshot_is_unaffected_by_later_changes() {
    fn assert_send_and_sync<T: Send + Sync + 'static>(_: &T) {}
    let mut broker = state();
    let frozen = broker.freeze();
    assert_send_and_sync(&frozen);
    let before = broker.clone();
    broker.begin_entry(LogIndex(2), Timestamp(6));
    connect(&mut broker, 3, "two");
    connect(&mut broker, 4, "three");
    broker.end_entry(&mut Effects::all());
    assert_eq!(Broker::thaw(frozen.parts()).as_ref(), Ok(&before));
    assert_ne!(broker, before);
}

#[test]
fn checkpoint_writes_only_changed_rows() {
    let mut broker = state();
    let mut rows = Rows::default();
    broker.changes().apply_to(&mut rows);
    let written = |broker: &mut Broker, rows: &mut Rows| -> Vec<String> {
        let mut descriptions = Vec::new();
        broker.changes().drain(|change| {
            match &change {
                RowChange::Put(Row::Header(_)) => {}
                RowChange::Put(row) => descriptions.push(format!("{:?}", row.key())),
                RowChange::Delete(key) => descriptions.push(format!("not {key:?}")),
                RowChange::DeleteQueued(slot, positions) => {
                    descriptions.push(format!("{slot:?} not {positions:?}"))
                }
                RowChange::DeleteWaiting(group, positions) => {
                    descriptions.push(format!("{group:?} not {positions:?}"))
                }
            }
            rows.apply(change);
        });
        assert_eq!(rows.thaw().as_ref(), Ok(&*broker));
        descriptions
    };
    assert_eq!(written(&mut broker, &mut rows), Vec::<String>::new());
    broker.begin_entry(LogIndex(2), Timestamp(6));
    connect(&mut broker, 3, "two");
    connect(&mut broker, 4, "three");
    broker.end_entry(&mut Effects::all());
    assert_eq!(written(&mut broker, &mut rows), ["Session(SessionSlot(1))", "Session(SessionSlot(2))"]);
    broker.begin_entry(LogIndex(3), Timestamp(10));
    broker
        .apply(ClusterCommand::NodeUp(NodeUp { origin: Origin { boot: Boot(2), ..A } }), &mut Effects::all());
    broker.end_entry(&mut Effects::all());
    broker.begin_entry(LogIndex(4), Timestamp(100_000));
    broker.end_entry(&mut Effects::all());
    let descriptions = written(&mut broker, &mut rows);
    assert_eq!(descriptions[..3], [0, 1, 2].map(|slot| format!("not Session(SessionSlot({slot}))")));
    assert_eq!(descriptions.len(), 6, "and three clients whose session is over: {descriptions:?}");
}

#[test]
fn new_session_that_reuses_a_table_index_inherits_no_stored_messages() {
    let mut broker = state();
    let mut rows = Rows::default();
    let next = |broker: &mut Broker, command: ConnectionCommand| {
        broker.begin_entry(LogIndex(broker.index().0 + 1), broker.time());
        broker.apply(command, &mut Effects::all());
        broker.end_entry(&mut Effects::all());
    };
    let end = |broker: &mut Broker, serial: u64, session: u32| {
        let connection = ConnectionId { node: A.node, boot: A.boot, serial };
        let (session, session_expiry) = (SessionSlot(session), Some(0));
        let disconnect = Disconnect {
            connection,
            session,
            session_expiry,
            will_due: false,
            reason: None,
            by_client: false,
        };
        next(broker, ConnectionCommand::Disconnect(disconnect));
    };
    connect(&mut broker, 3, "one");
    end(&mut broker, 3, 0);
    connect(&mut broker, 4, "away");
    let options = SubscriptionOptions::new(QoS::AtLeastOnce);
    let filters = vec![FilterRequest::Admit(TopicFilter::try_from("t").expect("a filter"), options)];
    let connection = ConnectionId { node: A.node, boot: A.boot, serial: 4 };
    let (session, packet_id, subscription_identifier) = (SessionSlot(0), PacketId::MIN, None);
    let subscribe = Subscribe { connection, session, packet_id, subscription_identifier, filters };
    next(&mut broker, ConnectionCommand::Subscribe(subscribe));
    let disconnect = Disconnect {
        connection,
        session,
        session_expiry: None,
        will_due: false,
        reason: None,
        by_client: false,
    };
    next(&mut broker, ConnectionCommand::Disconnect(disconnect));
    let publish = |broker: &mut Broker, count: usize| {
        for _ in 0..count {
            let connection = ConnectionId { node: A.node, boot: A.boot, serial: 2 };
            let message = Message {
                topic: Topic::try_from("t").expect("a topic"),
                qos: QoS::AtLeastOnce,
                retain: false,
                message_expiry: None,
                properties: PublishProperties::default(),
                payload: Bytes::new(),
                published_by: None,
                id: None,
            };
            let (session, verdict) = (SessionSlot(1), PublishVerdict::Admit);
            next(
                broker,
                ConnectionCommand::Publish(Publish {
                    connection,
                    session,
                    packet_id: Some(packet_id),
                    message,
                    verdict,
                    dup: false,
                    key: None,
                    marks: Default::default(),
                }),
            );
        }
    };
    publish(&mut broker, 5);
    broker.changes().apply_to(&mut rows);
    assert_eq!(rows.iter().filter(|row| matches!(row, Row::Queued { .. })).count(), 5);
    // While a checkpoint is being written, the session ends and a new one reuses its index in the session table. The checkpoint must still
    // hold the state from when it began.
    publish(&mut broker, 2);
    let before = broker.clone();
    let mut changes = broker.begin_changes();
    connect(&mut broker, 5, "away");
    end(&mut broker, 5, 0);
    connect(&mut broker, 6, "newcomer");
    assert_eq!(broker.inspect().session("newcomer").map(|session| session.slot), Some(SessionSlot(0)));
    while broker.more_changes(1, &mut changes) {}
    changes.apply_to(&mut rows);
    assert_eq!(rows.thaw().as_ref(), Ok(&before));
    broker.changes().apply_to(&mut rows);
    assert_eq!(rows.thaw().as_ref(), Ok(&broker));
    assert_eq!(rows.iter().filter(|row| matches!(row, Row::Queued { .. })).count(), 0);
    // If the old session's rows are not deleted, the new session inherits its queue. The digest check must detect that.
    let mut torn = Rows::default();
    before.all_rows().apply_to(&mut torn);
    broker.all_rows().apply_to(&mut torn);
    assert!(matches!(torn.thaw(), Err(Error::Digest { .. })));
}

#[test]
fn altered_snapshot_fails_the_digest_check() {
    let mut changed = parts();
    changed.sessions[1].next_sequence += 1;
    assert!(matches!(Broker::thaw(changed), Err(Error::Digest { index: LogIndex(1), .. })));
    let mut lost = parts();
    lost.sessions.pop();
    assert!(matches!(Broker::thaw(lost), Err(Error::Digest { .. })));
    let mut rewound = parts();
    rewound.header.streams[0].1.cursor = CommandNumber(1);
    assert!(matches!(Broker::thaw(rewound), Err(Error::Digest { .. })));
}

#[test]
fn snapshot_with_duplicate_session_node_or_shared_subscription_is_rejected() {
    let mut twice = parts();
    twice.sessions[1].slot = SessionSlot(0);
    assert_eq!(Broker::thaw(twice).err(), Some(Error::SessionTwice { slot: SessionSlot(0) }));
    let mut same_client = parts();
    same_client.sessions[1].client_id = same_client.sessions[0].client_id.clone();
    assert_eq!(Broker::thaw(same_client).err(), Some(Error::SessionTwice { slot: SessionSlot(1) }));
    let mut node = parts();
    let again = node.header.streams[0];
    node.header.streams.push(again);
    assert_eq!(
        BrokerBuilder::new(node.header).err(),
        Some(Error::NodeTwice { node: NodeId(1), boot: Boot(1) })
    );
    let mut group = parts();
    let part = GroupPart {
        undelivered: None,
        id: GroupId(1),
        filter: TopicFilter::try_from("$share/g/t").expect("a filter"),
        abandoned: false,
        unpumped: false,
        cursor: SessionSlot(0),
        overflowed: 0,
        head_position: 0,
        queue: Vec::new(),
        backlog: None,
        returned: Vec::new(),
    };
    group.groups = vec![part.clone(), GroupPart { id: GroupId(2), ..part }];
    assert_eq!(Broker::thaw(group).err(), Some(Error::GroupTwice { id: GroupId(2) }));
}

#[test]
fn load_error_names_the_damage_and_the_remedy() {
    let error = Error::SessionTwice { slot: SessionSlot(4) };
    assert_eq!(
        error.to_string(),
        "session slot 4 comes twice or its client id has two sessions; \
         the stored state is damaged: rebuild this node from its peers"
    );
}
