//! A forecast reads only what its change touches: it finds the same losses with the same reads, however many others there are.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use quartet_acl::AccessList;
use quartet_broker::*;
use quartet_packet::{PacketId, PublishProperties, QoS, SubscriptionOptions, Utf8String, Version};

use crate::reference::commands::{link, queue};
use crate::tenancy::{put_tenant, request, translated};

const ORIGIN: Origin = Origin { node: NodeId(1), boot: Boot(1) };
const ACL: &str = "allow everyone all #\nallow no-tenant all #\nallow everyone all $queue/#\ndeny group guests all #\ndeny group guests all $queue/#\n";
const KEPT: u32 = 100_000;

/// More than one look at the state covers.
const MANY: usize = 1100;

type Peer = (ConnectionId, SessionSlot);

struct Node {
    broker: Broker,
    store: BTreeMap<MessageHandle, Arc<Message>>,
    /// The looks at the state, each at 512 sessions or rows at most, and the messages read from disk.
    reads: Cell<[u64; 2]>,
}

impl ForecastSource for Node {
    fn read<R>(&self, look: impl FnOnce(&Broker) -> R) -> R {
        self.reads.update(|[looks, messages]| [looks + 1, messages]);
        look(&self.broker)
    }

    fn items(&self, _: RefillRequest) -> Vec<Delivery> {
        unreachable!("no queue is long enough for the disk")
    }

    fn message(&self, handle: MessageHandle) -> Option<Arc<Message>> {
        self.reads.update(|[looks, messages]| [looks, messages + 1]);
        self.store.get(&handle).cloned()
    }

    fn has_time(&self) -> bool {
        true
    }

