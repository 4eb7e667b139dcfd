//! The harness of the property tests. It applies commands to two replicas, and simulates a node's message store, routing table and clients.

mod operators;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;
use quartet_acl::{Action, Subject};
use quartet_broker::{
    Ack, AckKind, Acknowledge, AdvanceTime, BacklogId, Boot, Broker, Changes, ClusterCommand, Command,
    Configure, Connect, ConnectionCommand, ConnectionId, Delivery, Disconnect, Effect, Effects, EndSession,
    FilterRequest, LoadAccess, LogIndex, Message, MessageCopy, MessageHandle, NEWEST_CLUSTER_VERSION,
    NodeCounts, NodeDown, NodeGauges, NodeId, NodeUp, Origin, Principal, Publish, PublishSystem,
    PublishVerdict, Refill, RefillPart, RefillRequest, RemoveRetained, ReportDisk, ReportNode, Routes, Rows,
    ServerPacket, SessionChange, SessionSlot, Settings, Subscribe, Tenant, Timestamp, Unsubscribe, Upgrade,
    VoteDigest, WhenQueueFull, Will, invariants,
};
use quartet_packet::{
    PacketId, PublishProperties, QoS, ReasonCode, RetainHandling, SubscriptionOptions, Topic, TopicFilter,
    Utf8String, Version,
};

use crate::random::registry::{USERS, login};
use crate::random::steps::Step;
use crate::random::tenants;
use crate::tenancy::translated;

type Outcome = Result<(), TestCaseError>;

const TOPICS: [&str; 4] = ["a", "a/b", "b", "$a/b"];
const FILTERS: [&str; 10] = [
    "a",
    "a/b",
    "a/#",
    "+/b",
    "#",
    "$share/g/a",
    "$share/h/a",
    "$share/g/#",
    "$SYS/#",
    "$share/g/$SYS/broker/uptime",
];
const CLIENTS: [&str; 4] = ["c1", "c2", "c3", "c4"];
const LISTS: [&str; 5] = [
    "",
    "default allow\ndeny client c1 receive a/#\ndeny user other all #",
    "allow everyone all #\nallow everyone receive $SYS/#\ndeny client c2 all b\ndeny group h receive a/#",
    "allow everyone publish #\nallow group g receive #\nallow client c3 receive #\nallow client c4 receive a/#",
    "default deny",
];

pub(crate) struct World {
    first: Broker,
    second: Broker,
    index: u64,
    time: u64,
    serial: u64,
    /// Every connection that has received a CONNACK, with its session slot.
    known: Vec<(ConnectionId, SessionSlot)>,
    /// The acknowledgements that each connection has yet to send, in order.
    unanswered: BTreeMap<ConnectionId, Vec<Ack>>,
    closed: BTreeSet<ConnectionId>,
    store: BTreeMap<MessageHandle, Topic>,
    /// The simulated disk: every queue item that was ever written to it, by queue and position.
    spilled: BTreeMap<(BacklogId, u64), Delivery>,
    /// Every command so far that loaded queued messages from disk, so that the test can repeat one as a late duplicate.
    refills: Vec<Refill>,
    /// The user name and client id of each connection.
    clients: BTreeMap<ConnectionId, (&'static str, &'static str)>,
    tenants: BTreeMap<ConnectionId, Arc<Tenant>>,
    /// The messages that the check of publishing order skips. A will is numbered at CONNECT, long before it is published. A group's message
    /// that outlives its group looks like one of the session's own.
    unordered: BTreeSet<MessageHandle>,
    routes: Routes,
    /// The checkpoint rows of the first replica, updated incrementally.
    rows: Rows,
    /// The checkpoint in progress, and the state at its beginning.
    checkpoint: Option<(Changes, Broker)>,
}

