//! Assigns the sessions and retained messages of `mosquitto.db` to tenants. The stored topics and filters already include the mount point,
//! but the client ids do not.
//!
//! The stored listener port determines a session's tenant. Mosquitto forgets that port if it restarts while the client is offline; the
//! tenant is then inferred from the session's topics. If they fit both a tenant's client and a client without a tenant, each gets a copy of
//! the session, because either could resume it in Mosquitto.

use std::collections::{BTreeMap, BTreeSet};

use quartet_broker::{ImportedSession, ImportedState, Message, Namespace};
use quartet_packet::{Topic, TopicFilter, is_reserved};

use super::mount_points::Mounts;
use crate::Outcome;
use crate::note::Notes;

/// The maximum number of client ids or topics that one report note lists.
const NAMED: usize = 20;

/// A problem in assigning a session or retained message to a tenant, for the import report.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Remark {
    Copied,
    Unplaced,
    TakenId,
    Outside,
    Retained,
}

impl Remark {
    fn note(self) -> (&'static str, Outcome, &'static str) {
        match self {
            Self::Copied => (
                "sessions that fit two listeners",
                Outcome::Differs,
                "each exists as ID and as TENANT/ID; when its client is back, delete the other with `quartet client delete`",
            ),
            Self::Unplaced => (
                "sessions of an unknown listener",
                Outcome::Differs,
                "they get no tenant, so a tenant's client begins anew; let them connect to Mosquitto once, and import again",
            ),
            Self::TakenId => (
                "sessions whose client id does not fit",
                Outcome::Missing,
                "left out: the id begins with the mount point of another listener, or is too long with its own; give the clients other ids",
            ),
            Self::Outside => (
                "sessions with subscriptions or messages that their tenant cannot have",
                Outcome::Missing,
                "those are left out: they are outside the mount point, or begin with $ below it",
            ),
            Self::Retained => (
                "retained messages that would become a tenant's",
                Outcome::Missing,
                "left out: $x/TENANT/y is that tenant's $x/y; publish them under another topic",
            ),
        }
    }
}

/// Assigns the imported sessions and retained messages to their tenants. `ports` maps client ids to their listener's port, where known.
/// `place` names the database in the report.
pub(super) fn translate(
    state: &mut ImportedState,
    ports: &BTreeMap<String, u16>,
    mounts: &Mounts<'_>,
    place: &str,
    notes: &mut Notes,
) {
    if state.tenants.is_empty() {
        return;
    }
    let mut mover =
        Mover { mounts, messages: &mut state.messages, moved: BTreeMap::new(), remarks: BTreeMap::new() };
    for mut session in std::mem::take(&mut state.sessions) {
        for tenant in mover.tenants_of(&session, ports.get(session.client_id.as_str())) {
            let Some(placed) = mover.session(session.clone(), tenant) else { continue };
            state.sessions.push(placed);
            // A second copy of the session keeps the unreleased QoS 2 packet ids but not their messages, so that each message is routed
            // only once.
            session.traffic.unreleased.iter_mut().for_each(|(_, message)| *message = None);
        }
    }
    state.retained = state.retained.iter().filter_map(|message| mover.retained(*message)).collect();
    for (remark, names) in mover.remarks {
        let ((what, outcome, text), named) = (remark.note(), names[..names.len().min(NAMED)].join(", "));
        let more = if names.len() > NAMED { ", …" } else { "" };
        notes.add(place, format!("{what}: {} ({named}{more})", names.len()), outcome, text);
    }
}

struct Mover<'a> {
    mounts: &'a Mounts<'a>,
    messages: &'a mut Vec<Message>,
    /// Maps a message's index to the index of its copy, for messages whose topic changes for a tenant. Receivers without a tenant keep the
    /// original.
    moved: BTreeMap<usize, usize>,
    remarks: BTreeMap<Remark, Vec<String>>,
}

impl<'a> Mover<'a> {
    fn remark(&mut self, remark: Remark, name: &str) {
        self.remarks.entry(remark).or_default().push(name.to_owned());
    }

