//! Encodes `ChangeRegistry`, the log command that changes users, tenants, bans, API tokens and the audit trail.
//!
//! ```text
//!   ChangeRegistry   request(8) valid-until asked-at [deed] kind(1) fields
//!   an edit          name [ff [tenant]] expects(1) secret-edit(1: 0 none) [secret [until]] [groups] [disabled] [[until]] [client-ids] [only-own] [note]
//!   a withdrawal     client-id first end first-later-message [backlog end] count (skipped size)*
//!   a skip           client-id stream count position*
//!   a purge          stream count (skipped size)*
//! ```

use alloc::boxed::Box;

use alloc::vec::Vec;

use quartet_broker::{
    BacklogId, ChangeRegistry, CookieId, Purge, RegistryChange, SecretEdit, SessionChange, Timestamp,
    UserEdit, Withdrawal,
};
use quartet_packet::QoS;

use super::kind;
use super::switch;
use crate::reader::{Malformed, Reader};
use crate::registry::{
    EXPECTS, TENANT_FOLLOWS, array, audit_action, ban, choice, end, put_audit_action, put_ban, put_choice,
    put_end, put_secret, put_subject, put_target, put_text, put_token, secret, subject, target, token,
};
use crate::subscription::filter;
use crate::tenant::{put_tenant_edit, tenant_edit};
use crate::writer::Writer;

const EDIT_USERS: u8 = 1;
const REMOVE_USER: u8 = 2;
const BAN: u8 = 3;
const UNBAN: u8 = 4;
const ADD_TOKEN: u8 = 5;
const REMOVE_TOKEN: u8 = 6;
const SIGN_OUT: u8 = 7;
const RECORD: u8 = 8;
const FAILED: u8 = 9;
const ANNOTATE: u8 = 10;
const REMOVE_USERS: u8 = 11;
const EDIT_TENANTS: u8 = 12;
const REMOVE_TENANT: u8 = 13;
const EDIT_USERS_IN_SCOPE: u8 = 14;
const REMOVE_USER_IN_SCOPE: u8 = 15;
const STAGE: u8 = 16;
const SWITCH: u8 = 17;
const UNSTAGE: u8 = 18;
const WITHDRAW: u8 = 19;
const SUBSCRIBE: u8 = 20;
const UNSUBSCRIBE: u8 = 21;
const PURGE: u8 = 22;
const ERASE: u8 = 23;
const SKIP_IN_STREAM: u8 = 24;

pub(super) fn put_change_registry(out: &mut Writer<'_>, command: &ChangeRegistry) {
    let ChangeRegistry { request, valid_until, asked_at, action, change } = command;
    out.u8(kind::CHANGE_REGISTRY);
    out.raw(&request.to_be_bytes());
    out.u64(valid_until.0);
    out.u64(asked_at.0);
    out.option(action.as_deref(), put_audit_action);
    match change {
        RegistryChange::EditUsers(edits) => {
            out.u8(EDIT_USERS);
            out.length(edits.len());
            edits.iter().for_each(|edit| put_edit(out, edit));
        }
        RegistryChange::RemoveUser(name) => {
            out.u8(REMOVE_USER);
            put_text(out, name);
        }
        RegistryChange::RemoveUsers(names) => {
            out.u8(REMOVE_USERS);
            out.texts(names);
        }
        RegistryChange::EditUsersInScope(tenant, edits) => {
            out.u8(EDIT_USERS_IN_SCOPE);
            out.option(*tenant, Writer::tenant_id);
            out.length(edits.len());
            edits.iter().for_each(|edit| put_edit(out, edit));
        }
        RegistryChange::RemoveUserInScope(tenant, name) => {
            out.u8(REMOVE_USER_IN_SCOPE);
            out.option(*tenant, Writer::tenant_id);
            put_text(out, name);
        }
        RegistryChange::Ban(ban) => {
            out.u8(BAN);
            put_ban(out, ban);
        }
        RegistryChange::Unban(target) => {
            out.u8(UNBAN);
            put_target(out, target);
        }
        RegistryChange::AddToken(token) => {
            out.u8(ADD_TOKEN);
            put_token(out, token);
        }
        RegistryChange::RemoveToken(name) => {
            out.u8(REMOVE_TOKEN);
            put_text(out, name);
        }
        RegistryChange::SignOut(cookie, until) => {
            out.u8(SIGN_OUT);
            out.raw(&cookie.0);
            out.u64(until.0);
        }
        RegistryChange::Annotate(keys, text) => {
            out.u8(ANNOTATE);
            out.length(keys.len());
            keys.iter().for_each(|key| put_subject(out, key));
            out.option(text.as_deref(), put_text);
        }
        RegistryChange::EditTenants(edits) => {
            out.u8(EDIT_TENANTS);
            out.length(edits.len());
            edits.iter().for_each(|edit| put_tenant_edit(out, edit));
        }
        RegistryChange::RemoveTenant { id, deletes } => {
            out.u8(REMOVE_TENANT);
            out.tenant_id(*id);
            out.bool(*deletes);
        }
        RegistryChange::Stage(run, users) => {
            out.u8(STAGE);
            put_text(out, run);
            switch::put_staged(out, users);
        }
        RegistryChange::Switch(all) => {
            out.u8(SWITCH);
            switch::put_switch(out, all);
        }
        RegistryChange::Unstage(run) => {
            out.u8(UNSTAGE);
            put_text(out, run);
        }
        RegistryChange::ChangeSession(client_id, change) => put_session_change(out, client_id, change),
        RegistryChange::Purge(Purge { stream, messages }) => {
            out.u8(PURGE);
            out.u64(stream.0);
            put_sized_positions(out, messages);
        }
        RegistryChange::Erase => out.u8(ERASE),
        RegistryChange::Record => out.u8(RECORD),
        RegistryChange::Failed(number) => {
            out.u8(FAILED);
            out.u64(*number);
        }
    }
}

