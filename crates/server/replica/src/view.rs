//! What this node publishes of its state, for readers that must not wait for the entry that is being applied.

mod departures;
pub(crate) mod known_routes;

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU32, AtomicU64, Ordering};

use parking_lot::RwLock;
use quartet_broker::{
    AccessState, Broker, ConnectionCommand, LogIndex, Message, NodeId, Origin, QueueRules, Routes, Settings,
    WhenWillDenied,
};
use quartet_packet::{Topic, Utf8String};
use quartet_replica_core::{CLUSTER_COMMANDS, Serving, WIDE};
use tokio::sync::{Notify, broadcast, watch};

use self::departures::Departures;
use self::known_routes::KnownRoutes;
use crate::long_work::SubscriptionCounts;
use crate::state::Applier;
use crate::state::roster::Roster;

/// Copies of parts of the state, readable without the state's lock. Only Raft's state machine and the `Member` write them.
pub(crate) struct View {
    /// Subscriptions and session owners.
    pub(crate) routes: Arc<RwLock<Routes>>,
    pub(crate) departures: RwLock<Departures>,
    /// The ACL in force on this node. Checks outside the log use it.
    pub(crate) access: watch::Sender<AccessState>,
    /// The limits of single users and sessions, which have their rates.
    pub(crate) queue_rules: RwLock<QueueRules>,
    /// The cluster's members, and the latest boot (incarnation) of each.
    pub(crate) roster: Arc<RwLock<Roster>>,
    /// Announces the clients whose sessions operators have ended. It buffers as many as one entry can end.
    pub(crate) ended: broadcast::Sender<Utf8String>,
    /// The last entry that may have begun or ended a session. A late CONNECT is compared only with such entries (invariant 8).
    pub(crate) owner_changed: watch::Sender<LogIndex>,
    pub(crate) has_links: watch::Sender<bool>,
    /// This node's id and current boot (incarnation). Set when the boot's NodeUp command is applied here.
    pub(crate) origin: watch::Sender<Option<Origin>>,
    pub(crate) serving: watch::Sender<Serving>,
    pub(crate) numbers: StateNumbers,
    /// The last entry that routed a QoS 0 message of this node's clients, or that emptied a session's queue. QoS 0 messages sent to peers
    /// outside the log from then on must be delivered after it there too.
    pub(crate) qos0_after: Arc<AtomicU64>,
    pub(crate) known_routes: KnownRoutes,
    applied: AtomicU64,
    performed: AtomicU64,
    /// Notified when `applied` and `performed` have advanced.
    advanced: Notify,
}

/// The cluster version, the number of subscriptions, and the settings that connections ask for.
#[derive(Default)]
pub(crate) struct StateNumbers {
    pub(crate) cluster_version: AtomicU16,
    subscriptions: AtomicU64,
    reach: AtomicU64,
    pub(crate) maximum_inflight: AtomicU16,
    pub(crate) drops_denied_wills: AtomicBool,
    pub(crate) events: AtomicBool,
    pub(crate) uses_keys: AtomicBool,
    /// The current era (the first part of every message id); 0 if there is none.
    pub(crate) era: AtomicU64,
    pub(crate) is_short_of_disk: AtomicBool,
    pub(crate) has_open_deliveries: AtomicBool,
    pub(crate) erasures: AtomicU32,
    /// The entry that has last changed `View::queue_rules`.
    pub(crate) rules_changed_at: AtomicU64,
}

impl View {
    pub(crate) fn new() -> Self {
        let (access, roster, has_links, origin, numbers, qos0_after, applied, performed, advanced) =
            Default::default();
        let routes = Arc::new(RwLock::new(Broker::new(0, Settings::default()).routes()));
        let (ended, serving) =
            (broadcast::Sender::new(CLUSTER_COMMANDS), watch::Sender::new(Serving::Forming));
        Self {
            routes,
            departures: RwLock::default(),
            queue_rules: RwLock::default(),
            access,
            roster,
            ended,
            owner_changed: watch::Sender::default(),
            has_links,
            origin,
            serving,
            numbers,
            qos0_after,
            known_routes: KnownRoutes::default(),
            applied,
            performed,
            advanced,
        }
    }

    /// Rebuilds the view after the whole state was replaced, as by a snapshot. This takes long if there are many subscriptions.
    pub(crate) fn replace(&self, applier: &Applier) {
        let routes = applier.broker.routes();
        let index = LogIndex(applier.last_applied.map_or(0, |last| last.index));
        *self.departures.write() = Departures::after(index);
        self.owner_changed.send_replace(index);
        *self.routes.write() = routes;
        self.access.send_replace(applier.broker.access().clone());
        self.follow(applier);
    }

