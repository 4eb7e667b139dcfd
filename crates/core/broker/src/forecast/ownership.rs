//! The sessions that their clients may not find again: they expire sooner, or another user gets their client id.

use alloc::format;
use alloc::string::String;

use crate::broker::Broker;
use crate::forecast::intent::Intent;
use crate::forecast::loss::{Cause, MessageLoss};
use crate::forecast::source::{ForecastSource, all_slots, each_session};
use crate::receivers::session::Session;
use crate::stores::registry::user::User;
use crate::values::principal::Principal;
use crate::values::receiver::ReceiverKind;
use crate::values::settings::Settings;

/// A lower expiry counts if it leaves less than this many seconds, as for a stream.
pub(super) const DAY: u32 = 86_400;

pub(super) fn forecast(intent: &Intent, source: &impl ForecastSource, found: &mut dyn FnMut(MessageLoss)) {
    if let Some(after) = &intent.settings
        && source.read(|broker| lowers_expiry(broker.settings(), after))
    {
        each_session(source, &all_slots(source), |broker, _, session| {
            shortened(broker.settings(), after, session)
        })
        .for_each(&mut *found);
    }
    for user in intent.users.values().flatten() {
        for id in user.client_ids() {
            source.read(|broker| reassigned(intent, broker, user, id)).into_iter().for_each(&mut *found);
        }
    }
}

fn lowers_expiry(before: &Settings, after: &Settings) -> bool {
    after.maximum_session_expiry < before.maximum_session_expiry.min(DAY)
        || after.session_expiry_before_v5 < before.session_expiry_before_v5.min(DAY)
}

/// A session gets the lower expiry with its client's next CONNECT.
fn shortened(before: &Settings, after: &Settings, session: &Session) -> Option<MessageLoss> {
    let [before, after] =
        [before, after].map(|settings| settings.session_expiry(session.version, session.session_expiry));
    (session.kind() == ReceiverKind::Client && after < before.min(DAY))
        .then(|| MessageLoss::new(session.receiver(), Cause::Shortened, session.waiting()))
}

/// The messages of another user's session, if the change reserves its client id for `user`.
fn reassigned(intent: &Intent, broker: &Broker, user: &User, id: &str) -> Option<MessageLoss> {
    let stored = match user.tenant {
        Some(tenant) => format!("{}/{id}", broker.registry.tenants.get(tenant)?.name),
        None => String::from(id),
    };
    let session = broker.receivers.sessions.get(broker.receivers.sessions.find(stored.as_bytes())?)?;
    let is_new = broker.registry.users.owner_of(user.tenant, id).is_none_or(|owner| owner.name != user.name);
    let is_foreign =
        session.kind() == ReceiverKind::Client && !session.admits(&Principal((*user.name).try_into().ok()?));
    (is_new && is_foreign && !intent.ended_sessions.contains(&stored))
        .then(|| MessageLoss::new(session.receiver(), Cause::Reassigned, session.waiting()))
}
