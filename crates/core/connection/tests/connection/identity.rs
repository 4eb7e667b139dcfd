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

/// Returns a connection whose client has authenticated as `identity` and received its CONNACK.
fn connected_as(identity: ClientIdentity) -> Pair {
    let mut pair = Pair::new(Version::V5, config(AdmissionPolicy::Identified));
    pair.send(Packet::Connect(with_credentials(Version::V5).into()));
    pair.input(success(identity));
    pair.deliver(connack(300));
    assert_eq!(pair.connack_code(), Some(0));
    pair.forget();
    pair
}

/// The admission policy decides whether a client is checked, accepted as anonymous, or rejected with 0x87 (return code 5 in MQTT 3.x).
#[test]
fn admission_policy_decides_whether_a_client_is_checked_accepted_or_rejected() {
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
fn connect_is_proposed_only_after_the_credential_check_succeeds() {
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

/// Wrong credentials get 0x86 (return code 4 in MQTT 3.x). The CONNECT is not proposed if the check fails or times out, or if the client
/// leaves during it.
#[test]
fn failed_or_unfinished_credential_check_proposes_nothing() {
    for version in ALL {
        for (reason, code) in [
            (ReasonCode::BadUserNameOrPassword, 0x86),
            (ReasonCode::NotAuthorized, 0x87),
            (ReasonCode::Banned, if version.is_v5() { 0x8A } else { 0x87 }),
            // Temporary problems get no CONNACK, written as code 0 here.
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

/// A client whose CONNECT had no Authentication Method cannot re-authenticate with AUTH.
#[test]
fn client_that_logged_in_by_password_cannot_reauthenticate_with_auth() {
    let mut pair = connected_as(alice());
    let authentication_method = Some(text("SCRAM-SHA-256"));
    pair.send(Packet::Auth(Box::new(Auth {
        reason: ReasonCode::ReAuthenticate,
        authentication_method,
        ..Auth::default()
    })));
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::UnexpectedAuth)));
}

/// When credentials expire, the connection ends with 0xA0, even if it has unread input. The will is published and the session stays.
#[test]
fn expired_credentials_end_the_connection_with_0xa0() {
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

/// The topic permissions of credentials apply to publishing at every QoS, to new filters, and to deliveries for existing subscriptions.
#[test]
fn topic_permissions_of_credentials_restrict_publish_subscribe_and_delivery() {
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
fn connect_command_carries_the_topic_permissions_of_the_credentials() {
    let mut pair = Pair::new(Version::V5, config(AdmissionPolicy::Identified));
    pair.send(Packet::Connect(with_credentials(Version::V5).into()));
    pair.input(success(granted()));
    let [ConnectionCommand::Connect(connect)] = &pair.proposed[..] else { panic!("{:?}", pair.proposed) };
    assert_eq!(connect.grants, granted().grants);
}

/// It may belong to a shared subscription, whose other members can take it.
#[test]
fn denied_message_is_returned_to_the_broker() {
    let mut pair = connected_as(granted());
    let denied = Arc::new(Message { topic: topic("elsewhere"), ..(*message(b"1".to_vec())).clone() });
    pair.proposed.clear();
    pair.deliver_message(delivery(1, 1), &denied);
    let [ConnectionCommand::Acknowledge(told)] = &pair.proposed[..] else { panic!("{:?}", pair.proposed) };
    assert_eq!(told.acks[0].kind, AckKind::Withheld);
}

/// A will is checked with the CONNECT, because it is published when the client has gone.
#[test]
fn connect_is_rejected_if_credentials_do_not_allow_the_will_topic() {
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

/// The `Debug` output of credentials shows the user name, but not the password.
#[test]
fn debug_output_hides_the_password() {
    let mut pair = Pair::new(Version::V5, config(AdmissionPolicy::Identified));
    pair.send(Packet::Connect(with_credentials(Version::V5).into()));
    let shown = format!("{:?}", pair.identified);
    assert!(shown.contains("alice") && !shown.contains("secret"), "{shown}");
    assert_eq!(pair.identified[0].user_name, Some(Utf8String::try_from("alice").expect("text")));
}

/// Connects with `user_as_client_id` set, and returns the client id in the proposed command. `None` if the client is rejected with 0x87.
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

/// The authenticated name, such as one from a token or certificate, takes precedence over the User Name in CONNECT.
#[test]
fn authenticated_user_name_replaces_the_client_id_if_configured() {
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

/// A client that sends an empty client id learns its id from CONNACK, here its user name [MQTT-3.2.2-16].
#[test]
fn connack_reports_the_user_name_as_assigned_client_id_if_configured() {
    let mut pair =
        Pair::new(Version::V5, Config { user_as_client_id: true, ..config(AdmissionPolicy::Identified) });
    pair.send(Packet::Connect(Connect { client_id: text(""), ..client(Version::V5) }.into()));
    pair.input(success(alice()));
    pair.deliver(connack(300));
    let [Packet::ConnAck(connack)] = pair.received.as_slice() else { panic!("{:?}", pair.received) };
    assert_eq!(connack.assigned_client_identifier, Some(text("alice")));
}
