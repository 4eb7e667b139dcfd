//! Tests enhanced authentication (MQTT 5.0 section 4.12). The tests supply the responses of the authentication mechanism.

use std::num::NonZeroU32;
use std::time::Duration;

use bytes::Bytes;
use quartet_broker::{ConnectionCommand, Principal};
use quartet_connection::{
    AuthenticationResult, AuthenticationStep, ClientIdentity, Config, DisconnectReason, Error, Input, Reading,
};
use quartet_packet::{Auth, Connect, Disconnect, Packet, PingReq, ReasonCode, Utf8String, Version};

use crate::pair::{APPLIED, Pair, client, connack, publish, text};

const METHOD: &str = "SCRAM-TEST";

fn config() -> Config {
    Config { authentication_methods: vec![text("OTHER"), text(METHOD)], ..Config::default() }
}

fn connect() -> Connect {
    let mut connect = client(Version::V5);
    connect.authentication_method = Some(text(METHOD));
    connect.authentication_data = Some(Bytes::from_static(b"first"));
    connect
}

fn auth_of(method: &str, reason: ReasonCode, data: &'static [u8]) -> Packet {
    Packet::Auth(Box::new(Auth {
        reason,
        authentication_method: Some(text(method)),
        authentication_data: Some(Bytes::from_static(data)),
        ..Auth::default()
    }))
}

fn auth(reason: ReasonCode, data: &'static [u8]) -> Packet {
    auth_of(METHOD, reason, data)
}

fn step(begins: bool, data: &'static [u8]) -> AuthenticationStep {
    AuthenticationStep { begins, method: text(METHOD), data: Some(Bytes::from_static(data)) }
}

fn go_on(data: &'static [u8]) -> AuthenticationResult {
    AuthenticationResult::Continue { data: Some(Bytes::from_static(data)) }
}

fn success(principal: &str) -> AuthenticationResult {
    let data = Some(Bytes::from_static(b"last"));
    AuthenticationResult::Success { identity: Principal(text(principal)).into(), data }
}

fn answer(pair: &mut Pair, answer: AuthenticationResult) {
    pair.input(Input::AuthenticationResult(answer));
}

/// Returns a connection that has read a CONNECT with an Authentication Method, and awaits the mechanism's response.
fn begun() -> Pair {
    let mut pair = Pair::new(Version::V5, config());
    pair.send(Packet::Connect(connect().into()));
    assert_eq!(std::mem::take(&mut pair.steps), [step(true, b"first")]);
    pair
}

/// A connected client that was authenticated as `who`.
fn authenticated(who: &str) -> Pair {
    let mut pair = begun();
    answer(&mut pair, success(who));
    pair.deliver(connack(300));
    assert_eq!(pair.connack_code(), Some(0));
    pair.forget();
    pair
}

fn is_auth(packet: Option<&Packet>, reason: ReasonCode, data: &[u8]) -> bool {
    matches!(packet, Some(Packet::Auth(auth)) if auth.reason == reason
        && auth.authentication_method == Some(text(METHOD))
        && auth.authentication_data.as_deref() == Some(data))
}

/// [MQTT-4.12.0-1]: an unsupported method is refused; by default none is supported.
#[test]
fn unsupported_authentication_method_is_rejected_with_0x8c() {
    for config in
        [Config::default(), Config { authentication_methods: vec![text("OTHER")], ..Config::default() }]
    {
        let mut pair = Pair::new(Version::V5, config);
        pair.send(Packet::Connect(connect().into()));
        pair.send(publish(1, 1, "t"));
        assert_eq!((pair.connack_code(), pair.received.len()), (Some(0x8C), 1));
        assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::AuthenticationMethod)));
        assert!(pair.proposed.is_empty() && pair.steps.is_empty() && pair.connection.is_over());
    }
}