impl World {
    pub(crate) fn new(work_per_entry: u32) -> Self {
        let settings = Settings {
            maximum_inflight: 3,
            maximum_queued_messages: 5,
            maximum_queued_bytes: 40,
            queue_qos0_messages: false,
            maximum_session_expiry: 4_000_000_000,
            session_expiry_before_v5: 3_000_000_000,
            maximum_sessions: 3,
            maximum_user_sessions: 2,
            maximum_user_connections: 1,
            maximum_user_queued_messages: 7,
            maximum_user_queued_bytes: 60,
            maximum_subscriptions: 4,
            maximum_subscription_bytes: 1_000,
            maximum_shared_subscriptions: 2,
            maximum_retained_messages: 3,
            maximum_retained_bytes: 32,
            maximum_user_retained_messages: 2,
            maximum_user_retained_bytes: 24,
            work_per_entry,
            remembered_ends: 2,
            return_shared_messages_after: 2,
            queued_in_memory: work_per_entry * 4,
            ..Settings::of_new_clusters()
        };
        let mut first = Broker::new(42, settings);
        let newest = Upgrade { cluster_version: NEWEST_CLUSTER_VERSION };
        first.apply(ClusterCommand::Upgrade(newest), &mut Effects::all());
        let mut world = Self {
            second: first.clone(),
            routes: first.routes(),
            first,
            index: 0,
            time: 1_000_000,
            serial: 0,
            known: Vec::new(),
            unanswered: BTreeMap::new(),
            closed: BTreeSet::new(),
            store: BTreeMap::new(),
            spilled: BTreeMap::new(),
            refills: Vec::new(),
            clients: BTreeMap::new(),
            tenants: BTreeMap::new(),
            unordered: BTreeSet::new(),
            rows: Rows::default(),
            checkpoint: None,
        };
        for node in 1..4 {
            let up = Step::NodeUp { node, boot: 1 };
            world.entry(&[up]).expect("a new node");
        }
        world
    }

    /// Applies the steps to both replicas as one log entry, then checks all invariants.
    pub(crate) fn entry(&mut self, steps: &[Step]) -> Outcome {
        let before = self.first.clone();
        self.index += 1;
        for step in steps {
            if let Step::Wait { milliseconds } = step {
                self.time += milliseconds;
            }
        }
        let (index, time) = (LogIndex(self.index), Timestamp(self.time));
        self.first.begin_entry(index, time);
        self.second.begin_entry(index, time);
        for step in steps {
            self.step(step)?;
        }
        let local = self.local();
        let (mut effects, mut again) = (Effects::all(), Effects::of(local));
        self.first.end_entry(&mut effects);
        self.second.end_entry(&mut again);
        check_local_effects(&effects, &again, local)?;
        self.perform(&effects)?;
        self.check_state(&before)
    }

    /// Ends a test case: finishes any checkpoint, lets short-lived sessions expire, and applies log entries until all clean-up is done.
    pub(crate) fn drain(&mut self) -> Outcome {
        for _ in 0..2 {
            self.advance_checkpoint(usize::MAX)?;
        }
        self.time += 10_000;
        for _ in 0..2_000 {
            self.entry(&[Step::Wait { milliseconds: 0 }])?;
            if !self.first.has_work() {
                return Ok(());
            }
        }
        prop_assert!(false, "background work never ends");
        Ok(())
    }

    /// The node that the second replica plays: the current incarnation of node 2. That replica builds packets only for this node's clients.
    fn local(&self) -> Option<Origin> {
        let node = NodeId(2);
        self.first.highest_boot(node).map(|(boot, _)| Origin { node, boot })
    }

    fn step(&mut self, step: &Step) -> Outcome {
        if let Step::Thaw = step {
            return self.thaw();
        }
        if let Step::Rows { limit } = step {
            return self.advance_checkpoint(*limit);
        }
        if let Step::Poisoned { peer } = step {
            let connection = self.pick_peer(*peer).map(|(connection, _)| connection);
            let local = self.local();
            let (mut effects, mut again) = (Effects::all(), Effects::of(local));
            self.first.poisoned(connection, &mut effects);
            self.second.poisoned(connection, &mut again);
            check_local_effects(&effects, &again, local)?;
            return self.perform(&effects);
        }
        let Some(command) = self.command(step) else {
            return Ok(());
        };
        let tenant = command.connection().and_then(|connection| self.tenants.get(&connection));
        let command = translated(command, tenant.map(Arc::as_ref));
        let connects = matches!(command, Command::Connection(ConnectionCommand::Connect(_)));
        let local = self.local();
        let (mut effects, mut again) = (Effects::all(), Effects::of(local));
        self.first.apply(command.clone(), &mut effects);
        self.second.apply(command, &mut again);
        check_local_effects(&effects, &again, local)?;
        if let Step::RemoveRetained { topic, late } = step {
            let topic = Topic::try_from(TOPICS[*topic]).expect("a topic");
            prop_assert_eq!(self.first.retained(&topic).is_some(), *late, "{}", topic);
        }
        if connects {
            self.unordered.extend(effects.iter().filter_map(|effect| match effect {
                Effect::Store { handle, .. } => Some(*handle),
                _ => None,
            }));
        }
        self.perform(&effects)
    }

