//! The commands that define links and assign them to nodes.
//!
//! A *link* is a bridge to another system, its *target*. In the state a link is a session with filters and a queue. Its *runner* is the
//! task on one node that connects to that session like a client. Streams and work queues are stored as links too.
//!
//! Each command carries the last log index that its proposer had applied, so a late or repeated command changes nothing.

mod collectors;
mod history;
pub(crate) mod moves;
mod rename;
pub(crate) mod room;
mod side_queues;
mod tenants;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_packet::{SubscriptionOptions, TopicFilter, Utf8String, Version};

use crate::broker::Broker;
use crate::gate::events::SessionEnd;
use crate::receivers::collectors::{CollectorRules, OPTIONS};
use crate::receivers::jobs::operator::JobChange;
use crate::receivers::link::notes::LinkNote;
use crate::receivers::link::notes::kinds::{
    ADDED_NOTE, CLOSED_NOTES, DEFINED_NOTE, NoteKey, VERSION_NOTE, is_readable,
};
use crate::receivers::link::{Link, MAX_LINKS};
use crate::receivers::queue::rules::QueueRule;
use crate::receivers::session::Session;
use crate::receivers::session::outbound::window::WindowTerms;
use crate::stores::registry::annotation::AnnotationKind;
use crate::values::capability::Capability;
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::effect::{CloseReason, Effect, RouteChange, ServerPacket, send};
use crate::values::faults::FaultKind;
use crate::values::habits::Habits;
use crate::values::old_rule::OldRule;
use crate::values::principal::Principal;
use crate::values::receiver::{
    RuleHolder, SessionSlot, dead_letter_queue_name, link_client_id, side_queue_name,
};
use crate::values::stream_request::StreamRequest;
use crate::values::subscription::Subscription;
use crate::values::tenant::link_tenants::LinkTenants;
use crate::values::timestamp::{LogIndex, NEVER, Timestamp};

/// An operator adds, changes or removes a link (a bridge to another system), a stream or a work queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ChangeLink {
    /// The link's name.
    pub name: Utf8String,
    /// The last log index that the proposer had applied. The command is ignored if a link with this name has changed since.
    pub read_at: LogIndex,
    /// What to do with the link.
    pub change: LinkChange,
}

/// A change to a link. Every change disconnects the task that currently runs the link.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LinkChange {
    /// Adds the link, or replaces its definition and filters. An existing link keeps its queued messages and its delivery progress.
    Define {
        /// The link's configuration as text, for the task that runs it. See [`Link::definition`].
        definition: Arc<str>,
        /// The topic filters that the link subscribes to. Shared filters are ignored. The proposer keeps the list short.
        filters: Vec<TopicFilter>,
        /// The subscription options for all of the filters.
        options: SubscriptionOptions,
        /// The tenants whose topics the link may read and write. Empty before cluster version 9.
        tenants: LinkTenants,
    },
    /// Stops running the link. Its messages are queued meanwhile.
    Pause,
    /// Lets a node run a paused link again.
    Resume,
    /// Deletes the link's session and its dead letters.
    Remove,
    /// Gives up delivering the link's messages up to this position in its send order. When the link next runs, those that its target system
    /// does not have yet become dead letters.
    Skip(u64),
    /// Adds a stream or a work queue, or replaces its rules. Both are stored as links, so `ChangeLink::name` must be the internal name that
    /// [`internal_link_name`](crate::receivers::collectors::CollectorKind::internal_link_name) builds.
    Collect(CollectorRules),
    /// Retries or removes jobs of a work queue, from cluster version 5 on. The queue stores the request number, so that the proposer can
    /// see that the change was applied.
    Jobs(u64, JobChange),
    /// Stores a key and a value in the link's replicated state, where the next task that runs the link can read them. Needs cluster
    /// version 5.
    Note(LinkNote),
    /// Gives a link to another system this name. It keeps its messages, its position, its limits and its dead letters. Needs cluster
    /// version 7.
    Rename(Utf8String),
}

impl LinkChange {
    /// The change's kind in one word.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Define { .. } | Self::Collect(_) => "define",
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::Remove => "remove",
            Self::Skip(_) => "skip",
            Self::Jobs(..) => "jobs",
            Self::Note(_) => "note",
            Self::Rename(_) => "rename",
        }
    }
}

