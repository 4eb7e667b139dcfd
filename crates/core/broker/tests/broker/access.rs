//! Tests that the work of checking subscription filters against an ACL is bounded.

use quartet_acl::AccessList;
use quartet_broker::{
    Boot, Broker, ClusterCommand, Connect, ConnectionCommand, ConnectionId, Effect, Effects, FilterRequest,
    LoadAccess, LogIndex, NodeId, NodeUp, Origin, Principal, ServerPacket, SessionSlot, Settings, Subscribe,
    Timestamp,
};
use quartet_packet::{PacketId, QoS, ReasonCode, SubscriptionOptions, TopicFilter, Utf8String, Version};

const NODE: Origin = Origin { node: NodeId(1), boot: Boot(1) };
const CONNECTION: ConnectionId = ConnectionId { node: NODE.node, boot: NODE.boot, serial: 1 };

/// A SUBSCRIBE has 100 filters, and each must be compared with 2,000 ACL rules. The broker checks filters until the log entry's work budget
/// is used up. It grants the remaining filters unchecked, which is safe because each delivery is checked too.
#[test]
fn subscribe_filters_beyond_the_acl_work_limit_are_granted_unchecked() {
    let mut text = String::from("allow everyone receive +/+/a\ndeny everyone receive #\n");
    for number in 0..2_000 {
        text.push_str(&format!("allow everyone receive a/{number}/+\n"));
    }
    AccessList::parse(&text).expect("a list");
    let mut broker = Broker::new(1, Settings::default());
    let mut effects = Effects::all();
    broker.begin_entry(LogIndex(1), Timestamp(1));
    broker.apply(ClusterCommand::NodeUp(NodeUp { origin: NODE }), &mut effects);
    let (text, replaces) = (text.into(), LogIndex(0));
    broker.apply(ClusterCommand::LoadAccess(LoadAccess { text, replaces, from_file: false }), &mut effects);
    let name = |name| Utf8String::try_from(name).expect("a name");
    broker.apply(
        ConnectionCommand::Connect(Connect {
            connection: CONNECTION,
            read_at: LogIndex(1),
            client_id: name("dear"),
            principal: Principal(name("")),
            version: Version::V5,
            clean_start: true,
            session_expiry: 0,
            receive_maximum: 1,
            will: None,
            address: None,
            maximum_packet_size: None,
            login: Default::default(),
            grants: Default::default(),
            certificate: None,
        }),
        &mut effects,
    );
    broker.begin_entry(LogIndex(2), Timestamp(1));
    let filter = |number| {
        let filter = TopicFilter::try_from(format!("+/+/{number}").as_str()).expect("a filter");
        FilterRequest::Admit(filter, SubscriptionOptions::new(QoS::AtMostOnce))
    };
    effects.clear();
    broker.apply(
        ConnectionCommand::Subscribe(Subscribe {
            connection: CONNECTION,
            session: SessionSlot(0),
            packet_id: PacketId::MIN,
            subscription_identifier: None,
            filters: (0..100).map(filter).collect(),
        }),
        &mut effects,
    );
    let answer = effects.iter().find_map(|effect| match effect {
        Effect::Send { packet: ServerPacket::SubAck(_, codes), .. } => Some(codes.as_slice()),
        _ => None,
    });
    let codes = answer.expect("a SUBACK");
    let checked = codes.iter().take_while(|code| **code == ReasonCode::NotAuthorized).count();
    assert!((5..50).contains(&checked), "{checked} of 100 were checked");
    assert!(codes[checked..].iter().all(|code| *code == ReasonCode::Success), "the others are granted");
}
