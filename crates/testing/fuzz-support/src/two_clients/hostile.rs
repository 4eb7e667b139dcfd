//! Builds the packets of a hostile client. The fuzzer's input chooses each field, and may then corrupt the encoded bytes.

use quartet_packet::Version;

use crate::choices::Choices;

/// Client ids that hostile connections share, so that they take over each other's sessions.
const CLIENTS: [&[u8]; 5] = [b"a", b"b", b"c", b"", b"\xc3\xbc"];

/// Topics, valid and invalid.
const TOPICS: [&[u8]; 12] =
    [b"a/b", b"a", b"t", b"a/b/c", b"/", b"//", b"$x", b"$SYS/a", b"", b"a/+", b"a\0b", b"\xff"];

/// Filters, valid and invalid.
const FILTERS: [&[u8]; 20] = [
    b"#",
    b"a/b",
    b"a/#",
    b"+/b",
    b"+",
    b"t",
    b"+/+/+",
    b"$share/g/a/b",
    b"$share/g/#",
    b"$share/h/+/b",
    b"$share/g/t",
    b"$SYS/#",
    b"/",
    b"//#",
    b"a/b/c",
    b"",
    b"a/#/b",
    b"$share/g",
    b"$share//a",
    b"a+",
];

/// Payload sizes. The last exceeds all Maximum Packet Sizes that these clients ask for.
const SIZES: [usize; 6] = [0, 1, 2, 20, 100, 700];

/// Builds a packet of this MQTT version, or a run of acknowledgements. The bytes are sometimes corrupted, truncated or repeated.
pub(crate) fn packets_of(choices: &mut Choices<'_>, version: Version, connected: bool) -> Vec<u8> {
    let kind = choices.below(16);
    let mut bytes = match kind {
        0 => connect(choices, version),
        _ if !connected && kind < 14 => connect(choices, version),
        1..=3 => publish(choices, version),
        4 => acknowledgement(choices, version, 0x40),
        5 => acknowledgement(choices, version, 0x50),
        6 => acknowledgement(choices, version, 0x62),
        7 => acknowledgement(choices, version, 0x70),
        8 | 9 => subscribe(choices, version),
        10 => unsubscribe(choices, version),
        11 => vec![0xc0, 0],
        12 => disconnect(choices, version),
        13 => auth(choices),
        // Many acknowledgements, so that handshakes end and identifiers are used again.
        _ => (1..=8_u8)
            .flat_map(|id| [[0x50, 2, 0, id], [0x70, 2, 0, id], [0x40, 2, 0, id], [0x62, 2, 0, id]])
            .flatten()
            .collect(),
    };
    match choices.below(16) {
        1 => {
            let place = usize::from(choices.byte()) % bytes.len();
            bytes[place] ^= choices.byte();
        }
        2 => bytes.truncate(usize::from(choices.byte()) % bytes.len()),
        3 => bytes.extend_from_within(..),
        _ => {}
    }
    bytes
}

fn frame(first: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![first];
    bytes.extend(variable(body.len()));
    bytes.extend_from_slice(body);
    bytes
}

fn variable(mut value: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    loop {
        let low = u8::try_from(value % 128).unwrap_or(0);
        value /= 128;
        if value == 0 {
            bytes.push(low);
            return bytes;
        }
        bytes.push(low | 0x80);
    }
}

fn field(bytes: &[u8]) -> Vec<u8> {
    let length = u16::try_from(bytes.len()).unwrap_or(0);
    [&length.to_be_bytes()[..], bytes].concat()
}

/// Encodes a property block with its length. Returns no bytes for versions before MQTT 5.0.
fn block(version: Version, properties: &[u8]) -> Vec<u8> {
    match version.is_v5() {
        true => [&variable(properties.len())[..], properties].concat(),
        false => Vec::new(),
    }
}

fn number(id: u8, value: u32) -> Vec<u8> {
    [&[id][..], &value.to_be_bytes()].concat()
}

