//! Encodes the stored rows of the registry: users, tenants, bans, tokens and the audit trail. Each value repeats the data in its key, so
//! decoding needs only the key's first byte.
//!
//! ```text
//!   key               value
//!   81                has-had-users regrouped-at [next-connection since [again]] [tenants-added [erasures visits-since]]
//!   82 name           name [secret] groups disabled owns-name only-own added [[until] has-ended [old-secret [until]] client-ids note]
//!                     [ms [tenant]]
//!   83 target         ban
//!   84 name           token
//!   85 cookie(16)     cookie(16) until
//!   86 request(8)     request(8) until index refused(1) record added, or obstacle(1) edit
//!   87 number(8)      number time deed failed
//!   92 kind(1) name   subject text
//!   93 hash(8)        hash(8) until
//!   94 name           tenant
//!   95 hash(8)        hash(8) removed-at
//! ```

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::{Bytes, BytesMut};
use quartet_broker::{
    Answer, AuditRecord, Boot, Changed, ConnectionId, CookieId, LogIndex, NodeId, RegistryHead, RegistryKey,
    RegistryRow, RejectReason, Sweep, Timestamp, Unchanged, User, UserDetails,
};

use crate::reader::{Malformed, Reader};
use crate::registry::{
    array, audit_action, ban, choice, end, put_audit_action, put_ban, put_choice, put_end, put_secret,
    put_subject, put_target, put_text, put_token, secret, subject, token,
};
use crate::tenant::{put_tenant, tenant};
use crate::writer::Writer;

const HEAD: u8 = 81;
const USER: u8 = 82;
const BAN: u8 = 83;
const TOKEN: u8 = 84;
const SIGN_OUT: u8 = 85;
const ANSWER: u8 = 86;
const AUDIT: u8 = 87;
const ANNOTATION: u8 = 92;
const USED_NAME: u8 = 93;
const TENANT: u8 = 94;
const FORMER_MEMBER: u8 = 95;

/// The first key byte of each kind of registry row.
pub(super) const KINDS: [u8; 11] =
    [HEAD, USER, BAN, TOKEN, SIGN_OUT, ANSWER, AUDIT, ANNOTATION, USED_NAME, TENANT, FORMER_MEMBER];

pub(super) fn put_key(key: &RegistryKey, out: &mut Vec<u8>) {
    let mut put = |kind: u8, rest: &[u8]| {
        out.push(kind);
        out.extend_from_slice(rest);
    };
    match key {
        RegistryKey::Head => put(HEAD, &[]),
        RegistryKey::User(name) => put(USER, name.as_bytes()),
        RegistryKey::Ban(target) => {
            let mut bytes = BytesMut::new();
            put_target(&mut Writer::new(&mut bytes), target);
            put(BAN, &bytes);
        }
        RegistryKey::Token(name) => put(TOKEN, name.as_bytes()),
        RegistryKey::SignOut(cookie) => put(SIGN_OUT, &cookie.0),
        RegistryKey::Answer(request) => put(ANSWER, &request.to_be_bytes()),
        RegistryKey::Audit(number) => put(AUDIT, &number.to_be_bytes()),
        RegistryKey::Annotation(key) => put(ANNOTATION, &[&[key.0.number()], key.1.as_bytes()].concat()),
        RegistryKey::UsedName(hash) => put(USED_NAME, &hash.to_be_bytes()),
        RegistryKey::Tenant(name) => put(TENANT, name.as_bytes()),
        RegistryKey::FormerMember(hash) => put(FORMER_MEMBER, &hash.to_be_bytes()),
    }
}

pub(super) fn put_row(row: &RegistryRow, out: &mut BytesMut) {
    let out = &mut Writer::new(out);
    match row {
        RegistryRow::Head(head) => put_head(out, *head),
        RegistryRow::User(user) => put_user(out, user),
        RegistryRow::Ban(ban) => put_ban(out, ban),
        RegistryRow::Token(token) => put_token(out, token),
        RegistryRow::SignOut(cookie, until) => {
            out.raw(&cookie.0);
            out.u64(until.0);
        }
        RegistryRow::Answer(request, until, answer) => {
            out.raw(&request.to_be_bytes());
            out.u64(until.0);
            put_answer(out, *answer);
        }
        RegistryRow::Annotation(key, text) => {
            put_subject(out, key);
            put_text(out, text);
        }
        RegistryRow::Tenant(tenant) => put_tenant(out, tenant),
        RegistryRow::UsedName(hash, time) | RegistryRow::FormerMember(hash, time) => {
            out.raw(&hash.to_be_bytes());
            out.u64(time.0);
        }
        RegistryRow::Audit(record) => {
            out.u64(record.number);
            out.u64(record.time.0);
            put_audit_action(out, &record.action);
            out.bool(record.has_failed);
        }
    }
}

