//! Clients without an authentication method: which are accepted at once, which are checked first, and the limits of their credentials.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quartet_acl::AccessList;
use quartet_broker::{AckKind, ConnectionCommand, FilterRequest, Message, Principal, PublishVerdict};
use quartet_connection::{
    AdmissionPolicy, AuthenticationResult, ClientCredentials, ClientIdentity, Config, DisconnectReason,
    DropReason, Error, Input, Reading,
};
use quartet_packet::{Auth, Connect, Packet, QoS, ReasonCode, Utf8String, Version, Will};

use crate::pair::{APPLIED, Pair, client, connack, delivery, id, message, publish, subscribe, text, topic};

const ALL: [Version; 3] = [Version::V3_1, Version::V3_1_1, Version::V5];

fn config(admission: AdmissionPolicy) -> Config {
    Config { admission, ..Config::default() }
}

fn with_credentials(version: Version) -> Connect {
    Connect {
        username: Some(text("alice")),
        password: Some(Bytes::from_static(b"secret")),
        ..client(version)
    }
}

fn alice() -> ClientIdentity {
    Principal(text("alice")).into()
}

fn success(identity: ClientIdentity) -> Input<'static> {
    Input::AuthenticationResult(AuthenticationResult::Success { identity, data: None })
}

/// A client that connected with this identity.
fn connected_as(identity: ClientIdentity) -> Pair {
    let mut pair = Pair::new(Version::V5, config(AdmissionPolicy::Identified));
    pair.send(Packet::Connect(with_credentials(Version::V5).into()));
    pair.input(success(identity));
    pair.deliver(connack(300));
    assert_eq!(pair.connack_code(), Some(0));
    pair.forget();
    pair
}

/// Which clients are checked, which are accepted as anonymous, and which are refused: 0x87, before 5.0 return code 5.
#[test]
fn which_clients_are_checked() {
    let credentials = |anonymous| AdmissionPolicy::Credentials { anonymous };
    let has = |version: Version, user: bool, password: bool| Connect {
        username: user.then(|| text("alice")),
        password: password.then(|| Bytes::from_static(b"secret")),
        ..client(version)
    };
    for version in ALL {
        for (admission, user, password, asked, disconnect_reason) in [
            (AdmissionPolicy::Everyone, false, false, false, None),
            (AdmissionPolicy::Everyone, true, true, false, None),
            (credentials(true), false, false, false, None),
            (credentials(true), true, false, true, None),
            (credentials(false), true, true, true, None),
            (credentials(false), false, false, false, Some(DisconnectReason::Broken(Error::NoCredentials))),
            (AdmissionPolicy::Identified, false, false, true, None),
        ] {
            let mut pair = Pair::new(version, config(admission));
            pair.send(Packet::Connect(has(version, user, password).into()));
            assert_eq!(
                (pair.identified.len(), pair.disconnect_reason),
                (usize::from(asked), disconnect_reason),
                "{admission:?}"
            );
            assert_eq!(
                pair.proposed.len(),
                usize::from(!asked && disconnect_reason.is_none()),
                "{admission:?}"
            );
            if disconnect_reason.is_some() {
                assert_eq!(pair.connack_code(), Some(0x87), "return code 5 reads as 0x87");
            }
        }
    }
    // Only 5.0 allows a password without a user name.
    let mut pair = Pair::new(Version::V5, config(credentials(false)));
    pair.send(Packet::Connect(has(Version::V5, false, true).into()));
    assert_eq!(pair.identified.len(), 1);
}

