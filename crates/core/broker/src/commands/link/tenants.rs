//! Determines which tenant a message in a link's queue belongs to.
//!
//! A message may stay queued after its tenant is removed, and a new tenant may then get the same name. So each link stores the date of each
//! removal in a `LinkNote`. Its runner asks for each message, and keeps those of the removed tenant from the *successor*.

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_packet::Topic;

use crate::broker::Broker;
use crate::mutant;
use crate::receivers::link::notes::kinds::{CLOSED_NOTES, NoteFamily, REMOVAL_NOTES, VERSION_NOTE};
use crate::receivers::session::Session;
use crate::values::capability::Capability;
use crate::values::digest::length;
use crate::values::effect::CloseReason;
use crate::values::effect::effects::Effects;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, ReceiverKind, SessionSlot};
use crate::values::stream_request::StreamRequest;
use crate::values::tenant::namespace::Namespace;
use crate::values::timestamp::Timestamp;

/// A link records when each tenant was removed, to tell its queued messages from those of a new tenant with the same name. Only this many
/// records are kept, the newest, because each removal reads them all.
const MAX_REMOVED_TENANTS: usize = 1000;

/// Removing a tenant scans each link's records of earlier removals. Scanning this many records costs one unit of a log entry's work budget.
const NOTES_PER_UNIT: usize = 16;

impl Broker {
    /// Determines which tenant a message in a link's queue belongs to, given its topic and date. The name in the topic is not enough,
    /// because the tenant may have been removed and its name reused.
    ///
    /// Returns `None` if the message belongs to no tenant. Otherwise returns the date at which the previous tenant of that name was
    /// removed, or 0 if the link knows of no such removal before the message.
    #[must_use]
    pub fn previous_tenant_removed_at(
        &self,
        link: Option<SessionSlot>,
        topic: &Topic,
        date: Timestamp,
    ) -> Option<Timestamp> {
        let Namespace(name) = Namespace::of_topic(topic.as_str())
            .filter(|namespace| namespace.is_valid() && namespace.contains(topic))?;
        match link.and_then(|link| self.receivers.notes.value(link, &REMOVAL_NOTES.key(name))) {
            Some(removed) if date <= removed => Some(Timestamp::default()),
            removed => self.registry.tenants.named(name).map(|_| removed.unwrap_or_default()),
        }
    }

    /// Whether a link's message of this date was meant for a removed tenant, while `topic` now belongs to a successor of that name.
    #[must_use]
    pub fn is_for_removed_tenant(&self, link: SessionSlot, topic: &Topic, date: Timestamp) -> bool {
        let Some(tenant) = self.registry.tenants.of_topic(topic.as_str()) else { return false };
        let notes = &self.receivers.notes;
        let key = REMOVAL_NOTES.key(&tenant.name);
        if let Some(removed) = notes.value(link, &key) {
            return date <= removed;
        }
        if date >= tenant.added {
            return false;
        }
        // A link may be younger than the removal, and find such messages in a stream. Or it may have forgotten the removal.
        let has_forgotten = |slot| notes.family(slot, &REMOVAL_NOTES).count() >= MAX_REMOVED_TENANTS;
        self.remembers_removed_tenant(&tenant.name)
            || self.streams_read_by(link).chain([link]).any(has_forgotten)
            || self.streams_read_by(link).any(|stream| self.may_have_missed_a_removal(stream))
    }

    /// Whether a stream is from before streams recorded removals, in a cluster that has removed some tenant.
    fn may_have_missed_a_removal(&self, stream: SessionSlot) -> bool {
        let version = self.receivers.notes.value(stream, &VERSION_NOTE).unwrap_or_default();
        !self.cluster.replays(OldRule::BeforeMoves)
            && OldRule::BeforeMoves.holds_at(version)
            && length(self.registry.tenants.len()) < u64::from(self.registry.head.tenants_added)
    }

    /// Whether any link or stream remembers the removal of a tenant with this name.
    pub(crate) fn remembers_removed_tenant(&self, name: &str) -> bool {
        let key = REMOVAL_NOTES.key(name);
        self.receivers.links.values().any(|slot| self.receivers.notes.value(*slot, &key).is_some())
    }

    /// Whether a filter that the link has, or has had, matches topics of the tenant `name`.
    pub(crate) fn may_hold_messages_of(&self, link: SessionSlot, name: &str) -> bool {
        let mut filters = self.receivers.link_epochs(link).into_iter().flat_map(|epoch| epoch.subscriptions);
        filters.any(|filter| {
            let topics = StreamRequest::parse(&filter).map_or(filter.as_str(), |request| request.filter);
            Namespace(name).may_match(topics)
        })
    }

