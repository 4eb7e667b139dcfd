//! Encodes `PublishSaved`, the log command that publishes messages recovered from a lost site (a failed location of the cluster).
//!
//! ```text
//!   PublishSaved   node boot serial valid-until count (place(16) [key(16) scope] is-judged message)*
//! ```

use quartet_broker::{PublishSaved, SavedMessage, Timestamp};

use super::link::{connection, key_scope, publish_key, put_connection, put_key_scope};
use crate::message::{message, put_message};
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(super) fn put_saved(
    out: &mut Writer<'_>,
    PublishSaved { requester, valid_until, messages }: &PublishSaved,
) {
    put_connection(out, *requester);
    out.u64(valid_until.0);
    out.length(messages.len());
    for SavedMessage { position_hash, key, has_known_user, message } in messages {
        out.raw(&position_hash.0);
        out.option(key.as_ref(), |out, (key, scope)| {
            out.raw(&key.0);
            put_key_scope(out, scope);
        });
        out.bool(*has_known_user);
        put_message(out, message);
    }
}

pub(super) fn saved(reader: &mut Reader) -> Result<PublishSaved, Malformed> {
    let one = |reader: &mut Reader| {
        Ok(SavedMessage {
            position_hash: publish_key(reader)?,
            key: reader.option(|reader| Ok((publish_key(reader)?, key_scope(reader)?)))?,
            has_known_user: reader.bool()?,
            message: message(reader)?,
        })
    };
    Ok(PublishSaved {
        requester: connection(reader)?,
        valid_until: Timestamp(reader.u64()?),
        messages: reader.list(20, one)?,
    })
}