/// [MQTT-3.15.2-1], [MQTT-4.12.0-2], [MQTT-4.12.0-3], [MQTT-4.12.0-5]: a complete exchange at CONNECT. Nothing is proposed before its end.
#[test]
fn connect_is_proposed_only_after_the_challenge_exchange_succeeds() {
    let mut pair = begun();
    for round in 0..3 {
        assert_eq!(pair.connection.reading(), Reading::Ahead, "the mechanism's turn");
        assert!(pair.proposed.is_empty());
        answer(&mut pair, go_on(b"challenge"));
        assert!(is_auth(pair.received.last(), ReasonCode::ContinueAuthentication, b"challenge"));
        assert_eq!((pair.received.len(), pair.connection.reading()), (round + 1, Reading::Open));
        pair.send(auth(ReasonCode::ContinueAuthentication, b"response"));
        assert_eq!(std::mem::take(&mut pair.steps), [step(false, b"response")]);
    }
    answer(&mut pair, success("alice"));
    let [ConnectionCommand::Connect(proposed)] = pair.proposed.as_slice() else {
        panic!("{:?}", pair.proposed)
    };
    assert_eq!((&proposed.principal, proposed.read_at), (&Principal(text("alice")), APPLIED));
    assert_eq!(proposed.client_id, text("c"));
    pair.deliver(connack(300));
    let Some(Packet::ConnAck(connack)) = pair.received.last() else { panic!("{:?}", pair.received) };
    assert_eq!(connack.authentication_method, Some(text(METHOD)));
    assert_eq!(connack.authentication_data.as_deref(), Some(&b"last"[..]));
    assert!(pair.connection.is_connected());
}

/// [MQTT-4.12.0-6]: without a method there is no AUTH and no method in CONNACK, and the client stays anonymous.
#[test]
fn connect_without_authentication_method_is_anonymous_and_gets_no_auth() {
    let mut pair = Pair::new(Version::V5, config());
    pair.send(Packet::Connect(client(Version::V5).into()));
    assert!(
        matches!(&pair.proposed[..], [ConnectionCommand::Connect(c)] if c.principal == Principal(Utf8String::default()))
    );
    pair.deliver(connack(300));
    let [Packet::ConnAck(connack)] = pair.received.as_slice() else { panic!("{:?}", pair.received) };
    assert_eq!((&connack.authentication_method, &connack.authentication_data), (&None, &None));
    answer(&mut pair, success("alice"));
    assert_eq!((pair.received.len(), pair.disconnect_reason), (1, None), "nobody asked");
}

/// [MQTT-4.12.0-7]: AUTH from a client whose CONNECT has no method.
#[test]
fn auth_packet_is_a_protocol_error_if_connect_had_no_method() {
    for reason in [ReasonCode::ContinueAuthentication, ReasonCode::ReAuthenticate] {
        let mut pair = Pair::connected(Version::V5, config(), client(Version::V5));
        pair.send(auth(reason, b"x"));
        assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::UnexpectedAuth)));
        assert_eq!(pair.disconnect_code(), Some(0x82));
    }
}

/// [MQTT-4.12.0-4]: the mechanism refuses at any step, with its own reason code if CONNACK may carry it.
#[test]
fn failed_authentication_gets_the_mechanisms_code_or_0x87_in_connack() {
    for (reason, code) in [
        (ReasonCode::NotAuthorized, 0x87),
        (ReasonCode::BadUserNameOrPassword, 0x86),
        (ReasonCode::Banned, 0x8A),
        (ReasonCode::TopicFilterInvalid, 0x87),
        (ReasonCode::Success, 0x87),
    ] {
        for rounds in 0..2 {
            let mut pair = begun();
            for _ in 0..rounds {
                answer(&mut pair, go_on(b"challenge"));
                pair.send(auth(ReasonCode::ContinueAuthentication, b"response"));
            }
            answer(&mut pair, AuthenticationResult::Failure(reason));
            assert_eq!(pair.connack_code(), Some(code), "{reason:?}");
            assert!(pair.proposed.is_empty() && pair.connection.is_over());
        }
    }
}