impl ChangeLink {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if let LinkChange::Collect(rules) = &self.change
            && !rules.are_allowed_for(&self.name, &broker.registry.tenants)
        {
            return;
        }
        let slot = match broker.inspect().link(self.name.as_str()) {
            Some(view) => (view.link.changed_at <= self.read_at).then_some(view.slot),
            None => self.add(broker, effects),
        };
        let Some(slot) = slot else { return };
        broker.receivers.collectors.rosters.clear();
        broker.take_from_owner(slot, CloseReason::AdministrativeAction, effects);
        broker.stop_side_queue_runners(&self.name, effects);
        let (index, before) = (broker.cluster.index, broker.receivers.current_epoch(slot));
        let has_tenant_rights = broker.cluster.has(Capability::SafeDefaults);
        broker.receivers.sessions.change(slot, |session| {
            let Some(link) = &mut session.link else { return };
            link.changed_at = index;
            match &self.change {
                LinkChange::Define { definition, tenants, .. } => {
                    link.definition = Arc::clone(definition);
                    if has_tenant_rights {
                        link.tenants.clone_from(tenants);
                    }
                }
                LinkChange::Pause => link.paused = true,
                LinkChange::Resume => link.paused = false,
                LinkChange::Skip(until) => Arc::make_mut(&mut link.marks).skipped = *until,
                LinkChange::Remove
                | LinkChange::Collect(_)
                | LinkChange::Jobs(..)
                | LinkChange::Note(_)
                | LinkChange::Rename(_) => {}
            }
        });
        match self.change {
            LinkChange::Define { filters, options, .. } => {
                broker.note_date(slot, &DEFINED_NOTE);
                set_filters(broker, slot, &filters, options, effects);
                if broker.receivers.sessions.get(slot).is_some_and(|link| !link.outbound.replays().is_empty())
                {
                    broker.queues().skip_reserved_positions(slot);
                }
                broker.begin_epoch(slot, before);
            }
            LinkChange::Collect(rules) => {
                let receiver = broker.receivers.sessions.get(slot).map(Session::receiver);
                let Some(receiver) =
                    receiver.filter(|receiver| receiver.kind == rules.kind().receiver_kind())
                else {
                    return;
                };
                set_filters(broker, slot, rules.filters(), OPTIONS, effects);
                broker.define_collector(slot, receiver.name.as_str(), rules, effects);
            }
            LinkChange::Jobs(request, change) if !broker.cluster.replays(OldRule::BeforeCommonGates) => {
                broker
                    .receivers
                    .collectors
                    .queue_mut(slot)
                    .into_iter()
                    .for_each(|queue| queue.progress.last_request = request);
                change.apply(slot, &mut broker.work_queues(), effects)
            }
            LinkChange::Note(note) => broker.store_note(slot, note),
            LinkChange::Pause | LinkChange::Resume | LinkChange::Skip(_) | LinkChange::Jobs(..) => {}
            LinkChange::Rename(new) => _ = broker.rename_link(&self.name, &new, effects),
            LinkChange::Remove => broker.remove_link_with_annotations(&self.name, effects),
        }
    }

    /// Creates the session of a new link. Returns `None` if the command defines no link, is stale or exceeds a limit, or if the link's
    /// client id is in use.
    fn add(&self, broker: &mut Broker, effects: &mut Effects) -> Option<SessionSlot> {
        let (definition, has_capacity) = match &self.change {
            LinkChange::Define { definition, .. } => {
                (Arc::clone(definition), broker.receivers.link_count() < MAX_LINKS)
            }
            LinkChange::Collect(_) => (
                "{}".into(),
                !broker.cluster.replays(OldRule::BeforeCollectors)
                    && broker.receivers.collectors.len() < broker.max_collectors(),
            ),
            LinkChange::Pause
            | LinkChange::Resume
            | LinkChange::Remove
            | LinkChange::Skip(_)
            | LinkChange::Note(_)
            | LinkChange::Rename(_)
            | LinkChange::Jobs(..) => return None,
        };
        let client_id = link_client_id(self.name.as_str())?;
        if broker.cluster.replays(OldRule::BeforeLinks)
            || !has_capacity
            || broker.receivers.sessions.find(client_id.as_bytes()).is_some()
            || broker.receivers.ends.supersedes(client_id.as_bytes(), self.read_at)
        {
            return None;
        }
        let slot = broker.add_link(&self.name, definition, effects)?;
        broker.note_date(slot, &ADDED_NOTE);
        if !broker.cluster.replays(OldRule::BeforeLinkHistory) {
            broker.receivers.notes.set(slot, VERSION_NOTE.note(&broker.cluster.cluster_version));
        }
        Some(slot)
    }
}

