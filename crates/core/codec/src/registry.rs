//! Encodes the values of the registry (users, bans, tokens and the audit trail) that appear both in log commands and in stored rows.
//!
//! ```text
//!   secret    kind(1: 0 a digest, 1 a text) digest(32) or text
//!   address   4 or 16 bytes, with their length
//!   login     [ff tenant] [address] [secret-id(8)]
//!   target    kind(1: 0 client id, 1 user, 2 network) name, or address prefix(1)
//!   ban       target reason by since [until]
//!   token     name role(1) digest(32) cookie-digest(32) since [until] [groups [prefix [tenant]]]
//!   subject   kind(1) name, of an annotation
//!   deed      who proof from node action subject
//! ```

use alloc::boxed::Box;
use core::net::IpAddr;

use quartet_broker::{
    AnnotationKey, AnnotationKind, ApiToken, AuditAction, Ban, BanTarget, Expects, Login, Network,
    SecretHash, SecretId, Timestamp, TokenDigest, TokenRole,
};

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

/// The marker byte before an optional tenant id in the middle of a value. It is unambiguous, because older releases write only a flag or a
/// small number at that position.
pub(crate) const TENANT_FOLLOWS: u8 = 0xff;

pub(crate) const EXPECTS: [Expects; 3] = [Expects::Either, Expects::Absent, Expects::Present];

pub(crate) fn put_text(out: &mut Writer<'_>, text: &str) {
    out.bytes(text.as_bytes());
}

pub(crate) fn put_end(out: &mut Writer<'_>, end: Option<Timestamp>) {
    out.option(end, |out, at| out.u64(at.0));
}

pub(crate) fn end(reader: &mut Reader) -> Result<Option<Timestamp>, Malformed> {
    reader.option(|reader| reader.u64().map(Timestamp))
}

/// Writes an enum value as its index in `all`, the list of all variants.
pub(crate) fn put_choice<T: PartialEq>(out: &mut Writer<'_>, all: &[T], value: &T) {
    out.length(all.iter().position(|one| one == value).unwrap_or(all.len()));
}

pub(crate) fn choice<T: Copy>(reader: &mut Reader, all: &[T]) -> Result<T, Malformed> {
    all.get(usize::from(reader.u8()?)).copied().ok_or_else(|| reader.malformed("no such choice"))
}

pub(crate) fn array<const N: usize>(reader: &mut Reader) -> Result<[u8; N], Malformed> {
    reader.take(N)?[..].try_into().map_err(|_| reader.malformed("ends early"))
}

pub(crate) fn put_secret(out: &mut Writer<'_>, secret: &SecretHash) {
    out.bool(matches!(secret, SecretHash::Text(_)));
    match secret {
        SecretHash::Digest(digest) => out.raw(digest),
        SecretHash::Text(text) => put_text(out, text),
    }
}

pub(crate) fn secret(reader: &mut Reader) -> Result<SecretHash, Malformed> {
    if reader.bool()? { reader.text().map(SecretHash::Text) } else { array(reader).map(SecretHash::Digest) }
}

pub(crate) fn put_address(out: &mut Writer<'_>, address: IpAddr) {
    match address {
        IpAddr::V4(address) => out.bytes(&address.octets()),
        IpAddr::V6(address) => out.bytes(&address.octets()),
    }
}

pub(crate) fn address(reader: &mut Reader) -> Result<IpAddr, Malformed> {
    match reader.u8()? {
        4 => array::<4>(reader).map(IpAddr::from),
        16 => array::<16>(reader).map(IpAddr::from),
        _ => Err(reader.malformed("an address has the wrong length")),
    }
}

pub(crate) fn put_login(out: &mut Writer<'_>, Login { address, secret, tenant }: Login) {
    if let Some(tenant) = tenant {
        out.u8(TENANT_FOLLOWS);
        out.tenant_id(tenant);
    }
    out.option(address, put_address);
    out.option(secret, |out, id| out.raw(&id.0.to_be_bytes()));
}

pub(crate) fn login(reader: &mut Reader) -> Result<Login, Malformed> {
    Ok(Login {
        tenant: reader.marked(TENANT_FOLLOWS, Reader::tenant_id)?,
        address: reader.option(address)?,
        secret: reader.option(Reader::fixed_u64)?.map(SecretId),
    })
}

pub(crate) fn put_target(out: &mut Writer<'_>, target: &BanTarget) {
    match target {
        BanTarget::ClientId(name) | BanTarget::User(name) => {
            out.bool(matches!(target, BanTarget::User(_)));
            put_text(out, name);
        }
        BanTarget::Address(network) => {
            out.u8(2);
            put_address(out, network.parts().0);
            out.u8(network.parts().1);
        }
    }
}