/// The CONNECT is proposed after the check, and packets sent meanwhile are processed after CONNACK.
#[test]
fn identified_then_proposed() {
    for version in ALL {
        let mut pair = Pair::new(version, config(AdmissionPolicy::Credentials { anonymous: false }));
        pair.send(Packet::Connect(with_credentials(version).into()));
        let asked = ClientCredentials {
            client_id: text("c"),
            user_name: Some(text("alice")),
            password: Some(Bytes::from_static(b"secret")),
        };
        assert_eq!(pair.identified, [asked]);
        assert_eq!(pair.connection.reading(), Reading::Ahead);
        pair.send(publish(1, 1, "t"));
        assert!(pair.proposed.is_empty() && pair.received.is_empty());
        pair.input(success(alice()));
        let [ConnectionCommand::Connect(proposed)] = pair.proposed.as_slice() else {
            panic!("{:?}", pair.proposed)
        };
        assert_eq!((&proposed.principal, proposed.read_at), (&Principal(text("alice")), APPLIED));
        pair.deliver(connack(if version.is_v5() { 300 } else { u32::MAX }));
        assert_eq!(pair.connack_code(), Some(0));
        assert!(matches!(
            pair.proposed.as_slice(),
            [ConnectionCommand::Connect(_), ConnectionCommand::Publish(_)]
        ));
    }
}

/// Wrong credentials are 0x86, before 5.0 return code 4, and nothing is proposed. Nor is it after a time-out, or if the client leaves
/// during the check.
#[test]
fn not_identified() {
    for version in ALL {
        for (reason, code) in [
            (ReasonCode::BadUserNameOrPassword, 0x86),
            (ReasonCode::NotAuthorized, 0x87),
            (ReasonCode::Banned, if version.is_v5() { 0x8A } else { 0x87 }),
            // No CONNACK for a problem that passes.
            (ReasonCode::ConnectionRateExceeded, 0),
            (ReasonCode::ServerUnavailable, 0),
            (ReasonCode::ServerBusy, 0),
        ] {
            let mut pair = Pair::new(version, config(AdmissionPolicy::Identified));
            pair.send(Packet::Connect(with_credentials(version).into()));
            pair.input(Input::AuthenticationResult(AuthenticationResult::Failure(reason)));
            assert_eq!(pair.connack_code(), (code != 0).then_some(code), "{version:?} {reason:?}");
            assert!(pair.proposed.is_empty() && pair.connection.is_over());
        }
        let mut pair = Pair::new(version, config(AdmissionPolicy::Identified));
        pair.send(Packet::Connect(with_credentials(version).into()));
        pair.pass(Duration::from_millis(9_999));
        assert_eq!(pair.disconnect_reason, None);
        pair.pass(Duration::from_millis(1));
        assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::AuthenticationTimeout)));
        assert_eq!(pair.connack_code(), None);
        pair.input(success(alice()));
        assert!(pair.proposed.is_empty(), "too late");

        let mut pair = Pair::new(version, config(AdmissionPolicy::Identified));
        pair.send(Packet::Connect(with_credentials(version).into()));
        pair.input(Input::PeerClosed);
        pair.input(success(alice()));
        assert!(pair.proposed.is_empty() && pair.connection.is_over());
    }
}

/// A client that connected without a method cannot use one later.
#[test]
fn no_method_afterwards() {
    let mut pair = connected_as(alice());
    let authentication_method = Some(text("SCRAM-SHA-256"));
    pair.send(Packet::Auth(Auth {
        reason: ReasonCode::ReAuthenticate,
        authentication_method,
        ..Auth::default()
    }));
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::UnexpectedAuth)));
}

/// When an identity expires, the connection ends with 0xA0 in any case; the will is published and the session stays.
#[test]
fn an_identity_expires() {
    let mut pair = connected_as(ClientIdentity { lifetime: Some(Duration::from_secs(60)), ..alice() });
    pair.pass(Duration::from_millis(59_999));
    assert_eq!(pair.disconnect_reason, None);
    pair.ring_undrained();
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::Expired)));
    assert_eq!(pair.disconnect_code(), Some(0xA0));
    assert_eq!(pair.disconnects(), [(None, true)]);
}