pub(super) fn change_registry(reader: &mut Reader) -> Result<ChangeRegistry, Malformed> {
    let (request, valid_until, asked_at) =
        (reader.fixed_u64()?, Timestamp(reader.u64()?), Timestamp(reader.u64()?));
    let action = reader.option(audit_action)?.map(Box::new);
    let change = match reader.u8()? {
        EDIT_USERS => RegistryChange::EditUsers(reader.list(9, edit)?),
        REMOVE_USER => RegistryChange::RemoveUser(reader.text()?),
        BAN => RegistryChange::Ban(ban(reader)?),
        REMOVE_USERS => RegistryChange::RemoveUsers(reader.texts()?),
        UNBAN => RegistryChange::Unban(target(reader)?),
        ADD_TOKEN => RegistryChange::AddToken(token(reader)?),
        REMOVE_TOKEN => RegistryChange::RemoveToken(reader.text()?),
        SIGN_OUT => RegistryChange::SignOut(CookieId(array(reader)?), Timestamp(reader.u64()?)),
        ANNOTATE => RegistryChange::Annotate(reader.list(2, subject)?, reader.option(Reader::text)?),
        EDIT_TENANTS => RegistryChange::EditTenants(reader.list(5, tenant_edit)?),
        REMOVE_TENANT => RegistryChange::RemoveTenant { id: reader.tenant_id()?, deletes: reader.bool()? },
        EDIT_USERS_IN_SCOPE => {
            RegistryChange::EditUsersInScope(reader.option(Reader::tenant_id)?, reader.list(9, edit)?)
        }
        REMOVE_USER_IN_SCOPE => {
            RegistryChange::RemoveUserInScope(reader.option(Reader::tenant_id)?, reader.text()?)
        }
        STAGE => RegistryChange::Stage(reader.text()?, reader.list(3, switch::staged)?),
        SWITCH => RegistryChange::Switch(Box::new(switch::switch(reader)?)),
        UNSTAGE => RegistryChange::Unstage(reader.text()?),
        kind @ (WITHDRAW | SKIP_IN_STREAM | SUBSCRIBE | UNSUBSCRIBE) => {
            RegistryChange::ChangeSession(reader.text()?, session_change(kind, reader)?)
        }
        PURGE => RegistryChange::Purge(Purge {
            stream: BacklogId(reader.u64()?),
            messages: sized_positions(reader)?,
        }),
        ERASE => RegistryChange::Erase,
        RECORD => RegistryChange::Record,
        FAILED => RegistryChange::Failed(reader.u64()?),
        _ => return Err(reader.malformed("no such change of the registry")),
    };
    Ok(ChangeRegistry { request, valid_until, asked_at, action, change })
}

fn put_session_change(out: &mut Writer<'_>, client_id: &str, change: &SessionChange) {
    out.u8(match change {
        SessionChange::Withdraw(_) => WITHDRAW,
        SessionChange::SkipInStream(..) => SKIP_IN_STREAM,
        SessionChange::Subscribe(..) => SUBSCRIBE,
        SessionChange::Unsubscribe(_) => UNSUBSCRIBE,
    });
    put_text(out, client_id);
    match change {
        SessionChange::Withdraw(Withdrawal { positions, only, first_later_message, backlog }) => {
            out.u64(positions.start);
            out.u64(positions.end);
            out.u64(*first_later_message);
            out.option(*backlog, |out, (id, end)| {
                out.u64(id.0);
                out.u64(end);
            });
            put_sized_positions(out, only);
        }
        SessionChange::SkipInStream(stream, positions) => {
            out.u64(stream.0);
            out.length(positions.len());
            positions.iter().for_each(|position| out.u64(*position));
        }
        SessionChange::Subscribe(filter, qos) => {
            out.bytes(filter.as_bytes());
            out.u8(qos.value());
        }
        SessionChange::Unsubscribe(filter) => out.bytes(filter.as_bytes()),
    }
}