impl Broker {
    /// Creates the session of a link. The caller must ensure that no session has the link's client id.
    pub(crate) fn add_link(
        &mut self,
        name: &Utf8String,
        definition: Arc<str>,
        effects: &mut Effects,
    ) -> Option<SessionSlot> {
        let (client_id, index) = (link_client_id(name.as_str())?, self.cluster.index);
        self.receivers.ends.remove(client_id.as_bytes());
        let mut session =
            Session::new(self.cluster.seed, client_id, Principal(Utf8String::default()), Version::V5, 0);
        session.set_tenant(self.registry.tenants.of_name(name).map(|tenant| tenant.id));
        session.session_expiry = NEVER;
        session.last_connect = index;
        session.set_link(Box::new(Link {
            definition,
            paused: false,
            added_at: index,
            changed_at: index,
            marks: Arc::default(),
            tenants: LinkTenants::default(),
        }));
        let slot = self.receivers.sessions.insert(session);
        self.receivers.add_link_name(name.detach(), slot);
        effects.push(Effect::Route(RouteChange::Link { session: slot, exists: true }));
        Some(slot)
    }

    fn note_date(&mut self, link: SessionSlot, key: &NoteKey<Timestamp>) {
        if !self.cluster.replays(OldRule::BeforeLinkNotes) {
            self.receivers.notes.set(link, key.note(&self.cluster.date()));
        }
    }

    /// Stores a note that has come through the log. Only a bug can propose one that the core cannot read.
    pub(crate) fn store_note(&mut self, link: SessionSlot, note: LinkNote) {
        if is_readable(&note) {
            self.receivers.notes.set(link, note);
        } else {
            self.counts.faults.count(FaultKind::Session);
        }
    }

    /// Removes a link, its side queues, its dead letters, and the metadata about it in the registry, such as which of its fields are secret.
    pub(crate) fn remove_link_with_annotations(&mut self, name: &str, effects: &mut Effects) {
        for kind in [AnnotationKind::MadeLink, AnnotationKind::SecretFields] {
            self.registry.delete_annotation(kind.of(name));
        }
        if let Some(id) = link_client_id(name) {
            self.registry.delete_annotation(AnnotationKind::MadeSessionRule.of(id.as_str()));
        }
        for tenant in self.tenants_with_side_queue(name) {
            self.remove_link(&side_queue_name(name, &tenant), effects);
        }
        self.remove_link(name, effects);
        self.remove_link(&dead_letter_queue_name(name), effects);
    }

    fn remove_link(&mut self, name: &str, effects: &mut Effects) {
        let (Some(slot), index) = (self.receivers.remove_link_name(name), self.cluster.index) else {
            return;
        };
        self.take_from_owner(slot, CloseReason::AdministrativeAction, effects);
        // Record the index of the removal, so that a `Define` proposed before it cannot create the link again. `last_connect` is used
        // because it is remembered after the session ends.
        self.receivers.sessions.change(slot, |session| session.last_connect = index);
        let holder = link_client_id(name).map(RuleHolder::Session);
        if let Some(holder) = holder.filter(|holder| self.receivers.queue_rules.get(holder).is_some()) {
            self.receivers.set_queue_rules(&self.cluster, [(holder, QueueRule::default())]);
        }
        self.remove_collector(slot, effects);
        let closed = Vec::from_iter(
            self.receivers.notes.family(slot, &CLOSED_NOTES).map(|(name, _)| Box::<str>::from(name)),
        );
        self.receivers.notes.remove_link(slot);
        for name in closed {
            self.stop_guarding_tenant(&name);
        }
        effects.push(Effect::Route(RouteChange::Link { session: slot, exists: false }));
        self.end_session(slot, SessionEnd::Operator, effects);
        self.queues().release_session(slot, effects);
    }

    /// Returns the session with this stored name, for a link's dead letters or a side queue. It is created on first use.
    pub(crate) fn internal_queue(&mut self, name: &str, effects: &mut Effects) -> Option<SessionSlot> {
        let name = Utf8String::try_from(name).ok()?;
        if let Some(slot) = self.receivers.links.get(&name) {
            return Some(*slot);
        }
        // End any client session that has the same client id. Otherwise the link would stall.
        if let Some(slot) = self.receivers.sessions.find(link_client_id(name.as_str())?.as_bytes()) {
            self.take_from_owner(slot, CloseReason::AdministrativeAction, effects);
            self.end_session(slot, SessionEnd::Operator, effects);
            self.queues().release_session(slot, effects);
        }
        self.add_link(&name, "{}".into(), effects)
    }
}