    pub(crate) fn streams_read_by(&self, link: SessionSlot) -> impl Iterator<Item = SessionSlot> {
        let filters =
            self.receivers.sessions.get(link).into_iter().flat_map(|session| session.filters.iter());
        filters.filter_map(|(filter, _)| {
            let stream = ReceiverKind::Stream.name_with_suffix(StreamRequest::parse(filter.as_str())?.name);
            self.receivers.links.get(stream.as_bytes()).copied()
        })
    }

    /// Keeps all that links hold under these names from their new tenants. That includes what came after the removal, since it may be a
    /// copy that another link has made. Runners with such messages stop, because they have judged those while the names were free.
    pub(crate) fn fence_old_messages_from_new_tenants(&mut self, names: &[Box<str>], effects: &mut Effects) {
        if self.cluster.replays(OldRule::BeforeMoves) || mutant!(self.cluster.mutants, SuccessorUnnoticed) {
            return;
        }
        let names = Vec::from_iter(names.iter().filter(|name| self.remembers_removed_tenant(name)));
        for name in &names {
            self.note_removed_tenant(name);
        }
        let mut stopped = Vec::new();
        for (link, session) in self.receivers.linked().filter(|(_, session)| session.kind().has_runner()) {
            if !names.iter().any(|name| self.may_hold_messages_of(link, name)) {
                continue;
            }
            let has_sent = |session: &Session| !session.outbound.inflight().is_empty();
            let mut sides = names
                .iter()
                .filter_map(|name| self.receivers.sessions.get(self.receivers.used_side_queue(link, name)?));
            if has_sent(session) || sides.any(has_sent) {
                stopped.push((link, session.name().clone()));
            }
        }
        for (link, name) in stopped {
            self.take_from_owner(link, CloseReason::AdministrativeAction, effects);
            self.stop_side_queue_runners(&name, effects);
        }
    }

    /// Records the date of a tenant's removal in every link, so that messages still queued there are not attributed to a new tenant with
    /// the same name. The operator's streams record it too. Returns the cost in work units.
    pub(crate) fn note_removed_tenant(&mut self, name: &str) -> u32 {
        let links = self.receivers.linked().filter(|(slot, session)| {
            if session.kind() != ReceiverKind::Stream {
                return session.kind().has_runner();
            }
            !self.cluster.replays(OldRule::BeforeMoves)
                && self.ledger().tenant_of(QueueName::Session(*slot)).is_none()
        });
        let mut work = 0;
        for link in Vec::from_iter(links.map(|(slot, _)| slot)) {
            let forgotten = self.add_removal_note(link, &REMOVAL_NOTES, name);
            let scanned =
                self.receivers.notes.family(link, &REMOVAL_NOTES).count() + usize::from(forgotten.is_some());
            work += scanned.div_ceil(NOTES_PER_UNIT);
        }
        u32::try_from(work).unwrap_or(u32::MAX)
    }

    /// Keeps a removed tenant's topics closed for as long as a stream or a work queue exists that may have its messages. They would
    /// otherwise become ordinary messages, which any client can read.
    pub(crate) fn keep_collectors_closed_for(&mut self, name: &str) {
        if !self.cluster.has(Capability::SafeDefaults) {
            return;
        }
        let collectors = self.receivers.collectors.iter().map(|(slot, _)| slot);
        for slot in Vec::from_iter(collectors.filter(|slot| self.may_have_collected(*slot, name))) {
            if let Some(forgotten) = self.add_removal_note(slot, &CLOSED_NOTES, name) {
                self.stop_guarding_tenant(&forgotten);
            }
        }
    }

    /// Returns the name whose note has made room for this one.
    fn add_removal_note(
        &mut self,
        link: SessionSlot,
        family: &NoteFamily<Timestamp>,
        name: &str,
    ) -> Option<Box<str>> {
        let notes = &mut self.receivers.notes;
        notes.set(link, family.key(name).note(&self.cluster.date()));
        if notes.family(link, family).count() <= MAX_REMOVED_TENANTS {
            return None;
        }
        let oldest = Box::<str>::from(notes.family(link, family).min_by_key(|(_, date)| *date)?.0);
        notes.set(link, family.key(&oldest).deletion());
        Some(oldest)
    }
}
