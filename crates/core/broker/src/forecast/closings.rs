//! The clients that a change of users, bans or tenants closes or locks out.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use quartet_packet::Utf8String;

use crate::broker::Broker;
use crate::forecast::intent::Intent;
use crate::forecast::source::{ForecastSource, each_session};
use crate::forecast::touched::Touched;
use crate::receivers::session::Session;
use crate::stores::registry::ban::BanTarget;
use crate::values::receiver::ReceiverKind;
use crate::values::tenant::TenantId;

/// How many clients a plan names for each cause.
const NAMED: usize = 10;

/// Why a change closes a client's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Closing {
    /// Its user or its tenant is disabled.
    Disabled,
    /// It is banned, or its user has ended or does not allow its client id.
    Refused,
    /// The secret with which it has logged in ends.
    SecretEnds,
    /// It has logged in without a stored secret, and its user is removed. It can log in again.
    UserGone,
    /// It has logged in without a stored secret, and one of its user's ends. It can log in again.
    OtherSecretEnds,
}

/// The clients that one cause concerns.
#[derive(Clone, Debug, Default)]
pub struct ClosedClients {
    /// How many they are.
    pub count: u64,
    /// The first of their ids, each with whether it is connected.
    pub named: Vec<(Utf8String, bool)>,
}

/// The part of an intent that closes connections.
pub(super) struct Closings<'a> {
    intent: &'a Intent,
    disabled_tenants: BTreeSet<TenantId>,
}

impl<'a> Closings<'a> {
    pub(super) fn new(intent: &'a Intent, broker: &Broker) -> Self {
        let disabled = intent.tenants.iter().filter(|edit| edit.is_disabled == Some(true));
        let ids = disabled.filter_map(|edit| Some(broker.registry.tenants.named(&edit.name)?.id));
        Self { intent, disabled_tenants: ids.collect() }
    }

    /// Adds the clients that it may close.
    pub(super) fn add_to(&self, touched: &mut Touched<'a>) {
        touched.users.extend(self.intent.users.keys().map(|name| &**name));
        touched.tenants.extend(&self.disabled_tenants);
        for ban in self.intent.bans.after(None) {
            match &ban.target {
                BanTarget::ClientId(id) => touched.client_ids.push(id),
                BanTarget::User(name) if !name.is_empty() => _ = touched.users.insert(name),
                BanTarget::User(_) | BanTarget::Address(_) => touched.is_everybody = true,
            }
        }
    }

    /// What becomes of this session's client, judged by its last login.
    pub(super) fn of(&self, broker: &Broker, session: &Session) -> Option<Closing> {
        let (id, name, login) = (session.client_id.as_str(), session.principal.0.as_str(), session.login);
        let date = broker.date();
        if self.intent.disables(name) || login.tenant.is_some_and(|id| self.disabled_tenants.contains(&id)) {
            return Some(Closing::Disabled);
        }
        if self.intent.bans.of(id, name, login.address, date).is_some() {
            return Some(Closing::Refused);
        }
        let Some(user) = self.intent.users.get(name)? else {
            return Some(if login.secret.is_some() { Closing::Refused } else { Closing::UserGone });
        };
        if user.revocation(date).is_some() || !user.may_use(login.seen_id(id)) {
            return Some(Closing::Refused);
        }
        if let Some(used) = login.secret {
            return user.secrets(date).all(|secret| secret.id() != used).then_some(Closing::SecretEnds);
        }
        user.lacks_a_secret_of(broker.registry.users.get(name)?).then_some(Closing::OtherSecretEnds)
    }
}

impl Intent {
    /// The clients that the change closes or locks out. A client without a session leaves no trace, and is not among them.
    pub fn closed_clients(&self, source: &impl ForecastSource) -> BTreeMap<Closing, ClosedClients> {
        let closings = source.read(|broker| Closings::new(self, broker));
        let mut touched = Touched::default();
        closings.add_to(&mut touched);
        let slots = touched.slots(source);
        let found = each_session(source, &slots, |broker, _, session| {
            let closing = closings.of(broker, session).filter(|_| session.kind() == ReceiverKind::Client)?;
            let is_connected = session.connection.is_some();
            let is_out_already = broker
                .registry
                .refusal(
                    session.client_id.as_str(),
                    session.principal.0.as_str(),
                    session.login,
                    broker.date(),
                )
                .is_some();
            let may_return = matches!(closing, Closing::UserGone | Closing::OtherSecretEnds);
            (!is_out_already && (is_connected || !may_return))
                .then(|| (closing, session.client_id.clone(), is_connected))
        });
        let mut all = BTreeMap::<Closing, ClosedClients>::new();
        for (closing, id, is_connected) in found {
            let clients = all.entry(closing).or_default();
            clients.count += 1;
            if clients.named.len() < NAMED {
                clients.named.push((id, is_connected));
            }
        }
        all
    }
}
