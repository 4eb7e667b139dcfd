//! Tests that the broker gets a client's id and topics with the tenant's prefix, and that the client never sees this prefix.

use std::num::{NonZeroU32, NonZeroU64};
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{
    Broker, ConnectionCommand, Era, FilterRequest, MESSAGE_ID, PublishVerdict, ServerPacket, Settings,
    Tenant, TenantId, TenantState, Timestamp,
};
use quartet_connection::{Config, DropReason, ResponseInformation, Tenancy};
use quartet_packet::{Connect, Packet, Publish, ReasonCode, UserProperties, Version, Will};

use crate::pair::{
    Pair, clean_client, client, connack, delivery, message_to, publish, subscribe, text, topic,
};

/// The longest client id or topic, in bytes, that still fits an MQTT string after the prefix `acme/`.
const LONGEST: usize = 65_530;

fn acme(number: u32) -> Tenancy {
    let id = TenantId(NonZeroU32::new(number).expect("not 0"));
    let (name, quotas, note) = ("acme".into(), Default::default(), "".into());
    let tenant =
        Arc::new(Tenant { id, name, state: TenantState::Enabled, quotas, note, added: Timestamp(0) });
    Tenancy {
        tenant,
        id_mask: Broker::new(7, Settings::default()).id_mask(id),
        rate: Arc::default(),
        held: Arc::default(),
    }
}

/// Sends CONNECT, and delivers a successful CONNACK if the connection has proposed it.
fn connected(tenancy: Option<Tenancy>, connect: Connect) -> Pair {
    let response_information = ResponseInformation::new("replies/{client_id}").ok();
    let mut pair = Pair::new(connect.version, Config { response_information, ..Config::default() });
    pair.tenancy = tenancy;
    pair.send(Packet::Connect(connect.into()));
    let mut accepted = connack(300);
    if let (ServerPacket::ConnAck { era, .. }, [_]) = (&mut accepted, &pair.proposed[..]) {
        *era = Some(Era(NonZeroU64::MIN));
        pair.deliver(accepted);
    }
    pair
}

fn of_acme(connect: Connect) -> Pair {
    connected(Some(acme(1)), connect)
}

/// Delivers a message with the prefixed topic `stored` and a payload of length `bytes`. Returns the PUBLISH that the client receives, if
/// any.
fn delivered(pair: &mut Pair, stored: &str, bytes: usize) -> Option<Publish> {
    pair.forget();
    pair.deliver_message(delivery(0, 0), &message_to(stored, vec![0; bytes]));
    match pair.received.pop()? {
        Packet::Publish(publish) => Some(publish),
        other => panic!("{other:?}"),
    }
}

#[test]
fn connack_shows_the_assigned_client_id_without_the_tenant_prefix() {
    let will = Some(Will::new(topic("gone"), "x".into()));
    let pair =
        of_acme(Connect { will, request_response_information: true, ..Connect::new(Version::V5, text("")) });
    let [ConnectionCommand::Connect(stored)] = &pair.proposed[..] else { panic!("{:?}", pair.proposed) };
    assert_eq!(stored.client_id, text("acme/assigned-1"));
    assert_eq!(stored.will.as_ref().map(|will| will.message.topic.as_str()), Some("acme/gone"));
    let [Packet::ConnAck(seen)] = &pair.received[..] else { panic!("{:?}", pair.received) };
    assert_eq!(seen.assigned_client_identifier, Some(text("assigned-1")));
    assert_eq!(seen.response_information, Some(text("replies/assigned-1")));
}

#[test]
fn topic_aliases_stand_for_the_topic_without_tenant_prefix_in_both_directions() {
    let mut pair = of_acme(Connect { topic_alias_maximum: 1, ..clean_client(Version::V5) });
    for named in [Some(topic("hall/1/heat")), None] {
        let seen = delivered(&mut pair, "acme/hall/1/heat", 1).expect("delivered");
        assert_eq!((&seen.topic, seen.topic_alias.is_some()), (&named, true));
        pair.send(Packet::Publish(seen));
        assert_eq!(pair.routed.pop().map(|message| message.topic), Some(topic("acme/hall/1/heat")));
    }
}