fn granted() -> ClientIdentity {
    let grants = AccessList::granting(["up/%u"], ["down/#"]).expect("a list");
    ClientIdentity { grants, ..alice() }
}

/// The limits of credentials hold for publishing at every QoS, for filters, and for messages of older subscriptions.
#[test]
fn the_limits_of_credentials_hold() {
    let mut pair = connected_as(granted());
    for (at, (to, allowed)) in
        [("up/alice", true), ("up/bob", false), ("down/x", false)].into_iter().enumerate()
    {
        let packet_id = u16::try_from(at).expect("few") + 1;
        pair.send(publish(2, packet_id, to));
        let Some(ConnectionCommand::Publish(command)) = pair.proposed.pop() else {
            panic!("{:?}", pair.proposed)
        };
        let expected =
            if allowed { PublishVerdict::Admit } else { PublishVerdict::Refuse(ReasonCode::NotAuthorized) };
        assert_eq!(command.verdict, expected, "{to}");
    }
    let mut pair = connected_as(granted());
    pair.send(publish(0, 0, "up/alice"));
    pair.send(publish(0, 0, "up/bob"));
    assert_eq!((pair.routed.len(), std::mem::take(&mut pair.dropped)), (1, vec![DropReason::NotAuthorized]));

    let requests = subscribe(&mut pair, &["down/a", "$share/g/down/#", "up/alice", "other"]);
    assert!(matches!(
        requests.as_slice(),
        [
            FilterRequest::Admit(..),
            FilterRequest::Admit(..),
            FilterRequest::Refuse(ReasonCode::NotAuthorized),
            FilterRequest::Refuse(ReasonCode::NotAuthorized)
        ]
    ));

    let to = |name: &str| Arc::new(Message { topic: topic(name), ..(*message(b"1".to_vec())).clone() });
    pair.deliver_message(delivery(2, 5), &to("down/a"));
    pair.deliver_message(delivery(2, 6), &to("elsewhere"));
    let sent = pair.received.iter().filter(|packet| matches!(packet, Packet::Publish(_))).count();
    assert_eq!((sent, pair.dropped.as_slice()), (1, &[DropReason::NotAuthorized][..]));
    let acks: Vec<_> = pair.acks().into_iter().map(|ack| (ack.kind, ack.packet_id)).collect();
    assert_eq!(acks, [(AckKind::Withheld, id(6))]);
}

#[test]
fn connect_brings_the_grants_to_the_core() {
    let mut pair = Pair::new(Version::V5, config(AdmissionPolicy::Identified));
    pair.send(Packet::Connect(with_credentials(Version::V5).into()));
    pair.input(success(granted()));
    let [ConnectionCommand::Connect(connect)] = &pair.proposed[..] else { panic!("{:?}", pair.proposed) };
    assert_eq!(connect.grants, granted().grants);
}

/// A core without the grants would choose this client again for a message that goes back to its group.
#[test]
fn a_denied_message_goes_back_only_to_a_core_that_has_the_grants() {
    let mut pair = connected_as(granted());
    let denied = Arc::new(Message { topic: topic("elsewhere"), ..(*message(b"1".to_vec())).clone() });
    pair.proposed.clear();
    for (packet_id, replicates) in [(1, false), (2, true), (3, true)] {
        pair.connection.set_replicates_grants(replicates);
        pair.deliver_message(delivery(1, packet_id), &denied);
    }
    let told = pair.proposed.iter().map(|command| match command {
        ConnectionCommand::Acknowledge(acknowledge) => format!("{:?}", acknowledge.acks[0].kind),
        ConnectionCommand::SetGrants(set) if set.grants == granted().grants => "grants".to_owned(),
        other => format!("{other:?}"),
    });
    assert_eq!(told.collect::<Vec<_>>(), ["Discard", "grants", "Withheld", "Withheld"]);
}

