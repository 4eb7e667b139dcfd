//! The fuzz target for WebSockets: almost valid upgrade requests, and frames that are invalid, truncated, too long or declare a wrong
//! length.
//!
//! The target checks that:
//!
//! - the answer to a request does not depend on where it was cut, and a request has a bound;
//! - the MQTT bytes are exactly those of the binary messages before the first error, in order, however they were framed, cut and read;
//! - the answers (pongs, the close frame) are no longer than the input.

use std::io::{self, ErrorKind, Read, Write};

use bytes::BytesMut;
use quartet_websocket::{
    AcceptedUpgrade, MAXIMUM_REQUEST, Origins, Socket, SocketEnd, UpgradeRefusal, UpgradeRequest,
    UpgradeRules,
};

use crate::choices::Choices;

/// The lines of a valid upgrade request. The fuzzer omits, repeats or corrupts them.
const REQUEST: [&[u8]; 8] = [
    b"GET /mqtt HTTP/1.1\r\n",
    b"Host: localhost:8083\r\n",
    b"Upgrade: websocket\r\n",
    b"Connection: keep-alive, Upgrade\r\n",
    b"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n",
    b"Sec-WebSocket-Protocol: mqtt\r\n",
    b"Sec-WebSocket-Version: 13\r\n",
    b"Origin: http://localhost\r\n",
];

/// Inputs are truncated to this many bytes.
const LONGEST: usize = 4096;

/// Runs one fuzz input, either as an upgrade request or as a sequence of frames.
///
/// # Panics
/// If a property listed in the module header is violated.
pub fn judge(bytes: &[u8]) {
    let mut choices = Choices::new(&bytes[..bytes.len().min(LONGEST)]);
    match choices.flag() {
        true => request(&mut choices),
        false => frames(&mut choices),
    }
}

fn request(choices: &mut Choices<'_>) {
    let cut = usize::from(choices.word()) % 400;
    let mut bytes = Vec::new();
    for field in REQUEST {
        match choices.below(8) {
            1 => {}
            2 => bytes.extend(field.repeat(2)),
            3 => bytes.extend(field.repeat(usize::from(choices.byte()) * 4)),
            _ => bytes.extend_from_slice(field),
        }
    }
    bytes.extend_from_slice(b"\r\n");
    while !choices.is_empty() {
        let place = usize::from(choices.word()) % bytes.len();
        match choices.below(3) {
            0 => bytes[place] = choices.byte(),
            1 => bytes.truncate(place + 1),
            _ => {
                let count = usize::from(choices.byte());
                bytes.splice(place..place, choices.take(count).iter().copied());
            }
        }
    }
    let whole = feed(&[&bytes]);
    let (front, back) = bytes.split_at(cut.min(bytes.len()));
    let in_two = feed(&[front, back]);
    match (&whole, &in_two) {
        // The one allowed difference: extra bytes that arrive together with the request are refused, while in a later read they belong to
        // the WebSocket.
        (Err(UpgradeRefusal::TooEarly), Ok(Some(_))) => {}
        _ => assert_eq!(whole, in_two, "a cut at {cut} makes a difference"),
    }
    if whole == Ok(None) {
        assert!(bytes.len() < MAXIMUM_REQUEST, "a request without an end is waited for");
    }
}

/// Feeds the pieces to a new upgrade request until it is accepted or refused. `Ok(None)` if the request stays incomplete.
fn feed(pieces: &[&[u8]]) -> Result<Option<AcceptedUpgrade>, UpgradeRefusal> {
    let origins = Origins::OwnHost;
    let rules =
        UpgradeRules { path: Some("/mqtt"), origins: &origins, local_port: Some(8083), forwarded: false };
    let mut upgrade = UpgradeRequest::default();
    for piece in pieces.iter().filter(|piece| !piece.is_empty()) {
        if let Some(accepted) = upgrade.feed(piece, &rules)? {
            return Ok(Some(accepted));
        }
    }
    Ok(None)
}

/// Predicts the payload bytes that the socket must deliver: those of all complete messages before the first invalid frame.
#[derive(Debug, Default)]
struct FrameModel {
    data: Vec<u8>,
    /// The payload so far of a fragmented message whose final frame is still missing.
    open: Option<Vec<u8>>,
    /// Whether a frame was generated that may end the socket. The model predicts nothing after that frame.
    over: bool,
}