    fn thaw(&mut self) -> Outcome {
        let parts = self.second.freeze().parts();
        let thawed = Broker::thaw(parts.clone()).expect("what was frozen");
        prop_assert_eq!(&thawed, &self.second);
        prop_assert_eq!(thawed.freeze().parts(), parts);
        // A real node takes snapshots only between log entries, but this one is in the middle of an entry. Loading resets the entry's limit
        // on clean-up work, so the replicas would diverge. Use the loaded state only if no such work is pending.
        if self.first.has_work() {
            return Ok(());
        }
        self.second = thawed;
        self.second.begin_entry(LogIndex(self.index), Timestamp(self.time));
        self.first.begin_entry(LogIndex(self.index), Timestamp(self.time));
        Ok(())
    }

    /// Starts or continues a checkpoint with up to `limit` sessions, and verifies the checkpoint once it is complete.
    fn advance_checkpoint(&mut self, limit: usize) -> Outcome {
        let (mut changes, expected) =
            self.checkpoint.take().unwrap_or_else(|| (self.first.begin_changes(), self.first.clone()));
        let more = self.first.more_changes(limit, &mut changes);
        changes.apply_to(&mut self.rows);
        if more {
            self.checkpoint = Some((changes, expected));
            return Ok(());
        }
        let mut thawed = self.rows.thaw().expect("what was written");
        prop_assert_eq!(&thawed, &expected);
        // The incremental checkpoint must equal a full one, and a freshly loaded state must have no unwritten changes.
        let mut all = Rows::default();
        expected.all_rows().apply_to(&mut all);
        prop_assert_eq!(&self.rows, &all);
        prop_assert_eq!(thawed.changed(), 0);
        thawed.changes().apply_to(&mut all);
        prop_assert_eq!(&self.rows, &all);
        Ok(())
    }

    /// Picks one of the 12 most recent connections. `None` if no client has connected yet.
    fn pick_peer(&self, peer: usize) -> Option<(ConnectionId, SessionSlot)> {
        let latest = self.known.len().saturating_sub(12);
        let recent = &self.known[latest..];
        (!recent.is_empty()).then(|| recent[peer % recent.len()])
    }

