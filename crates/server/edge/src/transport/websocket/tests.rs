//! WebSockets over real sockets: framing, answers to pings, and each kind of close.

use bytes::Bytes;
use quartet_broker::CloseReason;
use quartet_connection::{ConnectRefusal, StopReason};
use quartet_host::net::TcpStream;
use quartet_packet::ReasonCode;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;

/// A server WebSocket, and the socket of its client.
async fn pair() -> (WebSocket<TcpStream>, TcpStream) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("loopback");
    let address = listener.local_addr().expect("bound");
    let (client, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
    (WebSocket::new(TcpStream::Real(accepted.expect("accepts").0), 1000), client.expect("connects"))
}

/// A short frame of a client, with a zero mask.
fn by_hand(first: u8, payload: &[u8]) -> Vec<u8> {
    let length = u8::try_from(payload.len()).expect("short");
    [&[first, 0x80 | length, 0, 0, 0, 0], payload].concat()
}

/// Reads until `wanted` bytes of MQTT have arrived, or the connection closes.
async fn read(server: &mut WebSocket<TcpStream>, wanted: usize) -> (Vec<u8>, ReadOutcome) {
    let mut into = BytesMut::new();
    loop {
        server.readable().await;
        let arrived = server.read(&mut into, 1000);
        if arrived == ReadOutcome::Closed || into.len() >= wanted {
            return (into.to_vec(), arrived);
        }
    }
}

/// Writes all pending output.
async fn write(server: &mut WebSocket<TcpStream>, outgoing: &mut WriteBuffer) {
    while server.has_due(outgoing) {
        server.writable().await;
        server.write(outgoing).expect("open");
    }
}

async fn received(client: &mut TcpStream, count: usize) -> Vec<u8> {
    let mut bytes = vec![0; count];
    client.read_exact(&mut bytes).await.expect("so many bytes");
    bytes
}

#[tokio::test]
async fn packets_pending_together_are_sent_in_one_websocket_message() {
    let (mut server, mut client) = pair().await;
    let mut outgoing = WriteBuffer::default();
    assert!(!server.has_due(&outgoing));
    outgoing.push(Bytes::from_static(b"one"));
    outgoing.push(Bytes::from_static(b"two"));
    write(&mut server, &mut outgoing).await;
    outgoing.push(Bytes::from(vec![7; 700]));
    write(&mut server, &mut outgoing).await;
    assert_eq!(received(&mut client, 8).await, b"\x82\x06onetwo");
    let second = received(&mut client, 704).await;
    assert_eq!(second[..4], [0x82, 126, 2, 188]);
    assert!(second[4..].iter().all(|byte| *byte == 7));
}

#[tokio::test]
async fn fragmented_message_is_reassembled_and_an_interleaved_ping_is_answered() {
    let (mut server, mut client) = pair().await;
    let frames =
        [by_hand(0x02, b"a"), by_hand(0x89, b"hi"), by_hand(0x00, b""), by_hand(0x80, b"bc")].concat();
    for byte in frames {
        client.write_all(&[byte]).await.expect("sent");
    }
    assert_eq!(read(&mut server, 3).await.0, b"abc");
    let mut outgoing = WriteBuffer::default();
    outgoing.push(Bytes::from_static(b"x"));
    write(&mut server, &mut outgoing).await;
    assert_eq!(received(&mut client, 7).await, b"\x8a\x02hi\x82\x01x");
}

#[tokio::test]
async fn frames_stay_intact_when_a_slow_client_pings_during_a_blocked_write() {
    let (mut server, mut client) = pair().await;
    let mut outgoing = WriteBuffer::default();
    let chunk = Bytes::from(vec![7; 1 << 20]);
    let mut chunks = 0;
    loop {
        outgoing.push(chunk.clone());
        chunks += 1;
        server.writable().await;
        if let WriteOutcome::Some(_) = server.write(&mut outgoing).expect("open") {
            break;
        }
    }
    // A ping in the middle of an outgoing frame: the answer has to wait for the end of that frame.
    client.write_all(&[by_hand(0x89, b"?"), by_hand(0x82, b"x")].concat()).await.expect("sent");
    assert_eq!(read(&mut server, 1).await.0, b"x");
    outgoing.push(Bytes::from_static(b"last"));
    let reading = tokio::spawn(async move {
        let mut bytes = Vec::new();
        client.read_to_end(&mut bytes).await.map(|_| bytes)
    });
    write(&mut server, &mut outgoing).await;
    drop(server);
    let bytes = reading.await.expect("no panic").expect("read");
    let (mut rest, mut frames) = (&bytes[..], Vec::new());
    while let [first, length, more @ ..] = rest {
        let (length, more) = match length {
            126 => (usize::from(u16::from_be_bytes([more[0], more[1]])), &more[2..]),
            127 => (usize::from_be_bytes(more[..8].try_into().expect("eight")), &more[8..]),
            short => (usize::from(*short), more),
        };
        frames.push((*first, more[..length].to_vec()));
        rest = &more[length..];
    }
    let data: Vec<u8> =
        frames.iter().filter(|frame| frame.0 == 0x82).flat_map(|frame| frame.1.clone()).collect();
    assert_eq!(data.len(), (chunks << 20) + 4);
    assert!(data.ends_with(b"last"));
    assert!(
        frames.iter().all(|(_, payload)| payload.len() <= 16 << 10),
        "a browser waits for whole messages"
    );
    assert_eq!(frames.iter().filter(|frame| **frame == (0x8a, b"?".to_vec())).count(), 1);
}