fn connect(choices: &mut Choices<'_>, version: Version) -> Vec<u8> {
    let client = choices.pick(&CLIENTS);
    let flags = choices.byte();
    let (clean, has_will) = (flags & 2, flags & 4);
    let mut properties = Vec::new();
    if flags & 8 == 0 {
        properties.extend(number(0x11, choices.pick(&[u32::MAX, 0, 5, 60])));
    }
    if flags & 16 != 0 {
        properties.extend([0x21, 0, choices.below(4) + 1]);
    }
    if flags & 32 != 0 {
        properties.extend(number(0x27, choices.pick(&[64, 256, 20])));
    }
    if flags & 64 != 0 {
        properties.extend([0x22, 0, choices.below(4)]);
    }
    if flags & 0xc1 == 0xc1 {
        properties.extend([&[0x15][..], &field(b"m")].concat());
    }
    let keep_alive = [0, choices.pick(&[0, 1, 60])];
    let mut connect_flags = clean | has_will;
    let mut payload = field(client);
    if has_will != 0 {
        let will = choices.byte();
        connect_flags |= (will % 3) << 3 | (will & 0x20);
        let delay = if will & 0x40 == 0 { Vec::new() } else { number(0x18, choices.pick(&[0, 5, 100])) };
        payload.extend(block(version, &delay));
        payload.extend(field(choices.pick(&TOPICS)));
        payload.extend(field(b"will"));
    }
    let body = [
        &field(version.protocol_name().as_bytes())[..],
        &[version.level(), connect_flags],
        &keep_alive,
        &block(version, &properties),
        &payload,
    ];
    frame(0x10, &body.concat())
}

/// Chooses a packet identifier from 1 to 9, or the invalid 0. The range is small so that identifiers are reused.
fn identifier(choices: &mut Choices<'_>) -> [u8; 2] {
    match choices.below(10) {
        9 => [0, 0],
        low => [0, low + 1],
    }
}

fn publish(choices: &mut Choices<'_>, version: Version) -> Vec<u8> {
    let flags = choices.byte() & 0x0f;
    let topic = choices.pick(&TOPICS);
    let mut body = field(topic);
    if flags & 6 != 0 {
        body.extend(identifier(choices));
    }
    let more = choices.byte();
    let mut properties = Vec::new();
    if more & 1 != 0 {
        properties.extend([0x23, 0, choices.below(20)]);
    }
    if more & 2 != 0 {
        properties.extend(number(0x02, choices.pick(&[0, 1, 30, u32::MAX])));
    }
    if more & 4 != 0 {
        properties
            .extend([&[0x26][..], &field(b"k"), &field(b"v")].concat().repeat(usize::from(choices.below(9))));
    }
    if more & 8 != 0 {
        properties.extend([0x01, choices.below(3)]);
    }
    body.extend(block(version, &properties));
    body.extend(vec![b'x'; choices.pick(&SIZES)]);
    frame(0x30 | flags, &body)
}

fn acknowledgement(choices: &mut Choices<'_>, version: Version, first: u8) -> Vec<u8> {
    let mut body = identifier(choices).to_vec();
    if version.is_v5() && choices.flag() {
        body.push(choices.pick(&[0, 0x10, 0x80, 0x92, 0x97, 0x01]));
    }
    frame(first, &body)
}

fn subscribe(choices: &mut Choices<'_>, version: Version) -> Vec<u8> {
    let mut body = identifier(choices).to_vec();
    let with_identifier = choices.flag();
    let properties = if with_identifier { vec![0x0b, choices.below(4)] } else { Vec::new() };
    body.extend(block(version, &properties));
    for _ in 0..=choices.below(3) {
        body.extend(field(choices.pick(&FILTERS)));
        let options = choices.byte();
        body.push(if version.is_v5() { (options % 3) | (options & 0x3c) } else { options % 3 });
    }
    frame(0x82, &body)
}

fn unsubscribe(choices: &mut Choices<'_>, version: Version) -> Vec<u8> {
    let mut body = identifier(choices).to_vec();
    body.extend(block(version, &[]));
    for _ in 0..=choices.below(3) {
        body.extend(field(choices.pick(&FILTERS)));
    }
    frame(0xa2, &body)
}

fn disconnect(choices: &mut Choices<'_>, version: Version) -> Vec<u8> {
    if !version.is_v5() || choices.flag() {
        return vec![0xe0, 0];
    }
    let reason = choices.pick(&[0, 4, 0x82, 0x8e]);
    let expiry = number(0x11, choices.pick(&[0, 5, u32::MAX]));
    frame(0xe0, &[&[reason][..], &block(version, &expiry)].concat())
}

fn auth(choices: &mut Choices<'_>) -> Vec<u8> {
    let reason = choices.pick(&[0x18, 0x19, 0]);
    let method = [&[0x15][..], &field(b"m")].concat();
    frame(0xf0, &[&[reason][..], &block(Version::V5, &method)].concat())
}