/// [MQTT-3.1.2-30]: between CONNECT and CONNACK only AUTH and DISCONNECT are allowed, and AUTH only when requested, with 0x18 and the
/// method of CONNECT [MQTT-4.12.0-5].
#[test]
fn unexpected_packet_during_authentication_is_a_protocol_error() {
    use ReasonCode::{ContinueAuthentication, ReAuthenticate};
    let cases = [
        (publish(0, 0, "t"), Error::BeforeConnAck(quartet_packet::PacketType::Publish)),
        (Packet::PingReq(PingReq), Error::BeforeConnAck(quartet_packet::PacketType::PingReq)),
        (auth(ReAuthenticate, b"x"), Error::AuthOutOfTurn(ReAuthenticate)),
        (auth(ReasonCode::Success, b"x"), Error::AuthOutOfTurn(ReasonCode::Success)),
        (auth_of("OTHER", ContinueAuthentication, b"x"), Error::AuthenticationMethodChanged),
        (Packet::Auth(Box::default()), Error::AuthenticationMethodChanged),
    ];
    for (packet, error) in cases {
        let mut pair = begun();
        answer(&mut pair, go_on(b"challenge"));
        pair.send(packet);
        assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(error)));
        assert_eq!(pair.connack_code(), Some(0x82), "[MQTT-3.14.0-1]");
        assert!(pair.proposed.is_empty() && pair.connection.is_over());
    }
    let mut pair = begun();
    answer(&mut pair, go_on(b"challenge"));
    pair.send(Packet::Connect(connect().into()));
    assert_eq!(pair.connack_code(), Some(0x82), "[MQTT-3.1.0-2]");
}

/// A client may disconnect during the exchange: it gets no packet, and nothing was proposed.
#[test]
fn disconnect_during_authentication_closes_without_proposing_anything() {
    let mut pair = begun();
    answer(&mut pair, go_on(b"challenge"));
    pair.forget();
    pair.send(Packet::Disconnect(Disconnect::new(ReasonCode::Success)));
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Disconnected(ReasonCode::Success)));
    assert!(pair.proposed.is_empty() && pair.written.is_empty() && pair.connection.is_over());
}

/// Packets that come too early wait: the answer to a challenge is read after the challenge was sent.
#[test]
fn packets_sent_early_during_authentication_are_buffered_until_their_turn() {
    let mut pair = begun();
    pair.send(auth(ReasonCode::ContinueAuthentication, b"ahead"));
    assert!(pair.steps.is_empty());
    answer(&mut pair, go_on(b"challenge"));
    assert_eq!(std::mem::take(&mut pair.steps), [step(false, b"ahead")]);
    // A PUBLISH sent after the last AUTH waits until CONNACK, like any packet pipelined after CONNECT.
    pair.send(publish(1, 1, "t"));
    answer(&mut pair, success("alice"));
    assert!(matches!(pair.proposed.as_slice(), [ConnectionCommand::Connect(_)]));
    pair.deliver(connack(300));
    assert!(matches!(
        pair.proposed.as_slice(),
        [ConnectionCommand::Connect(_), ConnectionCommand::Publish(_)]
    ));
}

/// A client or a mechanism that does not answer runs into the time limit.
#[test]
fn unfinished_authentication_times_out_without_connack() {
    for asked in [false, true] {
        let mut pair = begun();
        if asked {
            answer(&mut pair, go_on(b"challenge"));
        }
        pair.pass(Duration::from_millis(9_999));
        assert_eq!(pair.disconnect_reason, None);
        pair.pass(Duration::from_millis(1));
        assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::AuthenticationTimeout)));
        assert_eq!(pair.connack_code(), None);
        answer(&mut pair, success("alice"));
        assert!(pair.proposed.is_empty(), "too late");
    }
}

