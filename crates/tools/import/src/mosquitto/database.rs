//! The format of `mosquitto.db`, versions 5 (Mosquitto 1.6) and 6 (Mosquitto 2).
//!
//! ```text
//!   magic(15) unused(4) version(4)       then records: kind(4) length(4) fixed part, strings, …
//! ```
//! Lengths are big-endian, but message ids and times have the byte order of the machine that wrote the file. The fixed parts are C structs
//! with machine-dependent padding, so the strings of client and subscription records are located from the end of the record.

use bytes::{Buf, Bytes};

const MAGIC: &[u8] = b"\x00\xb5\x00mosquitto db";

/// The size of a record header in bytes. No header is all zeros, so this many trailing zeros can indicate a zero-filled end of the file.
const ZEROS: usize = 8;

/// Whether a file that begins with these bytes is a database of Mosquitto.
#[must_use]
pub fn is_database(start: &[u8]) -> bool {
    start.starts_with(MAGIC)
}

#[derive(Debug)]
pub(super) enum Record {
    /// The header record. `is_final` says whether Mosquitto wrote the file at shutdown rather than while running.
    Head {
        is_final: bool,
    },
    Message(StoredMessage),
    Transfer(Transfer),
    Retained {
        message: u64,
    },
    Subscription(StoredSubscription),
    Client(StoredClient),
    Unknown,
}

#[derive(Debug)]
pub(super) struct StoredMessage {
    /// The id by which other records refer to this message. Newer messages have higher ids.
    pub(super) id: u64,
    /// When the message expires, in seconds since 1970. 0 means never.
    pub(super) expires_at: u64,
    pub(super) qos: u8,
    pub(super) retain: bool,
    pub(super) topic: Bytes,
    pub(super) payload: Bytes,
    /// The properties, encoded as in a PUBLISH, or empty.
    pub(super) properties: Bytes,
}

/// A message on its way to or from a client.
#[derive(Debug)]
pub(super) struct Transfer {
    pub(super) client_id: Bytes,
    pub(super) message: u64,
    pub(super) packet_id: u16,
    pub(super) qos: u8,
    pub(super) retain: bool,
    pub(super) step: Step,
    /// The properties, encoded as in a PUBLISH, or empty.
    pub(super) properties: Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Queued,
    /// The message may have been sent.
    Sent,
    /// A QoS 2 message to the client, which has sent PUBREC for it.
    Received,
    /// A QoS 2 message from the client that awaits PUBREL. Mosquitto routes it only when that arrives.
    Unreleased,
}

#[derive(Debug)]
pub(super) struct StoredSubscription {
    pub(super) client_id: Bytes,
    pub(super) filter: Bytes,
    pub(super) identifier: u32,
    pub(super) qos: u8,
    pub(super) no_local: bool,
    pub(super) retain_as_published: bool,
}

#[derive(Debug)]
pub(super) struct StoredClient {
    pub(super) client_id: Bytes,
    /// The client's user name. Empty if the client has none.
    pub(super) user: Bytes,
    /// Whether the record before has the same name, so that it may be left over from that one (see `Leftovers`).
    pub(super) is_user_repeated: bool,
    /// The port of the listener that the client used. `None` if the stored port is missing or unreliable.
    pub(super) port: Option<u16>,
    pub(super) session_expiry: u32,
    pub(super) last_packet_id: u16,
}

/// Reads all records. The error says what is wrong, and what to do.
pub(super) fn read(mut file: Bytes) -> Result<Vec<Record>, String> {
    let length = file.len();
    let zeros_from = file.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    let head = is_database(&file).then(|| take(&mut file, MAGIC.len() + 4)).flatten();
    let version = match head.and_then(|_| file.try_get_u32().ok()) {
        None => return Err("it is no database of Mosquitto; name another with --database, or move it away to leave its sessions behind".to_owned()),
        Some(version @ (5 | 6)) => version,
        Some(..5) => {
            return Err("it is of Mosquitto 1.5 or older; start and stop Mosquitto 2 with it once".to_owned());
        }
        Some(version) => return Err(format!("its format {version} is newer than this program knows")),
    };
    let (mut records, mut leftovers) = (Vec::new(), Leftovers::default());
    // The offset of the last record that starts before the file's trailing zeros. The zeros may have overwritten that record's end, so only
    // the bytes before it are known to be intact.
    let mut sound = length - file.len();
    while !file.is_empty() {
        let at = length - file.len();
        if at < zeros_from {
            sound = at;
        }
        let Some(record) = record(&mut file, version, &mut leftovers) else {
            let (what, kept) = match length - zeros_from >= ZEROS && at + ZEROS > zeros_from {
                true => (format!("it has only zeros from byte {zeros_from} on, as after a power cut"), sound),
                false => (format!("it is cut off or damaged at byte {at}"), at),
            };
            return Err(format!(
                "{what}. Copy it again; a Mosquitto that still runs writes it anew when it stops. To move what is before that, without \
                 the rest: `head -c {kept} FILE >part.db`, and import with --database part.db"
            ));
        };
        records.push(record);
    }
    Ok(records)
}

