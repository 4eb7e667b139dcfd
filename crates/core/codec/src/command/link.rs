//! Encodes the log commands for links (bridges to other systems), for idempotent publishing, and for reports of refused clients.
//!
//! ```text
//!   ChangeLink      name read-at change(1: 1 define, 2 pause, 3 resume, 4 remove, 5 skip, 6 collect, 7 jobs, 8 note, 9 rename,
//!                   10 define with tenants) [[tenants] definition options(1) count filter* | position | rules | request jobs | key value]
//!   TakeLink        name node boot serial read-at window
//!   PublishOnce     node boot serial key(16) content(8) valid-until message [login]
//!   PublishBatch    round count (scope PublishOnce)*; each login has a byte that says whether it is there
//!   ReportRefusal   client-id user address action reason
//! ```

use alloc::boxed::Box;

use quartet_broker::{
    ChangeLink, ConnectionId, KeyScope, LinkChange, LinkTenants, LogIndex, Origin, PublishBatch, PublishKey,
    PublishOnce, ReportRefusal, TakeLink, Timestamp,
};

use super::collector::{job_change, put_job_change};
use super::kind;
use super::origin::{origin, put_origin_fields};
use crate::collector::{put_rules, rules};
use crate::link::{link_tenants, note, put_link_tenants, put_note};
use crate::message::{message, put_message};
use crate::reader::{Malformed, Reader};
use crate::registry::{login, put_login};
use crate::subscription::{filter, pack_options, unpack_options};
use crate::writer::Writer;

const DEFINE: u8 = 1;
const PAUSE: u8 = 2;
const RESUME: u8 = 3;
const REMOVE: u8 = 4;
const SKIP: u8 = 5;
const COLLECT: u8 = 6;
const JOBS: u8 = 7;
const NOTE: u8 = 8;
const RENAME: u8 = 9;
const DEFINE_WITH_TENANTS: u8 = 10;

pub(super) fn put_change_link(out: &mut Writer<'_>, command: &ChangeLink) {
    out.u8(kind::CHANGE_LINK);
    put_fields(out, command);
}

pub(super) fn put_fields(out: &mut Writer<'_>, ChangeLink { name, read_at, change }: &ChangeLink) {
    out.bytes(name.as_bytes());
    out.u64(read_at.0);
    match change {
        LinkChange::Define { definition, filters, options, tenants } => {
            if *tenants == LinkTenants::default() {
                out.u8(DEFINE);
            } else {
                out.u8(DEFINE_WITH_TENANTS);
                put_link_tenants(out, tenants);
            }
            out.bytes(definition.as_bytes());
            out.u8(pack_options(*options));
            out.length(filters.len());
            filters.iter().for_each(|filter| out.bytes(filter.as_bytes()));
        }
        LinkChange::Collect(rules) => {
            out.u8(COLLECT);
            put_rules(out, rules);
        }
        LinkChange::Jobs(request, change) => {
            out.u8(JOBS);
            out.u64(*request);
            put_job_change(out, change);
        }
        LinkChange::Note(note) => {
            out.u8(NOTE);
            put_note(out, note);
        }
        LinkChange::Rename(new) => {
            out.u8(RENAME);
            out.bytes(new.as_bytes());
        }
        LinkChange::Pause => out.u8(PAUSE),
        LinkChange::Resume => out.u8(RESUME),
        LinkChange::Remove => out.u8(REMOVE),
        LinkChange::Skip(until) => {
            out.u8(SKIP);
            out.u64(*until);
        }
    }
}

pub(super) fn change_link(reader: &mut Reader) -> Result<ChangeLink, Malformed> {
    let (name, read_at) = (reader.string()?, LogIndex(reader.u64()?));
    let change = match reader.u8()? {
        kind @ (DEFINE | DEFINE_WITH_TENANTS) => LinkChange::Define {
            tenants: if kind == DEFINE { LinkTenants::default() } else { link_tenants(reader)? },
            definition: reader.text()?,
            options: unpack_options(reader.u8()?)
                .ok_or_else(|| reader.malformed("unknown subscription options"))?,
            filters: reader.list(2, filter)?,
        },
        COLLECT => LinkChange::Collect(rules(reader)?),
        JOBS => LinkChange::Jobs(reader.u64()?, job_change(reader)?),
        NOTE => LinkChange::Note(note(reader)?),
        PAUSE => LinkChange::Pause,
        RENAME => LinkChange::Rename(reader.string()?),
        RESUME => LinkChange::Resume,
        REMOVE => LinkChange::Remove,
        SKIP => LinkChange::Skip(reader.u64()?),
        _ => return Err(reader.malformed("no such change of a link")),
    };
    Ok(ChangeLink { name, read_at, change })
}

pub(super) fn put_take_link(out: &mut Writer<'_>, command: &TakeLink) {
    let TakeLink { name, runner, read_at, window } = command;
    out.u8(kind::TAKE_LINK);
    out.bytes(name.as_bytes());
    put_connection(out, *runner);
    out.u64(read_at.0);
    out.u16(*window);
}