/// One authentication exchange may have at most 16 client packets and 64 KiB of data.
#[test]
fn authentication_with_too_many_steps_or_bytes_is_rejected() {
    let mut pair = begun();
    for _ in 0..15 {
        answer(&mut pair, go_on(b"again"));
        pair.send(auth(ReasonCode::ContinueAuthentication, b"again"));
        assert_eq!(pair.disconnect_reason, None);
    }
    answer(&mut pair, go_on(b"again"));
    pair.send(auth(ReasonCode::ContinueAuthentication, b"again"));
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::AuthenticationTooLong)));
    assert_eq!(pair.connack_code(), Some(0x97));

    static LARGE: [u8; 40_000] = [7; 40_000];
    let mut pair = begun();
    for error in [None, Some(DisconnectReason::Broken(Error::AuthenticationTooLong))] {
        answer(&mut pair, go_on(b"more"));
        pair.send(auth(ReasonCode::ContinueAuthentication, &LARGE));
        assert_eq!(pair.disconnect_reason, error);
    }
}

/// The socket closes while the mechanism is checking the client. No Connect was proposed, so no Disconnect is needed.
#[test]
fn socket_closed_during_authentication_proposes_nothing() {
    let mut pair = begun();
    pair.input(Input::PeerClosed);
    assert!(pair.connection.is_over());
    answer(&mut pair, success("alice"));
    assert!(pair.proposed.is_empty() && pair.written.is_empty());
}

/// [MQTT-4.12.1-1]: a connected client authenticates again while everything else goes on.
#[test]
fn client_can_reauthenticate_while_publishing_and_pinging() {
    for _ in 0..3 {
        let mut pair = authenticated("alice");
        for _ in 0..2 {
            pair.send(auth(ReasonCode::ReAuthenticate, b"first"));
            assert_eq!(std::mem::take(&mut pair.steps), [step(true, b"first")]);
            pair.send(publish(1, 1, "t"));
            assert!(
                matches!(pair.proposed.as_slice(), [ConnectionCommand::Publish(_)]),
                "{:?}",
                pair.proposed
            );
            answer(&mut pair, go_on(b"challenge"));
            assert!(is_auth(pair.received.last(), ReasonCode::ContinueAuthentication, b"challenge"));
            pair.send(Packet::PingReq(PingReq));
            assert_eq!(pair.received.last(), Some(&Packet::PingResp(quartet_packet::PingResp)));
            pair.send(auth(ReasonCode::ContinueAuthentication, b"response"));
            assert_eq!(std::mem::take(&mut pair.steps), [step(false, b"response")]);
            answer(&mut pair, success("alice"));
            assert!(is_auth(pair.received.last(), ReasonCode::Success, b"last"));
            assert_eq!(pair.disconnect_reason, None);
            pair.forget();
        }
    }
}

/// [MQTT-4.12.1-2]: a client that fails, or authenticates as another user, is disconnected and its will published.
#[test]
fn failed_reauthentication_or_changed_user_disconnects_the_client() {
    for (says, code) in [
        (AuthenticationResult::Failure(ReasonCode::NotAuthorized), 0x87),
        (AuthenticationResult::Failure(ReasonCode::BadUserNameOrPassword), 0x87),
        (success("mallory"), 0x87),
    ] {
        let mut pair = authenticated("alice");
        pair.send(auth(ReasonCode::ReAuthenticate, b"first"));
        answer(&mut pair, says);
        assert_eq!(pair.disconnect_code(), Some(code));
        assert_eq!(pair.disconnects(), [(None, true)]);
    }
}