/// Decodes a registry row. `kind` is the first byte of its key, and must be one of [`KINDS`].
pub(super) fn row(kind: u8, value: Bytes) -> Result<RegistryRow, Malformed> {
    let reader = &mut Reader::new("row of the registry", value);
    let row = match kind {
        HEAD => RegistryRow::Head(head(reader)?),
        USER => RegistryRow::User(Arc::new(user(reader)?)),
        BAN => RegistryRow::Ban(ban(reader)?),
        TOKEN => RegistryRow::Token(token(reader)?),
        SIGN_OUT => RegistryRow::SignOut(CookieId(array(reader)?), Timestamp(reader.u64()?)),
        ANSWER => RegistryRow::Answer(reader.fixed_u64()?, Timestamp(reader.u64()?), answer(reader)?),
        ANNOTATION => RegistryRow::Annotation(subject(reader)?, reader.text()?),
        USED_NAME => RegistryRow::UsedName(reader.fixed_u64()?, Timestamp(reader.u64()?)),
        TENANT => RegistryRow::Tenant(Arc::new(tenant(reader)?)),
        FORMER_MEMBER => RegistryRow::FormerMember(reader.fixed_u64()?, Timestamp(reader.u64()?)),
        _ => RegistryRow::Audit(Arc::new(AuditRecord {
            number: reader.u64()?,
            time: Timestamp(reader.u64()?),
            action: audit_action(reader)?,
            has_failed: reader.bool()?,
        })),
    };
    reader.end().map(|()| row)
}

fn put_head(out: &mut Writer<'_>, head: RegistryHead) {
    let RegistryHead { has_had_users, regrouped_at, sweep, tenants_added, erasures, visits_since } = head;
    out.bool(has_had_users);
    out.u64(regrouped_at.0);
    out.option(sweep, |out, Sweep { next, since, again }| {
        [next.node.0, next.boot.0, next.serial, since.0].into_iter().for_each(|number| out.u64(number));
        out.option(again, |out, index| out.u64(index.0));
    });
    let has_more = erasures > 0 || visits_since.0 > 0;
    if tenants_added > 0 || has_more {
        out.u32(tenants_added);
    }
    if has_more {
        out.u32(erasures);
        out.u64(visits_since.0);
    }
}

fn head(reader: &mut Reader) -> Result<RegistryHead, Malformed> {
    let (has_had_users, regrouped_at) = (reader.bool()?, LogIndex(reader.u64()?));
    let sweep = reader.option(|reader| {
        let next =
            ConnectionId { node: NodeId(reader.u64()?), boot: Boot(reader.u64()?), serial: reader.u64()? };
        Ok(Sweep { next, since: LogIndex(reader.u64()?), again: reader.option(Reader::u64)?.map(LogIndex) })
    })?;
    Ok(RegistryHead {
        has_had_users,
        regrouped_at,
        sweep,
        tenants_added: reader.trailing(Reader::u32)?.unwrap_or(0),
        erasures: reader.trailing(Reader::u32)?.unwrap_or(0),
        visits_since: Timestamp(reader.trailing(Reader::u64)?.unwrap_or(0)),
    })
}

fn put_user(out: &mut Writer<'_>, user: &User) {
    let User {
        name,
        secret,
        groups,
        is_disabled,
        owns_its_name,
        only_own_client_ids,
        added,
        added_milliseconds,
        tenant,
        details,
    } = user;
    put_text(out, name);
    out.option(secret.as_ref(), put_secret);
    out.texts(groups.names());
    [is_disabled, owns_its_name, only_own_client_ids].into_iter().for_each(|flag| out.bool(*flag));
    out.u32(*added);
    out.option(details.as_deref(), |out, details| {
        let UserDetails { until, has_ended, old_secret, client_ids, note } = details;
        put_end(out, *until);
        out.bool(*has_ended);
        out.option(old_secret.as_deref(), |out, (secret, until)| {
            put_secret(out, secret);
            put_end(out, *until);
        });
        out.texts(client_ids);
        put_text(out, note);
    });
    if *added_milliseconds > 0 || tenant.is_some() {
        out.u16(*added_milliseconds);
    }
    tenant.iter().for_each(|tenant| out.tenant_id(*tenant));
}

fn user(reader: &mut Reader) -> Result<User, Malformed> {
    Ok(User {
        name: reader.text()?,
        secret: reader.option(secret)?,
        groups: reader.texts()?.into_iter().collect(),
        is_disabled: reader.bool()?,
        owns_its_name: reader.bool()?,
        only_own_client_ids: reader.bool()?,
        added: reader.u32()?,
        details: reader.option(|reader| {
            Ok(Box::new(UserDetails {
                until: end(reader)?,
                has_ended: reader.bool()?,
                old_secret: reader.option(|reader| Ok(Box::new((secret(reader)?, end(reader)?))))?,
                client_ids: reader.texts()?.into(),
                note: reader.text()?,
            }))
        })?,
        added_milliseconds: reader.trailing(Reader::u16)?.unwrap_or(0),
        tenant: reader.trailing(Reader::tenant_id)?,
    })
}