fn frames(choices: &mut Choices<'_>) {
    let largest = choices.pick(&[100_000, 300]);
    let size = usize::from(choices.byte()) + 1;
    let most = usize::from(choices.byte()) + 1;
    let mut bytes = Vec::new();
    let mut model = FrameModel::default();
    while !choices.is_empty() {
        frame(choices, largest, &mut bytes, &mut model);
    }
    let whole = read_all(&bytes, largest, usize::MAX, usize::MAX);
    let in_pieces = read_all(&bytes, largest, size, most);
    assert_eq!(whole, in_pieces, "pieces of {size} bytes, read by {most}, make a difference");
    let (data, end) = whole;
    assert!(data.len() <= bytes.len(), "bytes were made up");
    assert!(data.starts_with(&model.data), "the messages before the first broken rule are not what came");
    if !model.over {
        assert_eq!((data, end), (model.data, SocketEnd::Gone), "no rule was broken");
    }
}

fn frame(choices: &mut Choices<'_>, largest: usize, bytes: &mut Vec<u8>, model: &mut FrameModel) {
    let kind = choices.below(12);
    let count = usize::from(choices.byte());
    let payload = choices.take(count);
    let opening = model.open.is_none();
    let (first, fits) = match kind {
        // Data frames: kinds 0 to 2 are a whole binary message or its final fragment, and kind 3 is a non-final fragment.
        0..=2 => (if opening { 0x82 } else { 0x80 }, true),
        3 => (if opening { 0x02 } else { 0x00 }, true),
        4 => (0x89, payload.len() < 126),
        5 => (0x8a, payload.len() < 126),
        6 => (0x88, false),
        7 => (choices.byte(), false),
        _ => (if opening { 0x82 } else { 0x80 }, kind < 11),
    };
    let mask = match choices.below(4) {
        1 => [0; 4],
        _ => [0x11, 0x22, 0x33, choices.byte()],
    };
    bytes.push(first);
    // Kinds 8 to 10 use more bytes for the length than needed, and 11 has a false length.
    let length = if kind == 11 { usize::from(choices.word()) } else { payload.len() };
    match (kind, u8::try_from(length)) {
        (0..=7, Ok(short @ ..126)) => bytes.push(0x80 | short),
        (11, _) if choices.flag() => {
            bytes.push(0xff);
            bytes.extend(u64::MAX.to_be_bytes());
        }
        _ => {
            bytes.push(0xfe);
            bytes.extend(u16::try_from(length).unwrap_or(u16::MAX).to_be_bytes());
        }
    }
    bytes.extend(mask);
    bytes.extend(payload.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask));
    if !fits || model.over {
        model.over = true;
        return;
    }
    if matches!(kind, 4 | 5) {
        return;
    }
    let message = model.open.get_or_insert_default();
    message.extend_from_slice(payload);
    if message.len() > largest {
        model.over = true;
    } else if kind != 3 {
        model.data.append(message);
        model.open = None;
    }
}

/// Reads `bytes` through a WebSocket until it ends. Returns the payload bytes and the reason for the end.
fn read_all(bytes: &[u8], largest: usize, size: usize, most: usize) -> (Vec<u8>, SocketEnd) {
    let mut socket = Socket::new(ClientSocket { rest: bytes, size, waits: false, written: 0 }, largest);
    let mut data = Vec::new();
    for _ in 0..10 * bytes.len() + 10 {
        let mut into = BytesMut::new();
        socket.read(&mut into, most);
        assert!(into.len() <= most, "more than was asked for");
        data.extend_from_slice(&into);
        socket.flush().ok();
        if let (true, Some(end)) = (into.is_empty(), socket.end()) {
            let end = end.clone();
            let written = socket.stream().written;
            assert!(written <= bytes.len() + 127, "{written} bytes answer {}", bytes.len());
            return (data, end);
        }
    }
    panic!("a stream that has ended is read on and on");
}

/// A fake stream to a client. Reads alternate between `WouldBlock` and up to `size` bytes, and writes always succeed.
#[derive(Debug)]
struct ClientSocket<'a> {
    rest: &'a [u8],
    size: usize,
    waits: bool,
    written: usize,
}

impl Read for ClientSocket<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.waits = !self.waits;
        if self.waits && !self.rest.is_empty() {
            return Err(ErrorKind::WouldBlock.into());
        }
        let count = self.size.min(self.rest.len()).min(into.len());
        into[..count].copy_from_slice(&self.rest[..count]);
        self.rest = &self.rest[count..];
        Ok(count)
    }
}

impl Write for ClientSocket<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.written += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The seed inputs: a valid upgrade request, and a sequence of frames of several kinds.
#[must_use]
pub fn seeds() -> Vec<Vec<u8>> {
    let request = [&[1, 0, 50][..], &[0; 8]].concat();
    let connect = b"\x10\x0e\x00\x04MQTT\x05\x02\x00\x3c\x00\x00\x01c";
    let mut frames = vec![0, 0, 3, 9];
    for kind in [0, 3, 4, 3, 0, 5, 8, 6] {
        frames.extend([kind, u8::try_from(connect.len()).unwrap_or(0)]);
        frames.extend_from_slice(connect);
        frames.extend([0, 7]);
    }
    vec![request, frames]
}
