//! Generates random administrative changes: to users, bans, web console sign-outs and the metadata of resources.

use std::net::IpAddr;

use proptest::option;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use quartet_broker::{
    Ban, BanTarget, Broker, CookieId, Expects, Login, Network, RegistryChange, SecretEdit, SecretHash,
    Timestamp, UserEdit,
};

/// The user names. The empty name is the anonymous user, and `c4` is also used as a client id.
pub(crate) const USERS: [&str; 3] = ["", "other", "c4"];

/// A generated change to users, bans or tenants. Its expiry times are relative, because the time at which it is applied is not known yet.
#[derive(Clone, Debug)]
pub(crate) struct Change(pub(crate) RegistryChange);

impl Change {
    /// Returns the change with absolute expiry times. `now` is in milliseconds.
    pub(crate) fn at(&self, now: u64) -> RegistryChange {
        let mut change = self.0.clone();
        let later = |end: &mut Option<Timestamp>| end.iter_mut().for_each(|end| end.0 += now);
        match &mut change {
            RegistryChange::EditUsers(edits) => {
                for edit in edits {
                    edit.until.iter_mut().for_each(later);
                    if let Some(SecretEdit::Rotate(_, end)) = &mut edit.secret {
                        later(end);
                    }
                }
            }
            RegistryChange::Ban(ban) => later(&mut ban.until),
            RegistryChange::SignOut(_, end) => end.0 += now,
            _ => {}
        }
        change
    }
}

/// Returns the login of a client that has authenticated with its user's current secret.
pub(crate) fn login(broker: &Broker, user: &str, node: u64) -> Login {
    let secret = broker.registry().users().get(user).and_then(|user| user.secret.as_ref());
    Login {
        tenant: None,
        address: Some(IpAddr::from([192, 0, 2, u8::try_from(node).expect("few nodes")])),
        secret: secret.map(SecretHash::id),
    }
}

pub(crate) fn change() -> impl Strategy<Value = Change> {
    let ban = |(target, until)| {
        Box::new(Ban { target, reason: "".into(), by: "".into(), since: Timestamp(0), until })
    };
    prop_oneof![
        8 => (edit(USERS[1]), option::of(edit(USERS[2]))).prop_map(|(one, other)| RegistryChange::EditUsers([one].into_iter().chain(other).collect())),
        1 => select(&USERS[..]).prop_map(|name| RegistryChange::RemoveUser(name.into())),
        1 => Just(RegistryChange::RemoveUsers(USERS.map(Box::from).into())),
        2 => (target(), end()).prop_map(ban).prop_map(RegistryChange::Ban),
        2 => target().prop_map(RegistryChange::Unban),
        1 => (0_u8..3).prop_map(|cookie| RegistryChange::SignOut(CookieId([cookie; 16]), Timestamp(2_000))),
        1 => (0_u64..4).prop_map(RegistryChange::Failed),
        1 => (select(&quartet_broker::AnnotationKind::ALL[..]), select(&USERS[..]), option::of(Just("text".into())))
            .prop_map(|(kind, name, text)| RegistryChange::Annotate(vec![kind.of(name)], text)),
    ]
    .prop_map(Change)
}

fn end() -> impl Strategy<Value = Option<Timestamp>> {
    option::of((0_u64..4_000).prop_map(Timestamp))
}

fn target() -> impl Strategy<Value = BanTarget> {
    let range = |prefix| {
        BanTarget::Address(Network::of(IpAddr::from([192, 0, 2, 2]), prefix).expect("a short prefix"))
    };
    select(vec![BanTarget::ClientId("c1".into()), BanTarget::User(USERS[1].into()), range(31), range(32)])
}

fn edit(name: &'static str) -> impl Strategy<Value = UserEdit> {
    let secret = (0_u8..5, 0_u8..3, end()).prop_map(|(kind, secret, end)| {
        match (kind, SecretHash::Digest([secret; 32])) {
            (0, secret) => SecretEdit::Replace(secret),
            (1, secret) => SecretEdit::Rotate(secret, end),
            (2, secret) => SecretEdit::IfNone(secret),
            (3, _) => SecretEdit::EndOld,
            _ => SecretEdit::EndAll,
        }
    });
    let (seldom, names) = (
        || option::of(prop::bool::weighted(0.2)),
        |all: [&'static str; 2]| option::weighted(0.3, subsequence(all.to_vec(), 0..=2)),
    );
    let expects = select(vec![Expects::Either, Expects::Either, Expects::Absent, Expects::Present]);
    (
        expects,
        option::of(secret),
        names(["g", "h"]),
        seldom(),
        option::weighted(0.3, end()),
        names(["c3", "c4"]),
        seldom(),
    )
        .prop_map(
            move |(expects, secret, groups, is_disabled, until, client_ids, only_own_client_ids)| UserEdit {
                tenant: None,
                name: name.into(),
                expects,
                secret,
                groups: groups.map(FromIterator::from_iter),
                is_disabled,
                until,
                client_ids: client_ids.map(|ids| ids.into_iter().map(Box::from).collect()),
                only_own_client_ids,
                note: None,
            },
        )
}