pub(crate) fn target(reader: &mut Reader) -> Result<BanTarget, Malformed> {
    match reader.u8()? {
        0 => reader.text().map(BanTarget::ClientId),
        1 => reader.text().map(BanTarget::User),
        2 => Network::of(address(reader)?, reader.u8()?)
            .map(BanTarget::Address)
            .ok_or_else(|| reader.malformed("a prefix is longer than its address")),
        _ => Err(reader.malformed("no such kind of ban")),
    }
}

pub(crate) fn put_ban(out: &mut Writer<'_>, Ban { target, reason, by, since, until }: &Ban) {
    put_target(out, target);
    put_text(out, reason);
    put_text(out, by);
    out.u64(since.0);
    put_end(out, *until);
}

pub(crate) fn ban(reader: &mut Reader) -> Result<Box<Ban>, Malformed> {
    let (target, reason, by) = (target(reader)?, reader.text()?, reader.text()?);
    Ok(Box::new(Ban { target, reason, by, since: Timestamp(reader.u64()?), until: end(reader)? }))
}

pub(crate) fn put_token(
    out: &mut Writer<'_>,
    ApiToken { name, role, digest, cookie_digest, since, until, groups, prefix, tenant }: &ApiToken,
) {
    put_text(out, name);
    put_choice(out, &TokenRole::ALL, role);
    out.raw(&digest.0);
    out.raw(&cookie_digest.0);
    out.u64(since.0);
    put_end(out, *until);
    if !groups.is_empty() || tenant.is_some() {
        out.texts(groups);
        if !prefix.is_empty() || tenant.is_some() {
            put_text(out, prefix);
        }
        tenant.iter().for_each(|tenant| out.tenant_id(*tenant));
    }
}

pub(crate) fn token(reader: &mut Reader) -> Result<Box<ApiToken>, Malformed> {
    Ok(Box::new(ApiToken {
        name: reader.text()?,
        role: choice(reader, &TokenRole::ALL)?,
        digest: TokenDigest(array(reader)?),
        cookie_digest: TokenDigest(array(reader)?),
        since: Timestamp(reader.u64()?),
        until: end(reader)?,
        groups: reader.trailing(Reader::texts)?.unwrap_or_default(),
        prefix: reader.trailing(Reader::text)?.unwrap_or_default(),
        tenant: reader.trailing(Reader::tenant_id)?,
    }))
}

pub(crate) fn put_subject(out: &mut Writer<'_>, AnnotationKey(kind, name): &AnnotationKey) {
    out.u8(kind.number());
    put_text(out, name);
}

pub(crate) fn subject(reader: &mut Reader) -> Result<AnnotationKey, Malformed> {
    Ok(AnnotationKey(choice(reader, &AnnotationKind::ALL)?, reader.text()?))
}

pub(crate) fn put_audit_action(out: &mut Writer<'_>, deed: &AuditAction) {
    deed.fields().iter().for_each(|(_, text)| put_text(out, text));
}

pub(crate) fn audit_action(reader: &mut Reader) -> Result<AuditAction, Malformed> {
    let (who, proof, from) = (reader.text()?, reader.text()?, reader.text()?);
    Ok(AuditAction {
        who,
        proof,
        from,
        node: reader.text()?,
        action: reader.text()?,
        subject: reader.text()?,
    })
}

/// Sample values with their expected bytes, shared by the golden tests of registry commands and registry rows.
#[cfg(test)]
pub(crate) mod samples {
    use alloc::vec::Vec;

    use super::*;

    pub(crate) const BAN: &[u8] = b"\x02\x04\x0a\0\0\0\x08\x01r\x01b\x05\x01\x06";
    pub(crate) const DEED: &[u8] = b"\x01w\x01p\x01f\x01n\x01a\x01s";

    pub(crate) fn ban() -> Box<Ban> {
        let target = BanTarget::Address("10.0.0.0/8".parse().unwrap());
        Box::new(Ban {
            target,
            reason: "r".into(),
            by: "b".into(),
            since: Timestamp(5),
            until: Some(Timestamp(6)),
        })
    }

    pub(crate) const TENANT: quartet_broker::TenantId =
        quartet_broker::TenantId(core::num::NonZeroU32::new(7).expect("not 0"));

    pub(crate) fn audit_action() -> AuditAction {
        let [who, proof, from, node, action, subject] = ["w", "p", "f", "n", "a", "s"].map(Box::from);
        AuditAction { who, proof, from, node, action, subject }
    }

    pub(crate) fn token() -> Box<ApiToken> {
        let (digest, cookie_digest) = (TokenDigest([1; 32]), TokenDigest([2; 32]));
        Box::new(ApiToken {
            groups: Vec::new(),
            prefix: "".into(),
            tenant: None,
            name: "t".into(),
            role: TokenRole::Users,
            digest,
            cookie_digest,
            since: Timestamp(5),
            until: None,
        })
    }

    pub(crate) fn token_bytes() -> Vec<u8> {
        [&b"\x01t\x02"[..], &[1; 32], &[2; 32], b"\x05\x00"].concat()
    }
}