fn session_change(kind: u8, reader: &mut Reader) -> Result<SessionChange, Malformed> {
    Ok(match kind {
        WITHDRAW => SessionChange::Withdraw(Withdrawal {
            positions: reader.u64()?..reader.u64()?,
            first_later_message: reader.u64()?,
            backlog: reader.option(|reader| Ok((BacklogId(reader.u64()?), reader.u64()?)))?,
            only: sized_positions(reader)?,
        }),
        SKIP_IN_STREAM => SessionChange::SkipInStream(BacklogId(reader.u64()?), reader.list(1, Reader::u64)?),
        SUBSCRIBE => {
            let filter = filter(reader)?;
            let qos = QoS::from_u8(reader.u8()?).ok_or_else(|| reader.malformed("no such QoS"))?;
            SessionChange::Subscribe(filter, qos)
        }
        _ => SessionChange::Unsubscribe(filter(reader)?),
    })
}

/// Each position is written as the number of those that it skips, so they cannot fail to ascend.
fn put_sized_positions(out: &mut Writer<'_>, messages: &[(u64, u32)]) {
    out.length(messages.len());
    let mut next = 0;
    for (position, size) in messages {
        out.u64(position - next);
        out.u32(*size);
        next = position + 1;
    }
}

fn sized_positions(reader: &mut Reader) -> Result<Vec<(u64, u32)>, Malformed> {
    let mut next = 0_u64;
    reader.list(2, |reader| {
        let after = next.checked_add(reader.u64()?).and_then(|position| position.checked_add(1));
        next = after.ok_or_else(|| reader.malformed("a position is too high"))?;
        Ok((next - 1, reader.u32()?))
    })
}

fn put_edit(out: &mut Writer<'_>, edit: &UserEdit) {
    let UserEdit {
        name,
        expects,
        secret,
        groups,
        is_disabled,
        until,
        client_ids,
        only_own_client_ids,
        note,
        tenant,
    } = edit;
    put_text(out, name);
    if let Some(tenant) = tenant {
        out.u8(TENANT_FOLLOWS);
        out.option(*tenant, Writer::tenant_id);
    }
    put_choice(out, &EXPECTS, expects);
    let (kind, hash) = match secret {
        None => (0, None),
        Some(SecretEdit::Replace(hash)) => (1, Some(hash)),
        Some(SecretEdit::Rotate(hash, _)) => (2, Some(hash)),
        Some(SecretEdit::IfNone(hash)) => (3, Some(hash)),
        Some(SecretEdit::EndOld) => (4, None),
        Some(SecretEdit::EndAll) => (5, None),
        Some(SecretEdit::KeepOld(_)) => (6, None),
    };
    out.u8(kind);
    hash.into_iter().for_each(|hash| put_secret(out, hash));
    if let Some(SecretEdit::Rotate(_, until) | SecretEdit::KeepOld(until)) = secret {
        put_end(out, *until);
    }
    out.option(groups.as_ref(), |out, groups| out.texts(groups.names()));
    out.option(*is_disabled, Writer::bool);
    out.option(*until, put_end);
    out.option(client_ids.as_deref(), Writer::texts);
    out.option(*only_own_client_ids, Writer::bool);
    out.option(note.as_deref(), put_text);
}

fn edit(reader: &mut Reader) -> Result<UserEdit, Malformed> {
    Ok(UserEdit {
        name: reader.text()?,
        tenant: reader.marked(TENANT_FOLLOWS, |reader| reader.option(Reader::tenant_id))?,
        expects: choice(reader, &EXPECTS)?,
        secret: match reader.u8()? {
            0 => None,
            1 => Some(SecretEdit::Replace(secret(reader)?)),
            2 => Some(SecretEdit::Rotate(secret(reader)?, end(reader)?)),
            3 => Some(SecretEdit::IfNone(secret(reader)?)),
            4 => Some(SecretEdit::EndOld),
            5 => Some(SecretEdit::EndAll),
            6 => Some(SecretEdit::KeepOld(end(reader)?)),
            _ => return Err(reader.malformed("no such change of a secret")),
        },
        groups: reader.option(Reader::texts)?.map(FromIterator::from_iter),
        is_disabled: reader.option(Reader::bool)?,
        until: reader.option(end)?,
        client_ids: reader.option(Reader::texts)?,
        only_own_client_ids: reader.option(Reader::bool)?,
        note: reader.option(Reader::text)?,
    })
}