/// A will is checked with the CONNECT, because it is published when the client has gone.
#[test]
fn a_will_that_is_not_granted() {
    for (to, disconnect_reason) in
        [("up/alice", None), ("up/bob", Some(DisconnectReason::Broken(Error::WillNotGranted)))]
    {
        let mut pair = Pair::new(Version::V5, config(AdmissionPolicy::Identified));
        let will = Will {
            qos: QoS::AtLeastOnce,
            retain: false,
            topic: topic(to),
            payload: "gone".into(),
            delay_interval: 0,
            message_expiry: None,
            properties: quartet_packet::PublishProperties::default(),
        };
        let connect = Connect { will: Some(will), ..with_credentials(Version::V5) };
        pair.send(Packet::Connect(connect.into()));
        pair.input(success(granted()));
        assert_eq!(
            (pair.disconnect_reason, pair.proposed.len()),
            (disconnect_reason, usize::from(disconnect_reason.is_none()))
        );
        assert_eq!(pair.connack_code(), disconnect_reason.map(|_| 0x87));
    }
}

/// A password is never shown.
#[test]
fn passwords_are_not_shown() {
    let mut pair = Pair::new(Version::V5, config(AdmissionPolicy::Identified));
    pair.send(Packet::Connect(with_credentials(Version::V5).into()));
    let shown = format!("{:?}", pair.identified);
    assert!(shown.contains("alice") && !shown.contains("secret"), "{shown}");
    assert_eq!(pair.identified[0].user_name, Some(Utf8String::try_from("alice").expect("text")));
}

/// The client id of the CONNECT that is proposed where the user is the client id; `None` if the client is refused with 0x87.
fn id_of(admission: AdmissionPolicy, user_name: Option<&str>, principal: Option<&str>) -> Option<Utf8String> {
    let mut pair = Pair::new(Version::V3_1_1, Config { user_as_client_id: true, ..config(admission) });
    pair.send(Packet::Connect(Connect { username: user_name.map(text), ..client(Version::V3_1_1) }.into()));
    if let Some(principal) = principal {
        pair.input(success(Principal(text(principal)).into()));
    }
    let [ConnectionCommand::Connect(proposed)] = pair.proposed.as_slice() else {
        assert_eq!(
            (pair.disconnect_reason, pair.connack_code()),
            (Some(DisconnectReason::Broken(Error::NoUser)), Some(0x87))
        );
        return None;
    };
    assert_eq!(pair.connection.client_id(), Some(&proposed.client_id));
    Some(proposed.client_id.clone())
}

/// A token or a certificate decides, not the name that the client writes beside it.
#[test]
fn the_user_replaces_the_client_id() {
    use AdmissionPolicy::{Credentials, Everyone, Identified};
    let checked = Credentials { anonymous: true };
    for (admission, user_name, principal, id) in [
        (checked, Some("alice"), Some("alice"), Some("alice")),
        (checked, Some("bob"), Some("alice"), Some("alice")),
        (checked, None, None, None),
        (Identified, None, Some("alice"), Some("alice")),
        (Identified, None, Some(""), None),
        (Everyone, Some("bob"), None, Some("bob")),
        (Everyone, Some(""), None, None),
    ] {
        assert_eq!(id_of(admission, user_name, principal), id.map(text), "{admission:?} {user_name:?}");
    }
}

/// A client without an id is told the one that it has [MQTT-3.2.2-16].
#[test]
fn the_user_is_the_assigned_client_id() {
    let mut pair =
        Pair::new(Version::V5, Config { user_as_client_id: true, ..config(AdmissionPolicy::Identified) });
    pair.send(Packet::Connect(Connect { client_id: text(""), ..client(Version::V5) }.into()));
    pair.input(success(alice()));
    pair.deliver(connack(300));
    let [Packet::ConnAck(connack)] = pair.received.as_slice() else { panic!("{:?}", pair.received) };
    assert_eq!(connack.assigned_client_identifier, Some(text("alice")));
}
