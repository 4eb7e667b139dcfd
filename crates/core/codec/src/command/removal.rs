//! Encodes the log commands with which operators end a session or remove retained messages.
//!
//! ```text
//!   EndSession       client-id last-connect
//!   RemoveRetained   count (topic number)*
//! ```

use quartet_broker::{EndSession, LogIndex, RemoveRetained};

use super::kind;
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(super) fn put_end_session(out: &mut Writer<'_>, command: &EndSession) {
    let EndSession { client_id, last_connect } = command;
    out.u8(kind::END_SESSION);
    out.bytes(client_id.as_bytes());
    out.u64(last_connect.0);
}

pub(super) fn end_session(reader: &mut Reader) -> Result<EndSession, Malformed> {
    Ok(EndSession { client_id: reader.string()?, last_connect: LogIndex(reader.u64()?) })
}

pub(super) fn put_remove_retained(out: &mut Writer<'_>, command: &RemoveRetained) {
    let RemoveRetained { messages } = command;
    out.u8(kind::REMOVE_RETAINED);
    out.length(messages.len());
    for (topic, number) in messages {
        out.bytes(topic.as_bytes());
        out.u64(*number);
    }
}

pub(super) fn remove_retained(reader: &mut Reader) -> Result<RemoveRetained, Malformed> {
    // Each list element takes at least 3 bytes: the topic's length, a one-byte topic, and the message number.
    let messages = reader.list(3, |reader| Ok((reader.topic()?, reader.u64()?)))?;
    Ok(RemoveRetained { messages })
}