    /// Returns the tenant that the session belongs to, where `None` means no tenant. Returns two entries if the session fits both a tenant
    /// and no tenant.
    fn tenants_of(&mut self, session: &ImportedSession, port: Option<&u16>) -> Vec<Option<&'a str>> {
        let possible = port.map_or(Some(&self.mounts.all), |port| self.mounts.by_port.get(port));
        // If no imported listener has the session's port, the session gets no tenant.
        let Some(possible) = possible else { return vec![None] };
        if port.is_some() && possible.len() == 1 {
            return possible.iter().copied().collect();
        }
        let unreleased = session.traffic.unreleased.iter().filter_map(|(_, message)| *message);
        let messages = session.traffic.deliveries.iter().map(|delivery| delivery.message).chain(unreleased);
        let filters = session.subscriptions.iter().map(|(filter, _)| filter.as_str());
        let topics = messages.map(|message| self.messages[message].topic.as_str()).chain(filters);
        let firsts: BTreeSet<_> = topics.map(|topic| topic.split_once('/').map(|(first, _)| first)).collect();
        let fits = |tenant: &Option<&str>| tenant.is_none() || firsts.iter().all(|first| first == tenant);
        let fitting: Vec<_> = possible.iter().copied().filter(fits).collect();
        let (remark, tenants) = match fitting[..] {
            [_] => return fitting,
            [None, tenant] => (Remark::Copied, vec![tenant, None]),
            _ => (Remark::Unplaced, vec![None]),
        };
        self.remark(remark, &session.client_id);
        tenants
    }

    fn session(&mut self, mut session: ImportedSession, tenant: Option<&str>) -> Option<ImportedSession> {
        let id = session.client_id.clone();
        let stored = match (tenant, Namespace::split_client_id(&id)) {
            (Some(name), _) => Namespace(name).stored_client_id(&id),
            (None, Some((namespace, _))) if self.mounts.has(namespace) => None,
            (None, _) => Some(id.clone()),
        };
        let Some(client_id) = stored else {
            self.remark(Remark::TakenId, &id);
            return None;
        };
        let Some(tenant) = tenant.map(Namespace) else { return Some(session) };
        let ImportedSession { subscriptions, traffic, .. } = &mut session;
        let before = subscriptions.len() + traffic.deliveries.len();
        subscriptions
            .retain_mut(|(filter, _)| self.filter(tenant, filter).map(|new| *filter = new).is_some());
        traffic
            .deliveries
            .retain_mut(|one| self.message(tenant, one.message).map(|new| one.message = new).is_some());
        for message in traffic.unreleased.iter_mut().filter_map(|(_, message)| message.as_mut()) {
            *message = self.message(tenant, *message).unwrap_or(*message);
        }
        if subscriptions.len() + traffic.deliveries.len() < before {
            self.remark(Remark::Outside, &id);
        }
        Some(ImportedSession { client_id, ..session })
    }

    fn retained(&mut self, message: usize) -> Option<usize> {
        let topic = self.messages[message].topic.clone();
        match Namespace::of_topic(topic.as_str()).filter(|tenant| self.mounts.has(*tenant)) {
            Some(_) if topic.is_dollar() && self.mounts.has_dollar_topics => {
                self.remark(Remark::Retained, topic.as_str());
                None
            }
            tenant => tenant.and_then(|tenant| self.message(tenant, message)).or(Some(message)),
        }
    }

    /// Strips the mount point from a topic or filter, giving the form that the tenant's clients use. `None` if the tenant cannot have it.
    /// That includes `$share/…`, which under a mount point was an ordinary filter.
    fn seen<'t>(&self, tenant: Namespace<'_>, mounted: &'t str) -> Option<&'t str> {
        let seen = mounted.strip_prefix(tenant.0)?.strip_prefix('/')?;
        (!seen.starts_with('$') || (self.mounts.has_dollar_topics && !is_reserved(seen.bytes())))
            .then_some(seen)
    }

    fn filter(&self, tenant: Namespace<'_>, mounted: &TopicFilter) -> Option<TopicFilter> {
        tenant.stored_filter(&self.seen(tenant, mounted.as_str())?.try_into().ok()?)
    }

    /// Returns the index of the message with the tenant's stored form of its topic, making a copy if the topic changes. `None` if the
    /// tenant cannot have the topic.
    fn message(&mut self, tenant: Namespace<'_>, index: usize) -> Option<usize> {
        let message = &self.messages[index];
        let topic =
            tenant.stored_topic(&Topic::try_from(self.seen(tenant, message.topic.as_str())?).ok()?)?;
        if topic == message.topic {
            return Some(index);
        }
        Some(*self.moved.entry(index).or_insert_with(|| {
            self.messages.push(Message { topic, ..self.messages[index].clone() });
            self.messages.len() - 1
        }))
    }
}
