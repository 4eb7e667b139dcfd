//! Lists and shows users.

use std::sync::Arc;

use quartet_admin::Perform;
use quartet_admin::sessions::page_size;
use quartet_admin::users::{GetUser, ListUsers, Secret, User, Users};
use quartet_broker::{self as state, Broker, Page, SecretHash, Timestamp};
use tonic::Status;

use super::scope::Scope;
use crate::admin::clock::{Clock, rfc3339};
use crate::admin::service::Service;
use crate::admin::{scan, tenants};
use quartet_authentication::secret;

/// How many users are read from the state at a time, so that applying the log is held up for less than a millisecond.
const STEP: usize = 2048;

/// A user, with its tenant's name and its numbers of sessions and connections.
struct Found {
    user: Arc<state::User>,
    tenant: Option<String>,
    now: Timestamp,
    sessions: (u64, u64),
    is_old_secret_used: bool,
}

impl Perform<ListUsers> for Service {
    async fn perform(&self, mut request: ListUsers) -> Result<Users, Status> {
        request.search = request.search.to_lowercase();
        let (from, most) = (std::mem::take(&mut request.from), page_size(request.limit));
        let scope = Scope::now();
        let total = self.replica().read(|broker| {
            let users = broker.registry().users();
            scope.as_ref().map_or(users.len() as u64, |scope| scope.count(broker))
        });
        let tenant = self.replica().read(|broker| match &scope {
            Some(scope) => scope
                .check_tenant(broker, Some(&*request.tenant).filter(|name| !name.is_empty()))
                .map(|()| scope.tenant),
            None if request.tenant.is_empty() => Ok(None),
            None => tenants::named(broker, &request.tenant).map(|tenant| Some(tenant.id)),
        })?;
        let is_listed = move |broker: &Broker, user: &state::User| {
            scope.as_ref().is_none_or(|scope| scope.manages(user))
                && matches(&request, user)
                && (!request.old_secret || is_old_secret_used(broker, user))
        };
        let Page { items, next } = scan::fill(self.replica(), from, most, move |broker, from, most| {
            let users = broker.registry().users();
            match tenant {
                Some(tenant) => page(broker, users.of_tenant(tenant, from), &is_listed, most),
                None => page(broker, users.after(from), &is_listed, most),
            }
        })
        .await?;
        let clock = self.clock();
        Ok(Users { users: items.iter().map(|found| found.shown(clock)).collect(), total, next })
    }
}

impl Perform<GetUser> for Service {
    async fn perform(&self, GetUser { name }: GetUser) -> Result<User, Status> {
        let is_seen = Scope::now().is_none_or(|scope| {
            self.replica()
                .read(|broker| broker.registry().users().get(&name).is_some_and(|user| scope.manages(user)))
        });
        self.user(&name).filter(|_| is_seen).ok_or_else(|| self.missing_user(&name))
    }
}

impl Service {
    pub(super) fn user(&self, name: &str) -> Option<User> {
        let found =
            self.replica().read(|broker| Some(Found::of(broker, broker.registry().users().get(name)?)))?;
        Some(found.shown(self.clock()))
    }
}

fn page<'a>(
    broker: &Broker,
    users: impl Iterator<Item = &'a Arc<state::User>>,
    is_listed: impl Fn(&Broker, &state::User) -> bool,
    most: usize,
) -> Page<Found> {
    let (mut users, mut items, mut last) = (users.peekable(), Vec::new(), "");
    for user in users.by_ref().take(STEP) {
        last = &user.name;
        items.extend(is_listed(broker, user).then(|| Found::of(broker, user)));
        if items.len() == most {
            break;
        }
    }
    Page { items, next: users.peek().map(|_| last.to_owned()) }
}

fn is_old_secret_used(broker: &Broker, user: &state::User) -> bool {
    user.secrets(broker.date()).count() > 1 && broker.inspect().may_use_old_secret(&user.name, STEP)
}

fn matches(request: &ListUsers, user: &state::User) -> bool {
    let has = |text: &str| request.search.is_empty() || scan::contains_lowered(text, &request.search);
    (user.is_disabled || !request.disabled)
        && (request.group.is_empty() || user.groups.names().iter().any(|group| **group == request.group))
        && (has(&user.name)
            || user.details.is_some() && (has(user.note()) || user.client_ids().iter().any(|id| has(id))))
}

impl Found {
    fn of(broker: &Broker, user: &Arc<state::User>) -> Self {
        Self {
            user: Arc::clone(user),
            tenant: broker.registry().tenants().name_of(user.tenant).map(str::to_owned),
            now: broker.date(),
            sessions: broker.inspect().sessions_of(&user.name),
            is_old_secret_used: is_old_secret_used(broker, user),
        }
    }

    fn shown(&self, clock: Clock) -> User {
        let Self { user, tenant, now, sessions: (sessions, connections), is_old_secret_used } = self;
        let texts = |names: &[Box<str>]| names.iter().map(ToString::to_string).collect();
        let ends =
            [(None, None), (user.old_secret().and_then(|(_, until)| *until), Some(*is_old_secret_used))];
        let secret = |(hash, (until, in_use)): (&SecretHash, _)| Secret {
            in_use,
            generated: secret::is_generated(hash, &[]).is_some(),
            scram: secret::scram_keys(hash).is_some(),
            until: clock.end(until),
        };
        User {
            name: user.name.to_string(),
            tenant: tenant.clone(),
            disabled: user.is_disabled,
            ended: user.until().is_some_and(|until| until <= *now),
            groups: texts(user.groups.names()),
            client_ids: texts(user.client_ids()),
            only_own_client_ids: user.only_own_client_ids,
            until: clock.end(user.until()),
            note: user.note().to_owned(),
            added: rfc3339(Timestamp(u64::from(user.added) * 1000)),
            secrets: user.secrets(*now).zip(ends).map(secret).collect(),
            sessions: *sessions,
            connections: *connections,
        }
    }
}
