//! Tests of the server's WebSocket: frames that arrive in pieces, each protocol violation, and a stream that accepts only a few bytes at a
//! time. The frames are built by hand or by tungstenite's client.

use proptest::prelude::*;
use tungstenite::protocol::frame::Frame;
use tungstenite::protocol::frame::coding::{Data, OpCode};

use super::*;

/// One end of a non-blocking stream. Reads return pieces of the given sizes, and writes are limited.
struct Wire {
    to_read: Vec<u8>,
    at: usize,
    /// The number of bytes that each read returns; the sizes are used in turn. Between two such reads, one read returns `WouldBlock`.
    sizes: Vec<usize>,
    turn: usize,
    ends: bool,
    written: Vec<u8>,
    room: usize,
}

impl Wire {
    fn new(to_read: Vec<u8>, sizes: &[usize]) -> Self {
        Self {
            to_read,
            at: 0,
            sizes: sizes.to_vec(),
            turn: 0,
            ends: false,
            written: Vec::new(),
            room: usize::MAX,
        }
    }
}

impl Read for Wire {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.turn += 1;
        let rest = &self.to_read[self.at..];
        if rest.is_empty() && self.ends {
            return Ok(0);
        }
        if rest.is_empty() || self.turn.is_multiple_of(2) {
            return Err(ErrorKind::WouldBlock.into());
        }
        let size = self.sizes[self.turn / 2 % self.sizes.len()];
        let count = size.clamp(1, rest.len()).min(into.len());
        into[..count].copy_from_slice(&rest[..count]);
        self.at += count;
        Ok(count)
    }
}

impl Write for Wire {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = bytes.len().min(self.room);
        if count == 0 {
            return Err(ErrorKind::WouldBlock.into());
        }
        self.room -= count;
        self.written.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Builds a short, masked client frame without tungstenite. `first` is the frame's first byte (FIN, reserved bits and opcode).
fn by_hand(first: u8, payload: &[u8]) -> Vec<u8> {
    let mask = [1, 2, 3, 4];
    let mut frame = vec![first, 0x80 | u8::try_from(payload.len()).expect("short")];
    frame.extend_from_slice(&mask);
    frame.extend(payload.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask));
    frame
}

const LARGEST: usize = 100_000;

/// Reads at most `most` bytes at a time until the socket yields nothing more, and returns all payload bytes.
fn read_all(socket: &mut Socket<Wire>, most: usize) -> Vec<u8> {
    let mut all = Vec::new();
    let mut idle = 0;
    while idle < 4 {
        let mut into = BytesMut::new();
        socket.read(&mut into, most);
        assert!(into.len() <= most, "more than requested");
        idle = if into.is_empty() { idle + 1 } else { 0 };
        if socket.stream().at < socket.stream().to_read.len() && socket.end().is_none() {
            idle = 0;
        }
        all.extend_from_slice(&into);
    }
    all
}

#[derive(Clone, Debug)]
enum Sent {
    /// The fragments of one message, with a ping between them.
    Message(Vec<Vec<u8>>),
    Ping(Vec<u8>),
    Pong(Vec<u8>),
}

