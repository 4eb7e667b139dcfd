//! The delayed messages that a change denies. Their publisher's rights are checked again when they are due.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::forecast::loss::{Cause, MessageLoss};
use crate::forecast::rights::NewRights;
use crate::forecast::source::{ForecastSource, STEP};
use crate::receivers::ledger::listing::Owner;
use crate::stores::delayed::{DelayedMessage, DelayedMessages};
use crate::stores::registry::ban::BanTarget;
use crate::stores::registry::user::User;
use crate::values::delay::Delay;
use crate::values::message::Message;

pub(super) fn forecast(
    rights: &NewRights<'_>,
    source: &impl ForecastSource,
    found: &mut dyn FnMut(MessageLoss),
) {
    let intent = rights.intent;
    let mut touched = rights.touched();
    for ban in intent.bans.after(None) {
        if let BanTarget::User(name) = &ban.target {
            touched.users.insert(name);
        }
    }
    // Any user may have had the banned address or client id. A row has the address, but only the message on disk has the client id.
    let bans_client_id = intent.bans.after(None).any(|ban| matches!(ban.target, BanTarget::ClientId(_)));
    let bans_address = intent.bans.after(None).any(|ban| matches!(ban.target, BanTarget::Address(_)));
    let now = source.read(Broker::date);
    let is_suspect = |row: &DelayedMessage| {
        let address = row.by.as_ref().and_then(|by| by.address);
        touched.is_everybody
            || bans_client_id
            || row.user_name_without_tenant().is_none_or(|name| touched.users.contains(name))
            || intent.bans.of("", "", address, now).is_some()
    };
    let mut counts = BTreeMap::<_, u64>::new();
    let mut count = |row: &DelayedMessage| {
        let name = row.user_name_without_tenant().unwrap_or_default();
        if intent.covers_user(name)
            && is_suspect(row)
            && let Some((cause, by_deny_rule)) = cause_of(rights, source, row)
        {
            let is_lock_out = by_deny_rule || intent.disables(name);
            *counts.entry((row.qualified_user_name().into(), cause, is_lock_out)).or_default() += 1;
        }
    };
    if touched.is_everybody || bans_client_id || bans_address {
        each_row(source, |all, first| page(all.iter_from_number(first)), &mut count);
    } else {
        for name in &touched.users {
            each_row(source, |all, first| page(all.published_by(Some(name), first)), &mut count);
        }
        // Before cluster version 5 a row had no user, so only a ban or the ACL can deny its message.
        if intent.acl.is_some() || !intent.bans.is_empty() {
            each_row(source, |all, first| page(all.published_by(None, first)), &mut count);
        }
    }
    for ((owner, cause, is_lock_out), messages) in counts {
        found(MessageLoss {
            is_exact: cause != Cause::Unchecked,
            is_lock_out,
            ..MessageLoss::new(Owner::Delayed(owner), cause, messages)
        });
    }
}

/// Visits rows in steps. `page` returns some of them, from a number on.
fn each_row(
    source: &impl ForecastSource,
    page: impl Fn(&DelayedMessages, u64) -> Vec<DelayedMessage>,
    visit: &mut impl FnMut(&DelayedMessage),
) {
    let mut first = 0;
    loop {
        let rows = source.read(|broker| page(broker.delayed(), first));
        let Some(last) = rows.last() else { return };
        first = last.number + 1;
        rows.iter().for_each(&mut *visit);
    }
}

fn page<'a>(rows: impl Iterator<Item = &'a DelayedMessage>) -> Vec<DelayedMessage> {
    rows.take(STEP.into()).cloned().collect()
}

/// Why the change denies a message, and whether only a `deny` rule can be the reason.
fn cause_of(
    rights: &NewRights<'_>,
    source: &impl ForecastSource,
    row: &DelayedMessage,
) -> Option<(Cause, bool)> {
    if !source.has_time() {
        return Some((Cause::Unchecked, rights.intent.users.is_empty() && rights.withdraws_no_rule()));
    }
    let message = source.message(row.handle())?;
    let by_deny_rule = source.read(|broker| denial(rights, broker, row, &message))?;
    Some((Cause::PublisherDenied, by_deny_rule))
}

/// Returns whether a `deny` rule is the reason. `None` if the change does not deny the message. An operator's message needs no right.
fn denial(rights: &NewRights<'_>, broker: &Broker, row: &DelayedMessage, message: &Message) -> Option<bool> {
    let by = message.published_by.as_deref().filter(|by| !by.client_id.is_empty())?;
    let (topic, intent) = (Delay::of(&message.topic)?.topic, rights.intent);
    let (added, address) = row.by.as_ref().map_or((None, None), |by| (by.added, by.address));
    let tenant = broker.tenant_of_publisher(&by.client_id, &topic);
    let due = broker.calendar().due_date(row.due_time(broker.calendar()));
    let lasts = |user: &User| user.revocation(due).is_none();
    let is_revoked = match intent.user(broker, &by.user) {
        Some(user) => {
            let ends_too_soon =
                !lasts(user) && broker.registry.users.get(&by.user).is_none_or(|before| lasts(before));
            ends_too_soon
                || user.revocation(broker.date()).is_some()
                || user.tenant.is_some() && user.tenant != tenant
        }
        None => added.is_some(),
    };
    let is_client =
        broker.receivers.receiver(&by.client_id).is_none_or(|receiver| receiver.kind.is_created_by_clients());
    let client = rights.client(broker, &by.user, &by.client_id, tenant);
    let loses_topic = is_client && rights.takes(&client, |rights| rights.publish(&topic).allowed);
    let is_denied = is_revoked
        || loses_topic
        || intent.bans.of(&by.client_id, &by.user, address, broker.date()).is_some();
    if !is_denied || !broker.may_still_publish(by, added, address, &topic) {
        return None;
    }
    Some(loses_topic && !is_revoked && !rights.withdraws(&client, |rights| rights.publish(&topic)))
}