    fn command(&mut self, step: &Step) -> Option<Command> {
        Some(match step {
            Step::NodeUp { node, boot } => {
                ClusterCommand::NodeUp(NodeUp { origin: origin(*node, *boot) }).into()
            }
            Step::NodeDown { node, boot } => {
                ClusterCommand::NodeDown(NodeDown { origin: origin(*node, *boot) }).into()
            }
            Step::Connect { node, client, clean, expiry, receive_maximum, late, user, will } => {
                let (boot, _) = self.first.highest_boot(NodeId(*node))?;
                self.serial += 1;
                let connection = ConnectionId { node: NodeId(*node), boot, serial: self.serial };
                let user = USERS[*user];
                self.tenants.extend(tenants::of_node(&self.first, *node).map(|tenant| (connection, tenant)));
                self.clients.insert(connection, (user, CLIENTS[*client]));
                ConnectionCommand::Connect(Connect {
                    connection,
                    read_at: LogIndex((self.index - 1).saturating_sub(*late)),
                    client_id: text(CLIENTS[*client]),
                    principal: Principal(text(user)),
                    version: if *client == 1 { Version::V3_1_1 } else { Version::V5 },
                    clean_start: *clean,
                    session_expiry: *expiry,
                    receive_maximum: *receive_maximum,
                    will: will.map(|(topic, qos, delay_interval, expiry)| Will {
                        message: message(topic, qos, false, expiry),
                        delay_interval,
                    }),
                    address: None,
                    maximum_packet_size: (*receive_maximum == 4).then_some(8),
                    login: login(&self.first, user, *node),
                    // Some connections have a token that lets them publish to every topic, but receive only one topic.
                    grants: match receive_maximum {
                        2 => quartet_acl::AccessList::granting(["#"], [TOPICS[0]]).expect("a list"),
                        _ => Default::default(),
                    },
                    certificate: None,
                })
                .into()
            }
            Step::Disconnect { peer, expiry, will_due } => {
                let (connection, session) = self.pick_peer(*peer)?;
                let (session_expiry, will_due) = (*expiry, *will_due);
                ConnectionCommand::Disconnect(Disconnect {
                    connection,
                    session,
                    session_expiry,
                    will_due,
                    reason: None,
                    by_client: !will_due,
                })
                .into()
            }
            Step::Publish { peer, topic, qos, id, expiry, refuse, retain, empty } => {
                let (connection, session) = self.pick_peer(*peer)?;
                ConnectionCommand::Publish(Publish {
                    connection,
                    session,
                    packet_id: PacketId::new(*id).filter(|_| *qos > 0),
                    message: Message {
                        payload: Bytes::from_static(if *empty { b"" } else { b"payload" }),
                        ..message(*topic, *qos, *retain, *expiry)
                    },
                    verdict: if *refuse {
                        PublishVerdict::Refuse(ReasonCode::NotAuthorized)
                    } else {
                        PublishVerdict::Admit
                    },
                    dup: topic % 2 == 0,
                    key: None,
                    marks: Default::default(),
                })
                .into()
            }
            Step::Answer { peer, limit, refuse } => {
                let (connection, session) = self.pick_peer(*peer)?;
                let unanswered = self.unanswered.get_mut(&connection)?;
                let limit = (*limit).min(unanswered.len());
                let mut acks: Vec<Ack> = unanswered.drain(..limit).collect();
                for ack in &mut acks {
                    if *refuse && ack.kind != AckKind::PubComp {
                        ack.reason = ReasonCode::PacketTooLarge;
                        ack.kind = if limit == 1 { ack.kind } else { AckKind::Discard };
                    }
                }
                ConnectionCommand::Acknowledge(Acknowledge { connection, session, acks, reader_window: None })
                    .into()
            }
            Step::Acknowledge { peer, kind, id } => {
                let (connection, session) = self.pick_peer(*peer)?;
                let kind = match kind {
                    0 => AckKind::PubAck,
                    1 => AckKind::PubRec,
                    2 => AckKind::PubRel,
                    3 => AckKind::PubComp,
                    4 => AckKind::Discard,
                    5 => AckKind::Withheld,
                    6 if *id == 1 => AckKind::CloseWindow,
                    6 if *id == 2 => AckKind::AnswerWindow,
                    _ => AckKind::Replayed,
                };
                ConnectionCommand::Acknowledge(Acknowledge {
                    connection,
                    session,
                    acks: vec![ack(kind, PacketId::new(*id)?)],
                    reader_window: None,
                })
                .into()
            }
            Step::Subscribe { peer, filters, identifier } => {
                let (connection, session) = self.pick_peer(*peer)?;
                let request = |(filter, qos, no_local, handling): &(usize, u8, bool, u8)| {
                    let options = SubscriptionOptions {
                        qos: QoS::from_u8(*qos).expect("0 to 2"),
                        no_local: *no_local,
                        retain_as_published: *qos == 1,
                        retain_handling: RetainHandling::from_u8(*handling).expect("0 to 2"),
                    };
                    FilterRequest::Admit(TopicFilter::try_from(FILTERS[*filter]).expect("a filter"), options)
                };
                ConnectionCommand::Subscribe(Subscribe {
                    connection,
                    session,
                    packet_id: PacketId::MIN,
                    subscription_identifier: core::num::NonZeroU32::new(*identifier),
                    filters: filters.iter().map(request).collect(),
                })
                .into()
            }
            Step::Unsubscribe { peer, filter } => {
                let (connection, session) = self.pick_peer(*peer)?;
                let filters = vec![text(FILTERS[*filter])];
                ConnectionCommand::Unsubscribe(Unsubscribe {
                    connection,
                    session,
                    packet_id: PacketId::MIN,
                    filters,
                })
                .into()
            }
            Step::Wait { .. } => ClusterCommand::AdvanceTime(AdvanceTime).into(),
            Step::Refill { again: Some(again) } => {
                ClusterCommand::Refill(self.refills.get(again % self.refills.len().max(1))?.clone()).into()
            }
            Step::Refill { again: None } => {
                let part = |RefillRequest { queue, backlog, from, count }| {
                    let items = (from..from + count)
                        .map(|position| self.spilled[&(backlog, position)].clone())
                        .collect();
                    RefillPart { queue, backlog, from, items }
                };
                let refill =
                    Refill { parts: self.first.disk_reads().refill_requests(None).map(part).collect() };
                self.refills.push(refill.clone());
                ClusterCommand::Refill(refill).into()
            }
            Step::Configure { queue, inflight, queue_qos0, in_memory, budget } => {
                ClusterCommand::Configure(Configure::new(
                    Settings {
                        queue_qos0_messages: *queue_qos0,
                        maximum_queued_messages: *queue,
                        maximum_inflight: *inflight,
                        copy_for_each_identifier: inflight % 2 == 1,
                        when_queue_full: WhenQueueFull::of_number(budget % 4)?,
                        queued_in_memory: *in_memory,
                        backlog_budget: *budget,
                        maximum_queued_age: if in_memory % 4 == 0 { 1 } else { u32::MAX },
                        ..self.first.settings().clone()
                    },
                    NEWEST_CLUSTER_VERSION,
                ))
                .into()
            }
            Step::Vote { node, back, digest } => ClusterCommand::VoteDigest(VoteDigest {
                node: NodeId(*node),
                index: LogIndex(self.index.saturating_sub(*back)),
                digest: *digest,
            })
            .into(),
            Step::Report { node, boot, since, number } => ClusterCommand::ReportNode(ReportNode {
                origin: origin(*node, *boot),
                since: Boot(*since),
                number: *number,
                name: text(["n1", "n2", "n3"][(*node as usize) % 3]),
                version: text("1"),
                counts: NodeCounts::from_values([number * 1000 / (since + 1); 11]),
                gauges: NodeGauges { uptime: *number, clients: 1, heap: 2, heap_maximum: 3 },
            })
            .into(),
            Step::Disk { node, boot, short } => {
                ClusterCommand::ReportDisk(ReportDisk { origin: origin(*node, *boot), short: *short }).into()
            }
            Step::System { leader, term, interval } => ClusterCommand::PublishSystem(PublishSystem {
                leader: NodeId(*leader),
                term: *term,
                interval: *interval,
            })
            .into(),
            Step::Load { list, late } => ClusterCommand::LoadAccess(LoadAccess {
                text: LISTS[*list].into(),
                replaces: if *late { LogIndex(1) } else { self.first.access().loaded_at },
                from_file: false,
            })
            .into(),
            Step::EndSession { client, late } => {
                let seen = self.first.inspect().last_connect(CLIENTS[*client])?;
                let last_connect = LogIndex(seen.0 - u64::from(*late));
                ClusterCommand::EndSession(EndSession { client_id: text(CLIENTS[*client]), last_connect })
                    .into()
            }
            Step::RemoveRetained { topic, late } => {
                let topic = Topic::try_from(TOPICS[*topic]).expect("a topic");
                let number = self.first.retained(&topic)?.number.checked_sub(u64::from(*late))?;
                ClusterCommand::RemoveRetained(RemoveRetained { messages: vec![(topic, number)] }).into()
            }
            Step::Letters { skip, clear } => self.retry_or_clear_letters(*skip, *clear)?.into(),
            Step::Registry { request, change } => self.change_registry(*request, change.at(self.time)),
            Step::Withdraw { client, skip, count } => {
                let page = self.first.inspect().queue_page(CLIENTS[*client], 0, *skip)?;
                let first = page.next.or(page.in_memory.first().map(|(position, _)| *position)).unwrap_or(0);
                let (withdrawal, _) =
                    self.first.inspect().withdrawal(CLIENTS[*client], first..first + count)?;
                self.change_session(*client, SessionChange::Withdraw(withdrawal))
            }
            Step::ChangeSubscription { client, filter, qos } => {
                let filter = TopicFilter::try_from(FILTERS[*filter]).expect("a filter");
                let change = match qos.and_then(QoS::from_u8) {
                    Some(qos) => SessionChange::Subscribe(filter, qos),
                    None => SessionChange::Unsubscribe(filter),
                };
                self.change_session(*client, change)
            }
            Step::Poisoned { .. } | Step::Thaw | Step::Rows { .. } => return None,
        })
    }