#[tokio::test]
async fn client_close_frame_is_echoed_and_the_socket_closes_at_once() {
    let (mut server, mut client) = pair().await;
    let mut outgoing = WriteBuffer::default();
    client.write_all(&[by_hand(0x82, b"ab"), by_hand(0x88, &[3, 233])].concat()).await.expect("sent");
    assert_eq!(
        read(&mut server, 3).await,
        (b"ab".to_vec(), ReadOutcome::Closed),
        "what came before it counts"
    );
    server.close(Some(DisconnectReason::PeerClosed));
    write(&mut server, &mut outgoing).await;
    server.linger(false).await.expect("at once");
    drop(server);
    let mut bytes = Vec::new();
    client.read_to_end(&mut bytes).await.expect("FIN");
    assert_eq!(bytes, [0x88, 2, 3, 233]);
}

#[tokio::test]
async fn websocket_protocol_violation_is_answered_with_the_matching_close_code() {
    for (frame, code) in [(by_hand(0x81, b"text"), 1003_u16), (vec![0x82, 1, b'x'], 1002)] {
        let (mut server, mut client) = pair().await;
        client.write_all(&frame).await.expect("sent");
        assert_eq!(read(&mut server, 1).await, (Vec::new(), ReadOutcome::Closed));
        server.close(Some(DisconnectReason::PeerClosed));
        write(&mut server, &mut WriteBuffer::default()).await;
        let lingering = tokio::spawn(async move { server.linger(false).await });
        let mut bytes = Vec::new();
        client.read_to_end(&mut bytes).await.expect("FIN");
        assert_eq!(bytes[0], 0x88);
        assert_eq!(bytes[2..4], code.to_be_bytes());
        assert!(std::str::from_utf8(&bytes[4..]).is_ok_and(|reason| reason.len() > 10), "it says why");
        drop(client);
        lingering.await.expect("no panic").ok();
    }
}

#[tokio::test]
async fn server_that_sends_a_close_frame_waits_for_the_clients_close_frame() {
    let (mut server, mut client) = pair().await;
    let mut outgoing = WriteBuffer::default();
    outgoing.push(Bytes::from_static(b"bye"));
    server.close(Some(DisconnectReason::Stopped(StopReason::ServerStopping)));
    write(&mut server, &mut outgoing).await;
    let bytes = received(&mut client, 9).await;
    assert_eq!((&bytes[..5], bytes[5]), (&b"\x82\x03bye"[..], 0x88), "data before the close frame");
    assert_eq!(bytes[7..9], 1001_u16.to_be_bytes());
    let lingering = tokio::spawn(async move {
        server.linger(true).await.expect("ended");
        server
    });
    client.write_all(&[by_hand(0x82, b"too late"), by_hand(0x88, &[3, 233])].concat()).await.expect("sent");
    let server = lingering.await.expect("no panic");
    assert_eq!(server.socket.end(), Some(&SocketEnd::Closed));
}

#[test]
fn disconnect_reasons_map_to_websocket_close_codes() {
    let code = |disconnect_reason| closing::words(Some(disconnect_reason)).map(|(code, _)| u16::from(code));
    for (disconnect_reason, expected) in [
        (DisconnectReason::Disconnected(ReasonCode::Success), Some(1000)),
        (DisconnectReason::PeerClosed, None),
        (DisconnectReason::Closed(CloseReason::SessionTakenOver), Some(1008)),
        (DisconnectReason::Closed(CloseReason::AdministrativeAction), Some(1008)),
        (DisconnectReason::Closed(CloseReason::Superseded), Some(1013)),
        (DisconnectReason::Closed(CloseReason::Poisoned), Some(1011)),
        (DisconnectReason::Closed(CloseReason::ProtocolError), Some(1002)),
        (DisconnectReason::Refused(ConnectRefusal::NotServing), Some(1013)),
        (DisconnectReason::Stopped(StopReason::ServerStopping), Some(1001)),
        (DisconnectReason::Stopped(StopReason::SnapshotInstalled), Some(1001)),
        (DisconnectReason::Broken(quartet_connection::Error::KeepAliveTimeout), Some(1008)),
        (DisconnectReason::Broken(quartet_connection::Error::UnexpectedAuth), Some(1002)),
        (
            DisconnectReason::Broken(quartet_connection::Error::AnswerTooLarge { size: 2, limit: 1 }),
            Some(1009),
        ),
    ] {
        assert_eq!(code(disconnect_reason), expected, "{disconnect_reason}");
    }
}