fn put_answer(out: &mut Writer<'_>, Answer { index, outcome }: Answer) {
    out.u64(index.0);
    out.bool(outcome.is_err());
    match outcome {
        Ok(Changed { record, added }) => {
            out.u64(record);
            out.u32(added);
        }
        Err(Unchanged { why, edit }) => {
            put_choice(out, &RejectReason::ALL, &why);
            out.u32(edit);
        }
    }
}

fn answer(reader: &mut Reader) -> Result<Answer, Malformed> {
    let index = LogIndex(reader.u64()?);
    let outcome = match reader.bool()? {
        false => Ok(Changed { record: reader.u64()?, added: reader.u32()? }),
        true => Err(Unchanged { why: choice(reader, &RejectReason::ALL)?, edit: reader.u32()? }),
    };
    Ok(Answer { index, outcome })
}

#[cfg(test)]
mod tests {
    use quartet_broker::SecretHash;

    use super::*;
    use crate::registry::samples::{self, token_bytes};

    #[test]
    fn registry_rows_encode_to_the_expected_bytes_and_back() {
        let next = ConnectionId { node: NodeId(1), boot: Boot(2), serial: 3 };
        let sweep = Some(Sweep { next, since: LogIndex(4), again: Some(LogIndex(5)) });
        let details = UserDetails {
            until: Some(Timestamp(8)),
            has_ended: true,
            old_secret: Some(Box::new((SecretHash::Text("h".into()), None))),
            client_ids: ["c".into()].into(),
            note: "n".into(),
        };
        let (secret, groups) = (Some(SecretHash::Digest([7; 32])), ["g"].into_iter().collect());
        let user = User {
            tenant: None,
            name: "u".into(),
            secret,
            groups,
            is_disabled: true,
            owns_its_name: false,
            only_own_client_ids: true,
            added: 6,
            details: Some(details.into()),
            added_milliseconds: 0,
        };
        let answer = |outcome| RegistryRow::Answer(1, Timestamp(2), Answer { index: LogIndex(3), outcome });
        let one = &1_u64.to_be_bytes()[..];
        let record =
            AuditRecord { number: 1, time: Timestamp(2), action: samples::audit_action(), has_failed: true };
        type Raw<'a> = &'a [u8];
        let rows: [(RegistryRow, u8, Raw<'_>, &[Raw<'_>]); 10] = [
            (
                RegistryRow::Annotation(quartet_broker::AnnotationKind::MadeLink.of("l"), "o".into()),
                92,
                b"\x01l",
                &[b"\x01\x01l\x01o"],
            ),
            (RegistryRow::UsedName(1, Timestamp(2)), 93, one, &[one, b"\x02"]),
            (
                RegistryRow::Head(RegistryHead {
                    has_had_users: true,
                    regrouped_at: LogIndex(9),
                    sweep,
                    ..RegistryHead::default()
                }),
                81,
                b"",
                &[b"\x01\x09\x01\x01\x02\x03\x04\x01\x05"],
            ),
            (
                RegistryRow::User(user.into()),
                82,
                b"u",
                &[
                    b"\x01u\x01\x00",
                    &[7; 32],
                    b"\x01\x01g\x01\x00\x01\x06\x01\x01\x08\x01\x01\x01\x01h\x00\x01\x01c\x01n",
                ],
            ),
            (RegistryRow::Ban(samples::ban()), 83, &samples::BAN[..7], &[samples::BAN]),
            (RegistryRow::Token(samples::token()), 84, b"t", &[&token_bytes()]),
            (RegistryRow::SignOut(CookieId([3; 16]), Timestamp(9)), 85, &[3; 16], &[&[3; 16], b"\x09"]),
            (answer(Ok(Changed { record: 4, added: 5 })), 86, one, &[one, b"\x02\x03\x00\x04\x05"]),
            (
                answer(Err(Unchanged { why: RejectReason::Full, edit: 5 })),
                86,
                one,
                &[one, b"\x02\x03\x01\x03\x05"],
            ),
            (RegistryRow::Audit(record.into()), 87, one, &[b"\x01\x02", samples::DEED, b"\x01"]),
        ];
        for (expected, kind, name, bytes) in rows {
            let (mut key, mut value) = (Vec::new(), BytesMut::new());
            put_key(&expected.key(), &mut key);
            put_row(&expected, &mut value);
            assert_eq!((key, value.to_vec()), ([&[kind], name].concat(), bytes.concat()), "{expected:?}");
            let value = value.freeze();
            assert!((0..value.len()).all(|cut| row(kind, value.slice(..cut)).is_err()));
            assert_eq!(row(kind, value), Ok(expected));
        }
    }
}