/// Replaces the subscriptions of a link's session by `filters`.
fn set_filters(
    broker: &mut Broker,
    slot: SessionSlot,
    filters: &[TopicFilter],
    options: SubscriptionOptions,
    effects: &mut Effects,
) {
    // The link keeps a `$stream/…` filter even if that stream no longer exists. The filter then delivers nothing.
    let of_stream = |filter: &TopicFilter| {
        StreamRequest::parse(filter.as_str())
            .filter(|_| !broker.cluster.replays(OldRule::BeforeCollectors))?
            .stored_filter()
    };
    let wanted =
        Vec::from_iter(filters.iter().map(|filter| of_stream(filter).unwrap_or_else(|| filter.detach())));
    let before = broker.receivers.sessions.get(slot).into_iter().flat_map(|session| session.filters.iter());
    let gone: Vec<_> = before.map(|(filter, _)| filter.clone()).filter(|old| !wanted.contains(old)).collect();
    for filter in gone {
        broker.remove_subscription(slot, filter.as_bytes(), effects);
    }
    let subscription = Subscription { options, identifier: None };
    for (filter, in_session) in filters.iter().zip(wanted).filter(|(filter, _)| !filter.is_shared()) {
        match broker.receivers.resolve_collector_filter(&broker.cluster, filter, options.qos) {
            Some(Ok(collecting)) => broker.add_collecting(slot, collecting, subscription, effects),
            Some(Err(_)) | None => broker.add_subscription(slot, in_session, subscription, effects),
        }
    }
}

/// A node starts to run a link. This is the equivalent of CONNECT for the runner (the task that runs the link). The previous runner is
/// disconnected, and its later commands are ignored.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TakeLink {
    /// The link's name.
    pub name: Utf8String,
    /// The connection id of the task that will run the link. It gets a CONNACK, or is closed.
    pub runner: ConnectionId,
    /// The last log index that the proposer had applied. The command is rejected if the link was taken or changed since.
    pub read_at: LogIndex,
    /// The maximum number of unacknowledged messages to send to the task that runs the link. 0 claims the link without receiving any, as
    /// while the target system is unreachable. Messages then stay in the queue, within its limits.
    pub window: u16,
}

impl TakeLink {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        let Self { name, runner: connection, read_at, window } = self;
        if broker.receivers.sessions.indexes().owned_by(connection).is_some()
            || !broker.cluster.proposal_cursors.alive(connection.origin())
        {
            return;
        }
        let view = broker.inspect().link(name.as_str());
        let Some(view) =
            view.filter(|view| !view.link.paused && view.taken_at.max(view.link.changed_at) <= read_at)
        else {
            return effects.push(Effect::Close { connection, reason: CloseReason::Superseded });
        };
        let (slot, index, now) = (view.slot, broker.cluster.index, broker.cluster.time);
        let skips_silent = broker.cluster.settings.recognise_repetitions_without_dup;
        broker.take_from_owner(slot, CloseReason::SessionTakenOver, effects);
        effects.push(Effect::Route(RouteChange::Attached {
            session: slot,
            connection,
            holds_qos0: false,
            maximum_packet_size: None,
        }));
        broker.receivers.sessions.change(slot, |session| {
            session.connection = Some(connection);
            session.left_at = None;
            session.last_connect = index;
            // The detection of duplicate QoS 2 messages must know when a bridge reconnects to its remote broker. Each such connection sends
            // one `TakeLink` with a window above 0. A window of 0 only claims the link, and is no reconnect.
            if let Some(deduplication) = session.inbound.deduplication_mut().filter(|_| window > 0) {
                deduplication.connect(skips_silent);
            }
            let packet = ServerPacket::ConnAck {
                session: slot,
                session_present: true,
                session_expiry: NEVER,
                unreleased: session.inbound.held_packet_ids().collect(),
                releases: session.outbound.pending_pubrel_count(),
                follows_reader: false,
                habits: Habits::default(),
                era: None,
            };
            effects.push(send(connection, packet));
            session.outbound.reset_window_and_resend_unacked(
                WindowTerms::fixed(window),
                connection,
                now,
                effects,
            );
        });
        broker.pump(slot, effects);
    }
}