    fn link_filter(&self, _: &str, _: &str) -> Option<impl Fn(Unread<'_>) -> Option<Cause>> {
        None::<fn(Unread<'_>) -> Option<Cause>>
    }

    fn retry_filter(&self, _: &str) -> Option<impl Fn(Unread<'_>) -> Option<Cause>> {
        None::<fn(Unread<'_>) -> Option<Cause>>
    }
}

fn text(text: &str) -> Utf8String {
    text.try_into().expect("a text")
}

impl Node {
    /// Each of the `others` has a user name, a session, a shared subscription, two queued messages and a delayed one.
    fn with(others: usize) -> Self {
        // Only queues that drop can lose messages to a lower limit.
        let settings = Settings { when_queue_full: WhenQueueFull::Drop, ..Settings::of_new_clusters() };
        let broker = Broker::of_new_cluster(1, settings);
        let mut node = Self { broker, store: BTreeMap::new(), reads: Cell::default() };
        node.apply(ClusterCommand::NodeUp(NodeUp { origin: ORIGIN }).into());
        node.change(RegistryChange::Switch(Box::new(Switch {
            read_at: node.broker.index(),
            acl: Some(ACL.into()),
            ..Switch::default()
        })));
        node.change(put_tenant("acme", false, &[]));
        node.change(RegistryChange::EditUsers(Vec::from(
            ["ann", "bob"].map(|name| UserEdit { name: name.into(), ..UserEdit::default() }),
        )));
        for (name, change) in
            [("out".to_owned(), link("{}")), (CollectorKind::Queue.internal_link_name("j"), queue("j", 1, 0))]
        {
            let read_at = node.broker.index();
            node.apply(ClusterCommand::ChangeLink(ChangeLink { name: text(&name), read_at, change }).into());
        }
        node.leave("ann", "ann-1", &["ann", "$share/own/own", "$share/both/both", "$queue/j"]);
        node.leave("bob", "bob-1", &["$share/both/both", "$queue/j"]);
        node.leave("", "acme/1", &["t"]);
        node.leave("", "acme/2", &["$share/g/t"]);
        let ann = node.connect("ann", "ann-2", 0);
        for topic in [
            "ann",
            "ann",
            "own",
            "both",
            "j/1",
            "b/1",
            "b/2",
            "acme/t",
            "$delayed/60/x",
            "$delayed/60/acme/x",
        ] {
            node.publish(ann, "ann", "ann-2", topic);
        }
        for other in (0..others).map(|number| format!("other-{number}")) {
            node.leave(&other, &other, &[&other, &format!("$share/g/{other}")]);
            let peer = node.connect(&other, "publisher", 0);
            node.publish(peer, &other, "publisher", &other);
            node.publish(peer, &other, "publisher", "$delayed/60/x");
            node.disconnect(peer);
        }
        node
    }

    fn apply(&mut self, command: Command) -> Option<SessionSlot> {
        let mut effects = Effects::all();
        self.broker.begin_entry(LogIndex(self.broker.index().0 + 1), Timestamp(1));
        self.broker.apply(command, &mut effects);
        self.broker.end_entry(&mut effects);
        let mut slot = None;
        for effect in effects.iter() {
            match effect {
                Effect::Store { handle, message } => {
                    _ = self.store.insert(*handle, Arc::new(message.clone()))
                }
                Effect::Copy { from, to } => _ = self.store.insert(*to, Arc::clone(&self.store[from])),
                Effect::Send { packet: ServerPacket::ConnAck { session, .. }, .. } => slot = Some(*session),
                _ => {}
            }
        }
        slot
    }

    fn change(&mut self, change: RegistryChange) {
        self.apply(request(&self.broker, change));
    }

    /// A client id that begins with `acme/` is that tenant's.
    fn connect(&mut self, user: &str, client_id: &str, session_expiry: u32) -> Peer {
        let connection = ConnectionId { node: ORIGIN.node, boot: ORIGIN.boot, serial: self.broker.index().0 };
        let tenant = self.broker.registry().tenants().of_client(client_id).map(|tenant| tenant.id);
        let connect = Connect {
            connection,
            read_at: self.broker.index(),
            client_id: text(client_id),
            principal: Principal(text(user)),
            version: Version::V5,
            clean_start: false,
            session_expiry,
            receive_maximum: 1,
            will: None,
            address: None,
            maximum_packet_size: None,
            login: Login { tenant, ..Login::default() },
            grants: AccessList::default(),
            certificate: None,
        };
        (connection, self.apply(ConnectionCommand::Connect(connect).into()).expect("a CONNACK"))
    }

    fn disconnect(&mut self, (connection, session): Peer) {
        self.apply(ConnectionCommand::Disconnect(Disconnect::lost(connection, session)).into());
    }

    fn leave(&mut self, user: &str, client_id: &str, filters: &[&str]) {
        let (connection, session) = self.connect(user, client_id, KEPT);
        let admit = |filter: &&str| {
            FilterRequest::Admit(
                (*filter).try_into().expect("a filter"),
                SubscriptionOptions::new(QoS::AtLeastOnce),
            )
        };
        let filters = filters.iter().map(admit).collect();
        let subscribe = Subscribe {
            connection,
            session,
            packet_id: PacketId::MIN,
            subscription_identifier: None,
            filters,
        };
        let tenant = self.broker.registry().tenants().of_client(client_id).cloned();
        self.apply(translated(ConnectionCommand::Subscribe(subscribe).into(), tenant.as_deref()));
        self.disconnect((connection, session));
    }

    fn publish(&mut self, (connection, session): Peer, user: &str, client_id: &str, topic: &str) {
        let by = PublishedBy {
            client_id: text(client_id),
            user: text(user),
            is_republished: false,
            saved_at: None,
            key: None,
        };
        let message = Message {
            topic: topic.try_into().expect("a topic"),
            qos: QoS::AtLeastOnce,
            retain: false,
            message_expiry: None,
            properties: PublishProperties::default(),
            payload: "0".into(),
            published_by: Some(Arc::new(by)),
            id: None,
        };
        let publish = Publish {
            connection,
            session,
            packet_id: Some(PacketId::MIN),
            message,
            verdict: PublishVerdict::Admit,
            dup: false,
            key: None,
            marks: Default::default(),
        };
        self.apply(ConnectionCommand::Publish(publish).into());
    }

    /// The lost messages by cause, and the reads that it took to find them.
    fn forecast(&self, intent: &Intent) -> (Vec<(Cause, u64)>, [u64; 2]) {
        let mut losses = BTreeMap::new();
        intent.forecast(self, |loss| *losses.entry(loss.cause).or_default() += loss.messages);
        (losses.into_iter().collect(), self.reads.take())
    }
}

/// A change, and the messages that it costs by cause.
type Case = (&'static str, Intent, Vec<(Cause, u64)>);

fn cases(broker: &Broker) -> Vec<Case> {
    let of = |change| Intent::of_registry(broker, &change);
    let guest = |name: &str| UserEdit {
        name: name.into(),
        groups: Some(["guests"].into_iter().collect()),
        ..UserEdit::default()
    };
    let ban = Ban {
        target: BanTarget::User("ann".into()),
        reason: "".into(),
        by: "".into(),
        since: Timestamp(0),
        until: None,
    };
    let one =
        QueueRule { messages: Some(1), when_full: Some(WhenQueueFull::DropOldest), ..QueueRule::default() };
    let limit = |holder| Intent { queue_rules: vec![(holder, one)], ..Intent::default() };
    let end = |ids: &[&str]| Intent {
        ended_sessions: ids.iter().map(|id| (*id).to_owned()).collect(),
        ..Intent::default()
    };
    let acl = AccessList::restore(&format!("{ACL}deny user ann receive ann")).ok();
    let settings = Some(Settings { events: true, ..broker.settings().clone() });
    let ann = [(Cause::Denied, 2), (Cause::PublisherDenied, 2)];
    vec![
        // What `ann` shares with `bob` is withheld only if both lose their right.
        (
            "one user",
            of(RegistryChange::EditUsers(vec![guest("ann")])),
            [&ann[..], &[(Cause::Withheld, 1)]].concat(),
        ),
        (
            "two users",
            of(RegistryChange::EditUsers(vec![guest("ann"), guest("bob")])),
            [&ann[..], &[(Cause::Withheld, 3)]].concat(),
        ),
        ("removed user", of(RegistryChange::RemoveUser("ann".into())), vec![(Cause::PublisherDenied, 2)]),
        ("banned user", of(RegistryChange::Ban(Box::new(ban))), vec![(Cause::PublisherDenied, 2)]),
        ("rule of a user in the ACL", Intent { acl, ..Intent::default() }, vec![(Cause::Denied, 2)]),
        ("one session", end(&["ann-1"]), vec![(Cause::Deleted, 3)]),
        ("two sessions", end(&["ann-1", "bob-1"]), vec![(Cause::Deleted, 4)]),
        ("kick", Intent { kicked: Some("ann-2".to_owned()), ..Intent::default() }, Vec::new()),
        ("disabled tenant", of(put_tenant("acme", true, &[])), Vec::new()),
        ("quota", of(put_tenant("acme", false, &[(Quota::StoredBytes, 1)])), vec![(Cause::OverBudget, 2)]),
        ("limit of a session", limit(RuleHolder::Session(text("ann-1"))), vec![(Cause::OverLimit, 1)]),
        ("limit of a user", limit(RuleHolder::User(text("ann"))), vec![(Cause::OverLimit, 2)]),
        (
            "limit of a link",
            limit(RuleHolder::Session(link_client_id("out").expect("an id"))),
            vec![(Cause::OverLimit, 1)],
        ),
        ("removed link", Intent::of_link("out", LinkChange::Remove), vec![(Cause::Removed, 2)]),
        ("setting that bounds no queue", Intent { settings, ..Intent::default() }, Vec::new()),
    ]
}

#[test]
fn forecast_of_a_small_change_reads_the_same_beside_many_others() {
    let [alone, crowded] = [0, MANY].map(Node::with);
    let mut faults = Vec::new();
    for (name, intent, expected) in cases(&alone.broker) {
        let [few, many] = [&alone, &crowded].map(|node| node.forecast(&intent));
        if few.0 != expected || few != many {
            faults.push(format!("{name}: {few:?} alone, {many:?} beside others"));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn change_that_touches_everybody_or_a_whole_fleet_finds_all_its_losses() {
    let mut node = Node::with(MANY);
    let many = MANY as u64;
    let settings = Settings {
        backlog_budget: 1,
        when_queue_full: WhenQueueFull::DropOldest,
        ..node.broker.settings().clone()
    };
    let (losses, _) = node.forecast(&Intent { settings: Some(settings), ..Intent::default() });
    assert!(matches!(losses[..], [(Cause::OverBudget, messages)] if messages >= 2 * many), "{losses:?}");

    let target = BanTarget::ClientId("publisher".into());
    let ban = Ban { target, reason: "".into(), by: "".into(), since: Timestamp(0), until: None };
    let (losses, _) = node.forecast(&Intent::of_registry(&node.broker, &RegistryChange::Ban(Box::new(ban))));
    assert_eq!(losses, [(Cause::PublisherDenied, many)]);

    let peer = node.connect("fleet", "timers", 0);
    for number in 0..MANY {
        node.leave("fleet", &format!("acme/fleet-{number}"), &["fleet"]);
        node.publish(peer, "fleet", "timers", "$delayed/60/x");
    }
    node.publish(peer, "fleet", "timers", "acme/fleet");
    let acl = AccessList::restore(&format!("{ACL}deny user fleet all #")).ok();
    let (losses, _) = node.forecast(&Intent { acl, ..Intent::default() });
    assert_eq!(losses, [(Cause::Denied, many), (Cause::PublisherDenied, many)]);
    let quota = put_tenant("acme", false, &[(Quota::StoredBytes, 1)]);
    let (losses, _) = node.forecast(&Intent::of_registry(&node.broker, &quota));
    assert_eq!(losses, [(Cause::OverBudget, many + 2)]);
}