pub(super) fn take_link(reader: &mut Reader) -> Result<TakeLink, Malformed> {
    Ok(TakeLink {
        name: reader.string()?,
        runner: connection(reader)?,
        read_at: LogIndex(reader.u64()?),
        window: reader.u16()?,
    })
}

/// The tag bytes of `KeyScope`, the namespace of an idempotency key.
const HTTP: u8 = 1;
const UNKEYED: u8 = 2;
const MQTT: u8 = 3;

pub(super) fn put_publish_once(out: &mut Writer<'_>, command: &PublishOnce) {
    if command.scope == KeyScope::Earlier {
        out.u8(kind::PUBLISH_ONCE);
    } else {
        out.u8(kind::PUBLISH_IN_SCOPE);
        put_key_scope(out, &command.scope);
    }
    put_without_login(out, command);
    command.login.iter().for_each(|login| put_login(out, **login));
}

pub(super) fn put_publish_batch(out: &mut Writer<'_>, PublishBatch { round, messages }: &PublishBatch) {
    out.u8(kind::PUBLISH_BATCH);
    out.u32(*round);
    out.length(messages.len());
    for publish in messages {
        put_key_scope(out, &publish.scope);
        put_without_login(out, publish);
        out.option(publish.login.as_deref().copied(), put_login);
    }
}

fn put_without_login(out: &mut Writer<'_>, command: &PublishOnce) {
    let PublishOnce { requester, key, content, valid_until, message, login: _, scope: _ } = command;
    put_connection(out, *requester);
    out.raw(&key.0);
    out.raw(&content.to_be_bytes());
    out.u64(valid_until.0);
    put_message(out, message);
}

pub(super) fn publish_key(reader: &mut Reader) -> Result<PublishKey, Malformed> {
    reader.take(16)?[..].try_into().map(PublishKey).map_err(|_| reader.malformed("ends early"))
}

/// Writes the scope of an idempotency key. `Earlier` is written as `Http`, because before cluster version 6 all keys came from HTTP.
pub(super) fn put_key_scope(out: &mut Writer<'_>, scope: &KeyScope) {
    match scope {
        KeyScope::Earlier | KeyScope::Http => out.u8(HTTP),
        KeyScope::Unkeyed => out.u8(UNKEYED),
        KeyScope::Mqtt { user, key } => {
            out.u8(MQTT);
            [user, key].into_iter().for_each(|text| out.bytes(text.as_bytes()));
        }
    }
}

pub(super) fn key_scope(reader: &mut Reader) -> Result<KeyScope, Malformed> {
    Ok(match reader.u8()? {
        HTTP => KeyScope::Http,
        UNKEYED => KeyScope::Unkeyed,
        MQTT => KeyScope::Mqtt { user: reader.string()?, key: reader.string()? },
        _ => return Err(reader.malformed("no such scope of a key")),
    })
}

pub(super) fn publish_once(scope: KeyScope, reader: &mut Reader) -> Result<PublishOnce, Malformed> {
    let publish = without_login(scope, reader)?;
    Ok(PublishOnce { login: reader.trailing(login)?.map(Box::new), ..publish })
}

pub(super) fn publish_batch(reader: &mut Reader) -> Result<PublishBatch, Malformed> {
    let one = |reader: &mut Reader| {
        let publish = without_login(key_scope(reader)?, reader)?;
        Ok(PublishOnce { login: reader.option(login)?.map(Box::new), ..publish })
    };
    Ok(PublishBatch { round: reader.u32()?, messages: reader.list(30, one)? })
}

fn without_login(scope: KeyScope, reader: &mut Reader) -> Result<PublishOnce, Malformed> {
    Ok(PublishOnce {
        scope,
        requester: connection(reader)?,
        key: publish_key(reader)?,
        content: reader.fixed_u64()?,
        valid_until: Timestamp(reader.u64()?),
        message: message(reader)?,
        login: None,
    })
}

pub(super) fn put_report_refusal(out: &mut Writer<'_>, command: &ReportRefusal) {
    let ReportRefusal { client_id, user, address, action, reason } = command;
    out.u8(kind::REPORT_REFUSAL);
    for text in [client_id, user, address, action, reason] {
        out.bytes(text.as_bytes());
    }
}

pub(super) fn report_refusal(reader: &mut Reader) -> Result<ReportRefusal, Malformed> {
    let mut text = || reader.string();
    Ok(ReportRefusal {
        client_id: text()?,
        user: text()?,
        address: text()?,
        action: text()?,
        reason: text()?,
    })
}

pub(super) fn put_connection(out: &mut Writer<'_>, connection: ConnectionId) {
    put_origin_fields(out, connection.origin());
    out.u64(connection.serial);
}

pub(super) fn connection(reader: &mut Reader) -> Result<ConnectionId, Malformed> {
    let Origin { node, boot } = origin(reader)?;
    Ok(ConnectionId { node, boot, serial: reader.u64()? })
}