fn sent() -> impl Strategy<Value = Sent> {
    let bytes = |most| prop::collection::vec(any::<u8>(), 0..most);
    let fragment = prop_oneof![8 => bytes(200), 1 => bytes(30_000)];
    prop_oneof![
        4 => prop::collection::vec(fragment, 1..4).prop_map(Sent::Message),
        1 => bytes(126).prop_map(Sent::Ping),
        1 => bytes(126).prop_map(Sent::Pong),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// For any mix of messages, fragments and pings, split into any reads, the payload bytes arrive in order. No read returns more than
    /// requested.
    #[test]
    fn payloads_of_messages_are_read_as_one_ordered_byte_stream(
        all in prop::collection::vec(sent(), 0..6),
        sizes in prop::collection::vec(1_usize..5_000, 1..4),
        most in 1_usize..40_000,
    ) {
        let mut client = tungstenite::WebSocket::from_raw_socket(Wire::new(Vec::new(), &[1]), Role::Client, None);
        let mut data = Vec::new();
        for sent in all {
            match sent {
                Sent::Message(fragments) => {
                    let last = fragments.len() - 1;
                    for (place, fragment) in fragments.into_iter().enumerate() {
                        if place > 0 {
                            client.send(Message::Ping(vec![7; place].into())).expect("sent");
                        }
                        data.extend_from_slice(&fragment);
                        let kind = if place == 0 { Data::Binary } else { Data::Continue };
                        let frame = Frame::message(fragment, OpCode::Data(kind), place == last);
                        client.send(Message::Frame(frame)).expect("sent");
                    }
                }
                Sent::Ping(payload) => client.send(Message::Ping(payload.into())).expect("sent"),
                Sent::Pong(payload) => client.send(Message::Pong(payload.into())).expect("sent"),
            }
        }
        client.close(None).expect("sent");
        let wire = Wire::new(std::mem::take(&mut client.get_mut().written), &sizes);
        let mut socket = Socket::new(wire, LARGEST);
        prop_assert_eq!(read_all(&mut socket, most), data);
        prop_assert_eq!(socket.end(), Some(&SocketEnd::Closed));
        prop_assert!(socket.flush().expect("open"));
        prop_assert!(socket.stream().written.ends_with(&[0x88, 0]), "the close frame is answered last");
    }

    /// Random input followed by EOF always ends the socket, and never yields more bytes than were sent. The result does not depend on how
    /// the input is split.
    #[test]
    fn random_bytes_give_the_same_result_whole_or_byte_by_byte(bytes in prop::collection::vec(any::<u8>(), 0..300), masked in any::<bool>()) {
        let mut bytes = bytes;
        // Set FIN and the mask bit, and clear the reserved bits. Without this, nearly all random inputs are rejected at the second byte.
        if masked && let [first, second, ..] = bytes.as_mut_slice() {
            *first = 0x80 | *first & 0x0f;
            *second |= 0x80;
        }
        let length = bytes.len();
        let came = |sizes: &[usize]| {
            let mut wire = Wire::new(bytes.clone(), sizes);
            wire.ends = true;
            let mut socket = Socket::new(wire, LARGEST);
            let data = read_all(&mut socket, usize::MAX);
            (data, socket.end().cloned())
        };
        let (whole, single) = (came(&[usize::MAX]), came(&[1]));
        prop_assert!(whole.0.len() <= length && whole.1.is_some());
        prop_assert_eq!(whole, single, "pieces do not matter");
    }
}

#[test]
fn each_protocol_violation_ends_the_socket_with_its_close_code() {
    let masked_head = |first: u8, length: &[u8]| [&[first][..], length, &[1, 2, 3, 4]].concat();
    let cases: [(&str, Vec<u8>, u16); 13] = [
        ("not masked", vec![0x82, 1, b'x'], 1002),
        ("the first reserved bit (compression)", by_hand(0xc2, b"x"), 1002),
        ("the last reserved bit", by_hand(0x92, b"x"), 1002),
        ("text", by_hand(0x81, b"text"), 1003),
        ("opcode 3", by_hand(0x83, b"x"), 1002),
        ("opcode 15", by_hand(0x8f, b"x"), 1002),
        ("a ping in fragments", by_hand(0x09, b"x"), 1002),
        ("a long ping", [masked_head(0x89, &[0xfe, 0, 126]), vec![0; 126]].concat(), 1002),
        ("nothing to continue", by_hand(0x80, b"x"), 1002),
        ("a second beginning", [by_hand(0x02, b"a"), by_hand(0x82, b"b")].concat(), 1002),
        ("a frame over the bound", masked_head(0x82, &[0xff, 0, 0, 0, 0, 0, 1, 134, 161]), 1009),
        ("a length of 2^63", masked_head(0x82, &[0xff, 0x80, 0, 0, 0, 0, 0, 0, 0]), 1009),
        ("half a close code", by_hand(0x88, &[3]), 1002),
    ];
    for (what, bytes, code) in cases {
        for sizes in [[usize::MAX], [1]] {
            let bytes = [&by_hand(0x82, b"before")[..], &bytes, &by_hand(0x82, b"after")].concat();
            let mut socket = Socket::new(Wire::new(bytes, &sizes), LARGEST);
            assert_eq!(read_all(&mut socket, 4), b"before", "{what}: packets before it count, none behind");
            let Some(SocketEnd::Broken(found, reason)) = socket.end().cloned() else {
                panic!("{what}: no end")
            };
            assert_eq!(u16::from(found), code, "{what}: {reason}");
            socket.close(found, &reason).expect("taken");
            assert!(socket.flush().expect("open"), "{what}");
            let written = &socket.stream().written;
            assert_eq!(written[0], 0x88, "{what}: a close frame");
            assert_eq!(written[2..4], code.to_be_bytes(), "{what}");
        }
    }
}

#[test]
fn size_limit_applies_to_the_sum_of_the_fragments_of_a_message() {
    let piece = by_hand(0x00, &[7; 100]);
    let bytes = [by_hand(0x02, &[7; 100]), piece.repeat(LARGEST / 100)].concat();
    let mut socket = Socket::new(Wire::new(bytes, &[usize::MAX]), LARGEST);
    read_all(&mut socket, usize::MAX);
    assert!(matches!(socket.end(), Some(SocketEnd::Broken(CloseCode::Size, _))), "{:?}", socket.end());
}

#[test]
fn close_frame_is_answered_with_the_same_close_code() {
    for (payload, answer) in [
        (&[][..], vec![0x88, 0]),
        (&[3, 232], vec![0x88, 2, 3, 232]),
        (&[3, 233, b'b', b'y', b'e'], vec![0x88, 5, 3, 233, b'b', b'y', b'e']),
        (&[0x0f, 0xa0], vec![0x88, 2, 0x0f, 0xa0]),
    ] {
        let bytes = [by_hand(0x88, payload), by_hand(0x82, b"after")].concat();
        let mut socket = Socket::new(Wire::new(bytes, &[usize::MAX]), LARGEST);
        assert!(read_all(&mut socket, 9).is_empty());
        assert_eq!(socket.end(), Some(&SocketEnd::Closed));
        assert!(socket.has_due() && socket.flush().expect("open") && !socket.has_due());
        assert_eq!(socket.stream().written, answer);
    }
    // Close code 1006 means that no close frame was received, so a frame that carries it is a protocol error (1002).
    let mut socket = Socket::new(Wire::new(by_hand(0x88, &[3, 238]), &[usize::MAX]), LARGEST);
    read_all(&mut socket, 9);
    assert!(socket.flush().expect("open"));
    assert_eq!(socket.stream().written[2..4], 1002_u16.to_be_bytes());
}

#[test]
fn a_slow_stream_gets_complete_frames_in_order() {
    let mut socket = Socket::new(Wire::new(by_hand(0x89, b"?"), &[usize::MAX]), LARGEST);
    socket.stream_mut().room = 3;
    socket.write(Bytes::from_static(b"first")).expect("taken");
    assert!(!socket.flush().expect("open"), "blocked");
    read_all(&mut socket, 9);
    let mut turns = 0;
    while !socket.flush().expect("open") {
        socket.stream_mut().room += 1;
        turns += 1;
        assert!(turns < 100);
    }
    socket.stream_mut().room = usize::MAX;
    socket.write(Bytes::from_static(b"second")).expect("taken");
    socket.close(CloseCode::Away, &"é".repeat(100)).expect("taken");
    assert!(socket.flush().expect("open"));
    let written = &socket.stream().written;
    assert!(written.starts_with(b"\x82\x05first\x8a\x01?\x82\x06second\x88\x7c\x03\xe9"), "{written:02x?}");
    assert!(
        std::str::from_utf8(&written[22..]).is_ok_and(|reason| reason == "é".repeat(61)),
        "cut between characters"
    );
}

#[test]
fn pongs_buffered_for_a_client_that_does_not_read_are_bounded() {
    let bytes = by_hand(0x89, &[7; 100]).repeat(10_000);
    let mut socket = Socket::new(Wire::new(bytes, &[usize::MAX]), LARGEST);
    socket.stream_mut().room = 0;
    read_all(&mut socket, 9);
    assert_eq!(socket.end(), None);
    socket.stream_mut().room = usize::MAX;
    assert!(socket.flush().expect("open"));
    assert!(socket.stream().written.len() <= 2 * WRITE + 200, "{}", socket.stream().written.len());
}

proptest! {
    #[test]
    fn grown_read_buffers_are_replaced_between_messages_without_losing_bytes(
        frames in prop::collection::vec((prop_oneof![0..20_usize, READ..2 * READ], any::<bool>()), 1..8),
        sizes in prop::collection::vec(prop_oneof![1..9_usize, 1..READ], 1..4),
    ) {
        let (mut wire, mut sent, mut kind) = (Vec::new(), Vec::new(), Data::Binary);
        for ((length, is_final), byte) in frames.into_iter().chain([(READ + 1, true)]).zip(0_u8..) {
            let mut frame = Frame::message(vec![byte; length], OpCode::Data(kind), is_final);
            sent.extend_from_slice(frame.payload());
            frame.header_mut().mask = Some([1, 2, 3, 4]);
            frame.format(&mut wire).expect("a vector takes it");
            kind = if is_final { Data::Binary } else { Data::Continue };
        }
        let (mut socket, mut read) = (Socket::new(Wire::new(wire, &sizes), 1 << 20), BytesMut::new());
        while socket.end().is_none() && (socket.is_ready() || socket.stream().at < socket.stream().to_read.len()) {
            socket.read(&mut read, READ);
        }
        prop_assert!(read == sent && !socket.has_grown, "{:?}", socket.end());
    }
}
