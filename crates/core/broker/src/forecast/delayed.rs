//! The delayed messages that a change denies. Their publisher's rights are checked again when they are due.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::forecast::loss::{Cause, MessageLoss};
use crate::forecast::rights::NewRights;
use crate::forecast::source::{ForecastSource, STEP};
use crate::receivers::ledger::listing::Owner;
use crate::stores::delayed::DelayedMessage;
use crate::stores::registry::user::User;
use crate::values::delay::Delay;
use crate::values::message::Message;
use crate::values::tenant::namespace::Namespace;

pub(super) fn forecast(
    rights: &NewRights<'_>,
    source: &impl ForecastSource,
    found: &mut dyn FnMut(MessageLoss),
) {
    let intent = rights.intent;
    let concerns_all = !rights.narrowing.is_empty() || !intent.bans.is_empty();
    if !concerns_all && intent.users.is_empty() {
        return;
    }
    let (calendar, mut place, mut counts) =
        (source.read(|broker| broker.calendar().clone()), None, BTreeMap::<_, u64>::new());
    loop {
        let rows = source.read(|broker| {
            Vec::from_iter(broker.delayed().after(place, &calendar).take(STEP.into()).cloned())
        });
        let Some(last) = rows.last() else { break };
        place = Some((last.due_time(&calendar), last.number));
        for row in rows.iter().filter(|row| {
            intent.covers_user(user_of(row)) && (concerns_all || intent.users.contains_key(user_of(row)))
        }) {
            let is_denied = |message: &Message| {
                source.read(|broker| becomes_denied(rights, broker, row, message)) == Some(true)
            };
            let cause = match source.has_time() {
                true => source
                    .message(row.handle())
                    .filter(|message| is_denied(message))
                    .map(|_| Cause::PublisherDenied),
                false => Some(Cause::Unchecked),
            };
            let is_lock_out = intent.disables(user_of(row));
            cause
                .into_iter()
                .for_each(|cause| *counts.entry((row.owner().into(), cause, is_lock_out)).or_default() += 1);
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

/// The publisher's user name. The owner of a tenant's message has the tenant before it.
fn user_of(row: &DelayedMessage) -> &str {
    let in_tenant =
        row.by.as_ref().and_then(|by| by.tenant).and_then(|_| Namespace::split_client_id(row.owner()));
    in_tenant.map_or(row.owner(), |(_, user)| user)
}

/// Returns `None` for an operator's message, which needs no right.
fn becomes_denied(
    rights: &NewRights<'_>,
    broker: &Broker,
    row: &DelayedMessage,
    message: &Message,
) -> Option<bool> {
    let by = message.published_by.as_deref().filter(|by| !by.client_id.is_empty())?;
    let (topic, intent) = (Delay::of(&message.topic)?.topic, rights.intent);
    let (added, address) = row.by.as_ref().map_or((None, None), |by| (by.added, by.address));
    let tenant = broker.publishing_tenant(&by.client_id, &topic);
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
        broker.receivers.receiver(&by.client_id).is_none_or(|receiver| receiver.kind.belongs_to_clients());
    let is_denied = is_revoked
        || intent.bans.of(&by.client_id, &by.user, address, broker.date()).is_some()
        || is_client
            && rights.takes(&rights.client(broker, &by.user, &by.client_id, tenant), |rights| {
                rights.publish(&topic).allowed
            });
    Some(is_denied && broker.may_still_publish(by, added, address, &topic))
}