    /// Carries out the state machine's output as a node would. Fails on an impossible action, such as a send to a closed connection.
    fn perform(&mut self, effects: &[Effect]) -> Outcome {
        for effect in effects {
            match effect {
                Effect::Send { to, packet } => {
                    prop_assert!(!self.closed.contains(to), "{:?} to the closed {:?}", packet, to);
                    self.receive(*to, packet)?;
                }
                Effect::Close { connection, .. } => {
                    self.closed.insert(*connection);
                }
                Effect::Store { handle, message } => {
                    let twice = self.store.insert(*handle, message.topic.clone());
                    prop_assert!(twice.is_none(), "{:?} stored twice", handle);
                }
                Effect::Release { handle } => {
                    prop_assert!(self.store.remove(handle).is_some(), "{:?} released, not stored", handle);
                }
                Effect::Copy { from, to } => {
                    let topic = self.store.get(from).cloned();
                    prop_assert!(
                        topic.is_some_and(|topic| self.store.insert(*to, topic).is_none()),
                        "{:?}",
                        effect
                    );
                }
                Effect::Spill { backlog, position, delivery } => {
                    prop_assert!(self.store.contains_key(&delivery.handle));
                    prop_assert!(
                        self.spilled.insert((*backlog, *position), delivery.clone()).is_none(),
                        "{:?} again",
                        effect
                    );
                }
                Effect::Route(change) => self.routes.apply(change),
                Effect::EndedByOperator { client_id, last_connect } => {
                    let now = self.first.inspect().last_connect(client_id.as_str());
                    prop_assert!(now.is_none_or(|now| now > *last_connect), "{:?} is still there", client_id);
                }
                Effect::DelayedDenied { .. } => {}
                Effect::Undelivered { count, .. } => prop_assert!(*count > 0),
                Effect::BootEnded(origin) => {
                    let ended = self.known.iter().map(|(connection, _)| *connection);
                    self.closed.extend(ended.filter(|connection| connection.origin() == *origin));
                }
            }
        }
        Ok(())
    }

