//! Publisher and subscriber against a scripted broker, over sockets on loopback.

use std::sync::mpsc as std_mpsc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use quartet_packet::{
    ConnAck, Connect, Decoder, DecoderRole, Packet, PacketId, PubComp, PubRec, PubRel, Publish, QoS,
    ReasonCode, SubAck, Topic, TopicFilter, Utf8String, Version, encode,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::{Error, Login, Options, publisher, subscriber};

/// The timeout for each connection or packet that a test expects.
const DEADLINE: Duration = Duration::from_secs(10);

/// The broker's side of one connection.
struct ScriptedBroker {
    stream: TcpStream,
    decoder: Decoder,
    input: BytesMut,
    version: Version,
}

impl ScriptedBroker {
    /// Accepts the next connection and answers its CONNECT.
    async fn accept(listener: &TcpListener, session_present: bool) -> (Self, Connect) {
        let (stream, _) = timeout(DEADLINE, listener.accept()).await.expect("in time").expect("accepted");
        let decoder = Decoder::new(DecoderRole::Server);
        let mut peer = Self { stream, decoder, input: BytesMut::new(), version: Version::V5 };
        let Packet::Connect(connect) = peer.receive().await else { panic!("the first packet is CONNECT") };
        peer.version = connect.version;
        let mut connack = ConnAck::new(ReasonCode::Success);
        connack.session_present = session_present;
        peer.send(Packet::ConnAck(Box::new(connack))).await;
        (peer, *connect)
    }

    async fn receive(&mut self) -> Packet {
        loop {
            if let Some(packet) = self.decoder.decode(&mut self.input).expect("well formed") {
                return packet;
            }
            let read = timeout(DEADLINE, self.stream.read_buf(&mut self.input)).await.expect("in time");
            assert_ne!(read.expect("readable"), 0, "the client closed");
        }
    }

    async fn send(&mut self, packet: Packet) {
        let mut bytes = BytesMut::new();
        encode(&packet, self.version, &mut bytes).expect("encodable");
        self.stream.write_all(&bytes).await.expect("written");
    }
}

async fn listen() -> (TcpListener, Options) {
    let address = quartet_test_ports::free_address();
    let listener = TcpListener::bind(address).await.expect("a free port");
    let options = Options {
        login: Login::default(),
        host: address.ip().to_string(),
        port: address.port(),
        version: Version::V5,
        client_id: Utf8String::try_from("me").expect("an id"),
        keep_alive: Duration::from_secs(60),
        will: None,
        extras: Default::default(),
        transport: Default::default(),
    };
    (listener, options)
}

fn id(value: u16) -> PacketId {
    PacketId::new(value).expect("not zero")
}

fn message(qos: QoS, packet_id: u16, payload: &'static [u8]) -> Packet {
    let topic = Topic::try_from("a").expect("a topic");
    let packet_id = Some(id(packet_id));
    Packet::Publish(Publish { qos, packet_id, ..Publish::new(topic, Bytes::from_static(payload)) })
}

fn publish(options: Options, payload: &'static [u8]) -> tokio::task::JoinHandle<Result<(), Error>> {
    let message = Publish::new(Topic::try_from("a").expect("a topic"), Bytes::new());
    let publish_options = publisher::PublishOptions::new(Publish { qos: QoS::ExactlyOnce, ..message });
    tokio::spawn(async move {
        let (sender, payloads) = mpsc::channel(1);
        sender.send(Ok(Bytes::from_static(payload))).await.expect("room");
        drop(sender);
        publisher::run(&options, &publish_options, payloads, &mut |_| {}).await
    })
}

#[tokio::test]
async fn a_qos_2_message_survives_a_lost_connection_at_each_step() {
    let (listener, options) = listen().await;
    let publishing = publish(options, b"x");
    let (mut first, connect) = ScriptedBroker::accept(&listener, false).await;
    assert!(connect.clean_start, "a new process has no handshakes");
    assert!(connect.session_expiry.is_some_and(|seconds| seconds > 0), "and its session can be resumed");
    let Packet::Publish(sent) = first.receive().await else { panic!("PUBLISH") };
    assert_eq!((sent.dup, sent.packet_id), (false, Some(id(1))));
    drop(first);

    let (mut second, connect) = ScriptedBroker::accept(&listener, true).await;
    assert!(!connect.clean_start);
    let Packet::Publish(again) = second.receive().await else { panic!("PUBLISH") };
    assert_eq!((again.dup, again.packet_id), (true, Some(id(1))));
    second.send(Packet::PubRec(PubRec::new(id(1)))).await;
    assert_eq!(second.receive().await, Packet::PubRel(PubRel::new(id(1))));
    drop(second);

    let (mut third, _) = ScriptedBroker::accept(&listener, true).await;
    assert_eq!(third.receive().await, Packet::PubRel(PubRel::new(id(1))), "PUBREL again, never PUBLISH");
    // The broker had released the message already, and its PUBCOMP was lost.
    third.send(Packet::PubComp(PubComp::with_reason(id(1), ReasonCode::PacketIdentifierNotFound))).await;
    let Packet::Disconnect(bye) = third.receive().await else { panic!("DISCONNECT") };
    assert_eq!(bye.session_expiry, Some(0), "the session ends with its one message");
    publishing.await.expect("no panic").expect("published");
}

#[tokio::test]
async fn publisher_fails_when_the_broker_rejects_its_message() {
    let (listener, options) = listen().await;
    let publishing = publish(options, b"x");
    let (mut peer, _) = ScriptedBroker::accept(&listener, false).await;
    peer.receive().await;
    peer.send(Packet::PubRec(PubRec::with_reason(id(1), ReasonCode::NotAuthorized))).await;
    let error = publishing.await.expect("no panic").expect_err("refused");
    assert_eq!(error.to_string(), "the broker refused the message");
}

#[tokio::test]
async fn publisher_fails_without_retrying_when_the_broker_is_unreachable() {
    let (listener, options) = listen().await;
    let address = options.address();
    drop(listener);
    let error = publish(options, b"x").await.expect("no panic").expect_err("unreachable").to_string();
    assert!(error.starts_with(&format!("{address}: Connection refused")), "{error}");
    assert_eq!(error.matches("refused").count(), 1, "{error}");
}

#[tokio::test]
async fn a_subscriber_gets_each_message_once_across_connections() {
    let (listener, options) = listen().await;
    let subscribe_options = subscriber::SubscribeOptions {
        filters: vec![TopicFilter::try_from("a").expect("a filter")],
        qos: QoS::ExactlyOnce,
        persistent: true,
        session_expiry: 60,
        ..Default::default()
    };
    let (sender, received) = std_mpsc::sync_channel(8);
    let subscribing = tokio::spawn(async move {
        let mut count = 0;
        let mut on_message = move |publish: &Publish| {
            sender.send(publish.payload.clone()).expect("the test listens");
            count += 1;
            Ok(if count == 2 { subscriber::AfterMessage::Stop } else { subscriber::AfterMessage::Continue })
        };
        subscriber::run(&options, &subscribe_options, &mut on_message, &mut |_| {}, std::future::pending())
            .await
    });

    let (mut first, connect) = ScriptedBroker::accept(&listener, false).await;
    assert!(!connect.clean_start);
    let Packet::Subscribe(subscribe) = first.receive().await else { panic!("SUBSCRIBE") };
    first.send(Packet::SubAck(SubAck::new(subscribe.packet_id, vec![ReasonCode::GrantedQos2]))).await;
    first.send(message(QoS::ExactlyOnce, 9, b"one")).await;
    assert_eq!(first.receive().await, Packet::PubRec(PubRec::new(id(9))));
    drop(first);

    let (mut second, _) = ScriptedBroker::accept(&listener, true).await;
    second.send(message(QoS::ExactlyOnce, 9, b"one")).await;
    assert_eq!(
        second.receive().await,
        Packet::PubRec(PubRec::new(id(9))),
        "no SUBSCRIBE: the session has it"
    );
    second.send(Packet::PubRel(PubRel::new(id(9)))).await;
    assert_eq!(second.receive().await, Packet::PubComp(PubComp::new(id(9))));
    second.send(message(QoS::ExactlyOnce, 10, b"two")).await;
    assert_eq!(second.receive().await, Packet::PubRec(PubRec::new(id(10))));
    // The subscriber stops after "two": a new message stays in the session, and the open handshake is completed.
    second.send(message(QoS::ExactlyOnce, 11, b"three")).await;
    second.send(Packet::PubRel(PubRel::new(id(10)))).await;
    assert_eq!(second.receive().await, Packet::PubComp(PubComp::new(id(10))));
    let Packet::Disconnect(bye) = second.receive().await else { panic!("DISCONNECT, and no PUBREC 11") };
    assert_eq!(bye.session_expiry, None, "the session waits for the next process");
    subscribing.await.expect("no panic").expect("it got both messages");
    assert_eq!(received.iter().collect::<Vec<_>>(), [&b"one"[..], &b"two"[..]]);
}

#[tokio::test]
async fn plain_connection_to_a_tls_port_fails_with_an_error_that_mentions_tls() {
    let (listener, options) = listen().await;
    let publishing = publish(options, b"x");
    let (mut stream, _) = timeout(DEADLINE, listener.accept()).await.expect("in time").expect("accepted");
    // The fatal TLS alert "unexpected message", which a TLS port sends in answer to a plain CONNECT.
    stream.write_all(&[0x15, 3, 3, 0, 2, 2, 10]).await.expect("written");
    let error = publishing.await.expect("no panic").expect_err("it cannot go on");
    assert!(error.to_string().contains("speaks TLS"), "{error}");
}