    /// Refreshes the values that an entry can change without emitting an effect: settings, counts and the membership.
    pub(crate) fn follow(&self, applier: &Applier) {
        let (broker, numbers) = (&applier.broker, &self.numbers);
        numbers.cluster_version.store(broker.cluster_version(), Ordering::Relaxed);
        numbers.subscriptions.store(broker.subscription_count(), Ordering::Relaxed);
        numbers.reach.store(broker.max_receivers(), Ordering::Relaxed);
        numbers.maximum_inflight.store(broker.settings().maximum_inflight, Ordering::Relaxed);
        numbers
            .drops_denied_wills
            .store(broker.settings().when_will_denied == WhenWillDenied::Drop, Ordering::Relaxed);
        numbers.era.store(broker.era().map_or(0, |era| era.0.get()), Ordering::Relaxed);
        numbers.uses_keys.store(broker.settings().idempotency_keys, Ordering::Relaxed);
        numbers.events.store(broker.settings().events, Ordering::Relaxed);
        numbers.is_short_of_disk.store(broker.is_short_of_disk(), Ordering::Relaxed);
        numbers.has_open_deliveries.store(broker.has_open_deliveries(), Ordering::Relaxed);
        numbers.erasures.store(broker.registry().head().erasures, Ordering::Relaxed);
        let rules = broker.receivers().queue_rules();
        if numbers.rules_changed_at.load(Ordering::Relaxed) != rules.changed_at.0 {
            *self.queue_rules.write() = rules.clone();
            numbers.rules_changed_at.store(rules.changed_at.0, Ordering::Release);
        }
        let has_links = broker.receivers().link_count() > 0;
        self.has_links.send_if_modified(|known| std::mem::replace(known, has_links) != has_links);
        if !self.roster.read().is_of(applier) {
            *self.roster.write() = Roster::of(applier);
        }
    }

    /// A node's name for log messages; see [`Roster::name_of`]. Callers may hold the member's lock, so this does not queue behind a waiting
    /// writer.
    pub(crate) fn name_of(&self, node: NodeId) -> String {
        self.roster.read_recursive().name_of(node)
    }

    /// Publishes whether this node serves clients. Once the value is `Stopping`, it never changes again.
    pub(crate) fn set_serving(&self, serving: Serving) {
        self.serving
            .send_if_modified(|now| *now != Serving::Stopping && std::mem::replace(now, serving) != serving);
    }

    pub(crate) fn subscriptions(&self) -> SubscriptionCounts {
        let StateNumbers { subscriptions, reach, .. } = &self.numbers;
        SubscriptionCounts {
            all: subscriptions.load(Ordering::Relaxed),
            reach: reach.load(Ordering::Relaxed),
        }
    }

    /// Counts, for fair queueing, the receivers of a command's messages or of the will that it may publish. Returns 0 while no message can
    /// have `WIDE` receivers.
    pub(crate) fn receivers(&self, command: &ConnectionCommand, will: Option<&Topic>) -> u64 {
        let reach = self.numbers.reach.load(Ordering::Relaxed);
        let count =
            |topic: &Topic, qos| if reach < WIDE { 0 } else { self.routes.read().receivers(topic, qos) };
        let of = |message: &Message| count(&message.topic, Some(message.qos));
        let of_will = || will.map_or(0, |topic| count(topic, None));
        match command {
            ConnectionCommand::Publish(publish) => of(&publish.message),
            ConnectionCommand::PublishSuperseded(publish) => of(&publish.message),
            ConnectionCommand::Relay(relay) => {
                relay.steps.iter().flat_map(|step| &step.messages).map(of).sum()
            }
            ConnectionCommand::Disconnect(disconnect) if disconnect.will_due => of_will(),
            ConnectionCommand::Connect(_) => of_will(),
            ConnectionCommand::Acknowledge(_)
            | ConnectionCommand::AwaitRoom(_)
            | ConnectionCommand::Disconnect(_)
            | ConnectionCommand::Subscribe(_)
            | ConnectionCommand::Unsubscribe(_)
            | ConnectionCommand::SetGrants(_) => 0,
        }
    }

    pub(crate) fn applied(&self) -> LogIndex {
        LogIndex(self.applied.load(Ordering::Acquire))
    }

    pub(crate) fn set_applied(&self, index: u64) {
        self.applied.store(index, Ordering::Release);
    }

    /// The last entry whose effects were delivered to this node's connections.
    pub(crate) fn performed(&self) -> LogIndex {
        LogIndex(self.performed.load(Ordering::Acquire))
    }

    pub(crate) fn set_performed(&self, index: u64) {
        self.set_applied(index);
        self.performed.store(index, Ordering::Release);
        self.advanced.notify_waiters();
    }

    /// Waits until the effects of an entry are delivered here.
    pub(crate) async fn wait_until_performed(&self, index: LogIndex) {
        self.wait_for(|| (self.performed() >= index).then_some(())).await;
    }

    /// Calls `look` now and after each entry, until it returns a value.
    pub(crate) async fn wait_for<T>(&self, look: impl Fn() -> Option<T>) -> T {
        loop {
            let mut advanced = pin!(self.advanced.notified());
            advanced.as_mut().enable();
            if let Some(found) = look() {
                return found;
            }
            advanced.await;
        }
    }
}