fn record(file: &mut Bytes, version: u32, leftovers: &mut Leftovers) -> Option<Record> {
    let (kind, length) = (file.try_get_u32().ok()?, file.try_get_u32().ok()?);
    let body = &mut take(file, usize::try_from(length).ok()?)?;
    Some(match kind {
        0 => return None,
        1 => Record::Head { is_final: *body.get(8)? != 0 },
        2 => Record::Message(message(body)?),
        3 => Record::Transfer(transfer(body)?),
        4 => Record::Retained { message: native(body)? },
        5 => Record::Subscription(subscription(body)?),
        6 => Record::Client(client(body, version, leftovers)?),
        _ => Record::Unknown,
    })
}

fn message(body: &mut Bytes) -> Option<StoredMessage> {
    let mut fixed = take(body, 32)?;
    let (id, expires_at, payload) = (native(&mut fixed)?, native(&mut fixed)?, fixed.get_u32());
    let [_packet_id, publisher, user, topic, _port] = [(); 5].map(|()| usize::from(fixed.get_u16()));
    let (qos, retain) = (fixed.get_u8(), fixed.get_u8() != 0);
    take(body, publisher + user)?;
    let (topic, payload) = (take(body, topic)?, take(body, usize::try_from(payload).ok()?)?);
    Some(StoredMessage { id, expires_at, qos, retain, topic, payload, properties: body.clone() })
}

fn transfer(body: &mut Bytes) -> Option<Transfer> {
    let mut fixed = take(body, 16)?;
    let (message, packet_id, client_id) = (native(&mut fixed)?, fixed.get_u16(), fixed.get_u16());
    let [qos, state, flags, direction] = [(); 4].map(|()| fixed.get_u8());
    let (retain, dup) = (flags & 0xF0 != 0, flags & 0x0F != 0);
    let step = match (direction, state) {
        (0, _) => Step::Unreleased,
        (_, 6 | 9) => Step::Received,
        (_, 11) if !dup => Step::Queued,
        (_, 0..=5 | 11) => Step::Sent,
        _ => return None,
    };
    let client_id = take(body, client_id.into())?;
    Some(Transfer { client_id, message, packet_id, qos, retain, step, properties: body.clone() })
}

fn subscription(body: &mut Bytes) -> Option<StoredSubscription> {
    let mut fixed = take(body, 10)?;
    let (identifier, client_id, filter) = (fixed.get_u32(), fixed.get_u16(), fixed.get_u16());
    let (qos, options) = (fixed.get_u8(), fixed.get_u8());
    let (filter, client_id) = (take_last(body, filter)?, take_last(body, client_id)?);
    let (no_local, retain_as_published) = (options & 4 != 0, options & 8 != 0);
    Some(StoredSubscription { client_id, filter, identifier, qos, no_local, retain_as_published })
}

fn client(body: &mut Bytes, version: u32, leftovers: &mut Leftovers) -> Option<StoredClient> {
    let mut fixed = take(body, if version == 5 { 16 } else { 20 })?;
    // Skip the session's expiry time, which Mosquitto does not keep up to date for connected clients.
    fixed.advance(8);
    let (session_expiry, last_packet_id, client_id) = (fixed.get_u32(), fixed.get_u16(), fixed.get_u16());
    let (port, user) = if version == 5 { (0, 0) } else { (fixed.get_u16(), fixed.get_u16()) };
    let (user, client_id) = (take_last(body, user)?, take_last(body, client_id)?);
    let (user, is_user_repeated) = leftovers.user(user);
    Some(StoredClient {
        client_id,
        user,
        is_user_repeated,
        port: leftovers.port(port),
        session_expiry,
        last_packet_id,
    })
}

/// Detects stale values in client records, caused by a bug in Mosquitto 2.0.11. For a client without a user name, it writes the previous
/// client's name with a byte-swapped length. So the first such client gets that name plus the memory after it, and the second gets exactly
/// that name. When Mosquitto reads the file and writes it again, the first has exactly that name too.
#[derive(Default)]
struct Leftovers {
    /// The user name in the previous client record, without stray memory.
    user: Bytes,
    /// The listener port in the previous client record.
    port: u16,
}

impl Leftovers {
    /// Returns `port` unless it is 0 or the previous record's port with its bytes swapped. The port is stored next to the user name's
    /// length, so the same Mosquitto bug may affect it.
    fn port(&mut self, port: u16) -> Option<u16> {
        let before = std::mem::replace(&mut self.port, port);
        (port != 0 && port != before.swap_bytes()).then_some(port)
    }

    /// Returns the client's name, and whether it equals the one before.
    fn user(&mut self, name: Bytes) -> (Bytes, bool) {
        if let Some(end) = name.iter().position(|byte| *byte == 0) {
            self.user = name.slice(..end);
            return (Bytes::new(), false);
        }
        let before = std::mem::replace(&mut self.user, name.clone());
        (name, before == self.user)
    }
}

/// Reads a `u64` in the unknown byte order of the machine that wrote it. Takes the smaller of the two readings, because ids and times are
/// far smaller in the right order.
fn native(bytes: &mut Bytes) -> Option<u64> {
    let number = bytes.try_get_u64().ok()?;
    Some(number.min(number.swap_bytes()))
}

fn take(bytes: &mut Bytes, length: usize) -> Option<Bytes> {
    (length <= bytes.len()).then(|| bytes.split_to(length))
}

fn take_last(bytes: &mut Bytes, length: u16) -> Option<Bytes> {
    Some(bytes.split_off(bytes.len().checked_sub(length.into())?))
}