/// After CONNACK, AUTH 0x19 starts a re-authentication, AUTH 0x18 may only answer a challenge, and the method must not change
/// [MQTT-4.12.1-1].
#[test]
fn out_of_order_auth_or_changed_method_after_connack_is_a_protocol_error() {
    use ReasonCode::{ContinueAuthentication, ReAuthenticate};
    for (sent, error) in [
        (vec![auth(ContinueAuthentication, b"x")], Error::AuthOutOfTurn(ContinueAuthentication)),
        (vec![auth(ReasonCode::Success, b"x")], Error::AuthOutOfTurn(ReasonCode::Success)),
        (vec![auth_of("OTHER", ReAuthenticate, b"x")], Error::AuthenticationMethodChanged),
        (
            vec![auth(ReAuthenticate, b"x"), auth(ContinueAuthentication, b"x")],
            Error::AuthOutOfTurn(ContinueAuthentication),
        ),
        (vec![auth(ReAuthenticate, b"x"), auth(ReAuthenticate, b"x")], Error::AuthOutOfTurn(ReAuthenticate)),
    ] {
        let mut pair = authenticated("alice");
        sent.into_iter().for_each(|packet| pair.send(packet));
        assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(error)));
        assert_eq!(pair.disconnect_code(), Some(0x82));
    }
}

/// A new exchange of a connected client times out if the client does not finish it. Time in which this server does not read is not counted,
/// and after a finished exchange there is no time limit.
#[test]
fn only_an_unfinished_reauthentication_times_out() {
    let mut pair = authenticated("alice");
    pair.send(auth(ReasonCode::ReAuthenticate, b"first"));
    answer(&mut pair, go_on(b"challenge"));
    pair.ring_undrained();
    assert_eq!(pair.disconnect_reason, None);
    pair.pass(Duration::from_millis(9_999));
    assert_eq!(pair.disconnect_reason, None);
    pair.pass(Duration::from_millis(1));
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::AuthenticationTimeout)));
    assert_eq!(pair.disconnect_code(), Some(0x87));

    let mut pair = authenticated("alice");
    pair.send(auth(ReasonCode::ReAuthenticate, b"first"));
    answer(&mut pair, success("alice"));
    pair.pass(Duration::from_secs(86_400));
    assert_eq!(pair.disconnect_reason, None);
}

/// [MQTT-3.15.2-2]: a challenge that exceeds the client's Maximum Packet Size cannot be left out.
#[test]
fn challenge_over_the_clients_maximum_packet_size_ends_the_connection() {
    let mut pair = Pair::new(Version::V5, config());
    let mut connect = connect();
    connect.maximum_packet_size = NonZeroU32::new(30);
    pair.send(Packet::Connect(connect.into()));
    answer(&mut pair, go_on(b"a challenge of some thirty bytes"));
    assert!(matches!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::AnswerTooLarge { .. }))));
    assert!(pair.written.concat().len() <= 30);
}

/// `Debug` output shows only the length of Authentication Data, never its content.
#[test]
fn debug_output_hides_authentication_data() {
    let shown = format!("{:?} {:?} {:?}", step(true, b"hidden"), go_on(b"hidden"), success("alice"));
    assert!(!shown.contains("hidden") && !shown.contains("last"), "{shown}");
    assert!(shown.contains("alice"));
}

#[test]
fn reauthentication_cannot_change_the_tenant() {
    let of = |tenant: Option<&str>| AuthenticationResult::Success {
        identity: ClientIdentity { tenant: tenant.map(Into::into), ..Principal(text("alice")).into() },
        data: None,
    };
    let tenants = [None, Some("a"), Some("b")];
    for (first, second) in tenants.into_iter().flat_map(|first| tenants.map(|second| (first, second))) {
        let mut pair = begun();
        answer(&mut pair, of(first));
        pair.deliver(connack(300));
        pair.send(auth(ReasonCode::ReAuthenticate, b"again"));
        answer(&mut pair, of(second));
        assert_eq!(pair.disconnect_code(), (first != second).then_some(0x87), "{first:?} {second:?}");
        assert_eq!(pair.connection.claimed_tenant(), first);
    }
}