#[test]
fn maximum_packet_size_does_not_count_the_tenant_prefix() {
    let mut pair = of_acme(Connect { maximum_packet_size: NonZeroU32::new(100), ..client(Version::V5) });
    // The header, the topic `t` and the length of the properties take six bytes.
    assert!(delivered(&mut pair, "acme/t", 94).is_some());
    assert_eq!(pair.written.concat().len(), 100);
    assert!(delivered(&mut pair, "acme/t", 95).is_none());
}

#[test]
fn tenant_client_cannot_receive_or_subscribe_to_topics_outside_its_tenant() {
    let mut pair = of_acme(client(Version::V5));
    for stored in ["t", "acme", "acme-2/t", "acme/$x", "$x/other/t"] {
        assert!(delivered(&mut pair, stored, 1).is_none(), "{stored}");
        assert_eq!(pair.dropped.pop(), Some(DropReason::NotAuthorized));
    }
    for filter in ["$SYS/#", "$events/#", "$share/g/$SYS/#"] {
        assert_eq!(subscribe(&mut pair, &[filter]), [FilterRequest::Refuse(ReasonCode::NotAuthorized)]);
    }
}

#[test]
fn client_id_or_will_topic_too_long_for_the_tenant_prefix_is_rejected() {
    for (bytes, codes) in [(LONGEST, [0, 0]), (LONGEST + 1, [0x85, 0x90])] {
        let name = "x".repeat(bytes);
        let with_will = Connect { will: Some(Will::new(topic(&name), "x".into())), ..client(Version::V5) };
        for (connect, code) in [Connect::new(Version::V5, text(&name)), with_will].into_iter().zip(codes) {
            let pair = of_acme(connect);
            assert_eq!((pair.connack_code(), pair.connection.is_over()), (Some(code), code != 0));
        }
    }
}

#[test]
fn topic_or_filter_too_long_for_the_tenant_prefix_is_rejected() {
    let (mut pair, name) = (of_acme(client(Version::V5)), "x".repeat(LONGEST + 1));
    assert_eq!(subscribe(&mut pair, &[&name]), [FilterRequest::Refuse(ReasonCode::TopicFilterInvalid)]);
    pair.send(publish(1, 1, &name));
    let Some(ConnectionCommand::Publish(refused)) = pair.proposed.pop() else {
        panic!("nothing is proposed")
    };
    assert_eq!(refused.verdict, PublishVerdict::Refuse(ReasonCode::TopicNameInvalid));
    // QoS 0 and MQTT 3.1.1 have no reason code to reject a message, so the connection is closed.
    for (version, qos) in [(Version::V5, 0), (Version::V3_1_1, 0), (Version::V3_1_1, 1)] {
        let mut pair = of_acme(client(version));
        pair.forget();
        pair.send(publish(qos, qos.into(), &name));
        assert!(pair.routed.is_empty() && matches!(pair.proposed[..], [ConnectionCommand::Disconnect(_)]));
    }
}

#[test]
fn same_message_has_a_different_message_id_for_each_tenant() {
    let id_in = |tenancy| {
        let user_properties = UserProperties::new([(text(MESSAGE_ID), text("true"))]).expect("small");
        let mut pair = connected(tenancy, Connect { user_properties, ..client(Version::V5) });
        let seen = delivered(&mut pair, "acme/t", 1).expect("delivered");
        seen.properties.last_user_property(MESSAGE_ID).expect("an id")
    };
    let [plain, first, again, other] =
        [None, Some(1), Some(1), Some(2)].map(|number| id_in(number.map(acme)));
    assert_eq!(first, again);
    assert!(first != other && !first.contains(plain.as_str()), "{plain:?} {first:?} {other:?}");
}

#[test]
fn clients_of_a_tenant_share_its_rate_limit_without_losing_messages() {
    let tenancies = [acme(1), acme(2)];
    tenancies.iter().for_each(|tenancy| tenancy.rate.set_quota(Some(10)));
    let mut pairs = [0, 0, 1].map(|nth| connected(Some(tenancies[nth].clone()), client(Version::V5)));
    for pair in &mut pairs {
        (0..10).for_each(|_| pair.send(publish(0, 0, "t")));
    }
    assert_eq!(pairs.each_ref().map(|pair| pair.routed.len()), [10, 0, 10]);
    pairs[1].pass(Duration::from_secs(1));
    assert_eq!(pairs[1].routed.len(), 10);
}
