//! A session that was imported without a known user goes to no user who merely connects with its client id.

use quartet_broker::*;
use quartet_packet::{QoS, SubscriptionOptions, Utf8String, Version};

use crate::tenancy::request;

const NODE: Origin = Origin { node: NodeId(1), boot: Boot(1) };

fn text(text: &str) -> Utf8String {
    text.try_into().expect("valid")
}

fn run(broker: &mut Broker, command: Command) {
    let mut effects = Effects::all();
    broker.begin_entry(LogIndex(broker.index().0 + 1), Timestamp(1));
    broker.apply(command, &mut effects);
    broker.end_entry(&mut effects);
}

fn imported() -> Broker {
    imported_with(None, false)
}

fn imported_with(user: Option<&str>, may_be_anonymous: bool) -> Broker {
    let subscription = Subscription { options: SubscriptionOptions::new(QoS::AtLeastOnce), identifier: None };
    let session = ImportedSession {
        client_id: text("plc"),
        user: user.map(text),
        may_be_anonymous,
        session_expiry: u32::MAX,
        subscriptions: vec![("orders/#".try_into().expect("valid"), subscription)],
        traffic: ImportedTraffic::default(),
    };
    let state = ImportedState { sessions: vec![session], ..ImportedState::default() };
    let (mut broker, _) = state.build(1, Settings::of_new_clusters(), Timestamp(1));
    run(&mut broker, ClusterCommand::NodeUp(NodeUp { origin: NODE }).into());
    broker
}

/// Connects with the session's client id. Returns whether that has resumed the session, or `None` if it is refused.
fn connect(broker: &mut Broker, user: &str, clean_start: bool) -> Option<bool> {
    let connect = Connect {
        connection: ConnectionId { node: NODE.node, boot: NODE.boot, serial: broker.index().0 },
        read_at: broker.index(),
        client_id: text("plc"),
        principal: Principal(text(user)),
        version: Version::V5,
        clean_start,
        session_expiry: u32::MAX,
        receive_maximum: 10,
        will: None,
        address: None,
        maximum_packet_size: None,
        login: Login::default(),
        grants: quartet_acl::AccessList::default(),
        certificate: None,
    };
    let mut effects = Effects::all();
    broker.begin_entry(LogIndex(broker.index().0 + 1), Timestamp(1));
    broker.apply(ConnectionCommand::Connect(connect), &mut effects);
    broker.end_entry(&mut effects);
    effects.iter().find_map(|effect| match effect {
        Effect::Send { packet: ServerPacket::ConnAck { session_present, .. }, .. } => Some(*session_present),
        _ => None,
    })
}

#[test]
fn imported_session_without_a_user_waits_until_its_client_id_is_given_to_one() {
    let mut broker = imported();
    for clean_start in [false, true] {
        assert_eq!(connect(&mut broker, "guest", clean_start), None);
    }
    let owner =
        UserEdit { name: "press".into(), client_ids: Some(vec!["plc".into()]), ..UserEdit::default() };
    let command = request(&broker, RegistryChange::EditUsers(vec![owner]));
    run(&mut broker, command);
    assert_eq!(connect(&mut broker, "guest", false), None);
    assert_eq!(connect(&mut broker, "press", false), Some(true));
}

#[test]
fn anonymous_client_resumes_its_imported_session() {
    assert_eq!(connect(&mut imported(), "", false), Some(true));
}

#[test]
fn session_whose_user_is_in_doubt_goes_to_that_user_or_to_an_anonymous_client_whichever_comes_first() {
    for (first, second) in [("fleet", ""), ("", "fleet")] {
        let mut broker = imported_with(Some("fleet"), true);
        assert_eq!(connect(&mut broker, "guest", false), None);
        assert_eq!(connect(&mut broker, first, false), Some(true));
        assert_eq!(connect(&mut broker, second, true), None);
    }
    assert_eq!(connect(&mut imported_with(Some("fleet"), false), "", false), None);
}

#[test]
fn anonymous_client_gets_no_session_in_doubt_whose_topics_it_may_not_all_read() {
    let mut broker = imported_with(Some("fleet"), true);
    let text = "allow user fleet all #\nallow anonymous all orders/public".into();
    let load = LoadAccess { text, replaces: broker.access().loaded_at, from_file: false };
    run(&mut broker, ClusterCommand::LoadAccess(load).into());
    for clean_start in [false, true] {
        assert_eq!(connect(&mut broker, "", clean_start), None);
    }
    assert_eq!(connect(&mut broker, "fleet", false), Some(true));
}