    /// Checks that a client may receive a packet, and records the acknowledgement that the client has to send.
    fn receive(&mut self, to: ConnectionId, packet: &ServerPacket) -> Outcome {
        let unanswered = self.unanswered.entry(to).or_default();
        match packet {
            ServerPacket::ConnAck { session, .. } => self.known.push((to, *session)),
            ServerPacket::Publish { handle, packet_id, qos, dup, .. } => {
                let topic = self.store.get(handle);
                prop_assert!(topic.is_some(), "{:?} is not in the store", handle);
                let seen = self
                    .tenants
                    .get(&to)
                    .zip(topic)
                    .map(|(tenant, topic)| tenant.namespace().seen_topic(topic));
                prop_assert!(seen != Some(None), "{:?} is outside the tenant of {:?}", topic, to);
                let topic = seen.as_ref().map_or(topic, Option::as_ref);
                let access = self.first.access();
                if let (Some(topic), Some((user, client_id))) = (topic, self.clients.get(&to))
                    && !dup
                    && !access.needs_check(*handle)
                {
                    let tenant = self.tenants.get(&to).map(|tenant| &*tenant.name);
                    let subject = Subject { tenant, ..Subject::new(user, client_id) }
                        .in_groups(self.first.registry().users().groups_of(user));
                    let decision = access.list.decide(subject, Action::Receive, topic);
                    prop_assert!(decision.allowed, "{} was sent to {}, which is denied it", topic, client_id);
                }
                match (qos, packet_id) {
                    (QoS::AtMostOnce, None) => {}
                    (QoS::AtLeastOnce, Some(id)) => unanswered.push(ack(AckKind::PubAck, *id)),
                    (QoS::ExactlyOnce, Some(id)) => unanswered.push(ack(AckKind::PubRec, *id)),
                    _ => prop_assert!(false, "{:?}", packet),
                }
            }
            ServerPacket::PubRec(id, reason) if !reason.is_error() => {
                unanswered.push(ack(AckKind::PubRel, *id))
            }
            ServerPacket::PubRel(id, _) => unanswered.push(ack(AckKind::PubComp, *id)),
            ServerPacket::AwaitsRetained(_) | ServerPacket::WindowEmpty => {}
            ServerPacket::Replaying => unanswered.push(ack(AckKind::Replayed, PacketId::MIN)),
            ServerPacket::PubAck(..)
            | ServerPacket::PubRec(..)
            | ServerPacket::SubAck(..)
            | ServerPacket::FreeId(_)
            | ServerPacket::PubComp(..)
            | ServerPacket::UnsubAck(..)
            | ServerPacket::Routed
            | ServerPacket::Held(_)
            | ServerPacket::Room(_)
            | ServerPacket::Deferred { .. }
            | ServerPacket::KeyNote(_)
            | ServerPacket::Retried(_)
            | ServerPacket::SavedPublished(_)
            | ServerPacket::Linked(_)
            | ServerPacket::Published(_)
            | ServerPacket::BatchPublished(..)
            | ServerPacket::Relayed(_) => {}
        }
        Ok(())
    }

    fn check_state(&mut self, before: &Broker) -> Outcome {
        prop_assert_eq!(&self.first, &self.second);
        prop_assert_eq!(self.first.digest(), self.second.digest());
        let fails = |violation: invariants::Violation| TestCaseError::fail(violation.to_string());
        invariants::check_all(&self.first).map_err(fails)?;
        for (_, sent) in before.freeze().parts().sessions.iter().flat_map(|session| &session.inflight) {
            self.unordered.extend(sent.from.and(sent.step.delivery()).map(|delivery| delivery.handle));
        }
        invariants::publishing_order_is_kept::check(&self.first, &self.unordered).map_err(fails)?;
        invariants::boots_and_cursors_never_go_back::check(before, &self.first).map_err(fails)?;
        let stored = self.store.keys().copied().filter(|handle| !handle.is_in_backlog());
        prop_assert_eq!(Vec::from_iter(self.first.messages()), Vec::from_iter(stored), "stored messages");
        let fresh = self.first.routes();
        for topic in TOPICS {
            let topic = Topic::try_from(topic).expect("a topic");
            prop_assert_eq!(routed(&self.routes, &topic, &self.first), routed(&fresh, &topic, &self.first));
            // Compare the incrementally updated routing table with a rebuilt one only when no clean-up is pending. Until then it may still
            // list stopped nodes and ended sessions.
            if !self.first.has_work() {
                let publisher = Some(SessionSlot(0));
                let followed = self.routes.needs_log(&topic, publisher);
                prop_assert_eq!(followed, fresh.needs_log(&topic, publisher), "{}", topic);
            }
        }
        Ok(())
    }
}

/// Returns the receivers of a topic. Connections of stopped nodes are left out, because their routes are removed only gradually.
fn routed(routes: &Routes, topic: &Topic, broker: &Broker) -> Vec<(SessionSlot, MessageCopy, ConnectionId)> {
    let mut found = Vec::new();
    routes.route(topic, Some(SessionSlot(0)), |slot, merged, connection| {
        if broker.highest_boot(connection.node) == Some((connection.boot, true)) {
            found.push((slot, merged, connection));
        }
    });
    found
}

/// Checks that a replica which acts as the node `local` produces the same output as `all`, minus the packets and closes for other nodes'
/// connections.
fn check_local_effects(all: &[Effect], collected: &[Effect], local: Option<Origin>) -> Outcome {
    let is_collected = |effect: &&Effect| match effect {
        Effect::Send { to: connection, .. } | Effect::Close { connection, .. } => {
            local == Some(connection.origin())
        }
        _ => true,
    };
    prop_assert!(all.iter().filter(is_collected).eq(collected), "{local:?} got {collected:?} of {all:?}");
    Ok(())
}

fn message(topic: usize, qos: u8, retain: bool, message_expiry: Option<u32>) -> Message {
    Message {
        topic: Topic::try_from(TOPICS[topic]).expect("a topic"),
        qos: QoS::from_u8(qos).expect("0 to 2"),
        retain,
        message_expiry,
        properties: PublishProperties::default(),
        payload: Bytes::from_static(b"payload"),
        published_by: None,
        id: None,
    }
}

fn ack(kind: AckKind, packet_id: PacketId) -> Ack {
    Ack { kind, packet_id, reason: ReasonCode::Success }
}

fn origin(node: u64, boot: u64) -> Origin {
    Origin { node: NodeId(node), boot: Boot(boot) }
}

fn text(text: &str) -> Utf8String {
    Utf8String::try_from(text).expect("plain text")
}
