//! Connects a link's runner (the task that talks to the other system) to the link's session: it proposes Raft commands, and receives their
//! results in a mailbox.

use std::collections::VecDeque;
use std::num::NonZeroU32;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use quartet_broker::{
    AccessState, Capability, IdMask, LINK_WINDOW_BYTES, LinkDelivery, LinkTenants, QueuedAhead, SessionSlot,
    TenantId,
};
use quartet_broker::{
    Ack, Acknowledge, AwaitRoom, Broker, ClusterCommand, ConnectionCommand, LinkNote, LinkView, LogIndex,
    MAX_COPIES_PER_ENTRY, Message, MessageHandle, Relay, RelayStep, Relayed, ServerPacket, TakeLink,
    Timestamp,
};
use quartet_connection::Connection;
use quartet_edge::limits::payloads::{LARGE, Purpose};
use quartet_host::thread::{BlockingWork, spawn_blocking};
use quartet_link::error::ForbiddenMessage;
use quartet_link::mqtt::{BridgeCommand, HeldAccount};
use quartet_link::sparkplug::Scope;
use quartet_link::{LinkPlan, OlderRecords, Record, SessionEvent, TargetPlan, retry_mark, side_queue};
use quartet_link_runner::{LinkLost, LinkSession};
use quartet_packet::{PacketId, PublishProperties, Topic};
use quartet_replica::{Replica, Urgency};
use tokio::sync::watch;

use super::left_out;
use crate::connection_task::disconnect;
use crate::context::ClientContext;
use crate::internal_connection::{InternalConnection, check_message};
use crate::loans::LoanKey;
use crate::mailbox::MailboxItem;

/// This many acknowledgements, or those of half of the link's window, are proposed immediately, to free the window. Fewer ride with the
/// next entry.
const URGENT_ACKS: usize = 64;

/// Maximum messages per disk read. It matches a link's largest batch, because each batch costs the target a commit. The replica also limits
/// the bytes per read.
const READ: usize = 4096;

type Reading = BlockingWork<Vec<Option<Arc<Message>>>>;

/// A link that this node currently owns. Dropping the value releases the link for other nodes.
pub struct TakenLink {
    context: Arc<ClientContext>,
    link: LinkView,
    connection: InternalConnection,
    /// The running disk read of the next stored messages, if any.
    reading: Option<Reading>,
    /// Whether to look up each message's tenant. Links that do not need it avoid locking the replicated state.
    finds_tenants: bool,
    /// Whether a tenant's messages have the ids that its clients see.
    masks_ids: bool,
    /// Whether to look up each message's tenant as soon as the cluster has tenants.
    isolates_tenants: bool,
    /// Set if this is a side queue whose messages have come from its link's queue: the session of that link.
    moved_from: Option<SessionSlot>,
    /// Whether the target may have a place for each tenant, which a successor takes over.
    spares_successors: bool,
    /// The tenants that the link may reach, and the ACL, which knows the rest. A new definition gets a new runner.
    tenants: LinkTenants,
    access: watch::Receiver<AccessState>,
    older: Option<OlderRecords>,
    window: u16,
    /// The acknowledgements since the last urgent ones.
    unawaited: usize,
    /// The size of the largest message so far. Large ones fill the window by their bytes.
    largest: u32,
}

impl TakenLink {
    /// Claims the link for this node, with a window of 0 so that no messages flow yet. Fails if the link has changed since `link` was read.
    pub async fn hold(context: Arc<ClientContext>, link: LinkView) -> Result<Self, LinkLost> {
        let read_at = link.taken_at.max(link.link.changed_at);
        let mut taken = Self {
            connection: InternalConnection::new(&context),
            tenants: context
                .replica
                .read(|broker| broker.tenants_of_link(link.slot).cloned())
                .unwrap_or_default(),
            access: context.replica.access(),
            context,
            link,
            reading: None,
            finds_tenants: false,
            masks_ids: false,
            isolates_tenants: false,
            moved_from: None,
            spares_successors: false,
            older: None,
            window: 0,
            unawaited: 0,
            largest: 0,
        };
        taken.attach(read_at, 0).await.map(|_| taken)
    }

    /// Chooses what the records need for this plan. For a side queue, `link` is the session from which its messages have come.
    pub(super) fn prepare_for(&mut self, plan: &LinkPlan, link: Option<SessionSlot>) {
        self.moved_from = link;
        self.spares_successors = matches!(plan.target, TargetPlan::Http(_) | TargetPlan::Kafka(_));
        let epochs = self
            .context
            .replica
            .read(|broker| broker.receivers().link_epochs(link.unwrap_or(self.link.slot)));
        self.older = OlderRecords::new(plan, &epochs);
        self.masks_ids = plan.definition.derive_keys;
        self.finds_tenants = plan.shape.decodes || plan.reads_tenant() || self.masks_ids;
        self.isolates_tenants = plan.isolates_tenants || !self.side_queues().is_empty();
    }

    async fn attach(&mut self, read_at: LogIndex, window: u16) -> Result<Vec<PacketId>, LinkLost> {
        self.window = window;
        let take = TakeLink { name: self.link.name.clone(), runner: self.connection.id, read_at, window };
        match self.connection.ask(&ClusterCommand::TakeLink(take)).await {
            Some(ServerPacket::ConnAck { unreleased, .. }) => Ok(unreleased),
            _ => Err(LinkLost),
        }
    }

    /// Reads the next messages that are on disk only: one bounded read at a time, so that a long backlog leaves the disk to others too.
    async fn read_stored(&mut self) -> Result<(), LinkLost> {
        let items = &mut self.connection.items;
        let found = self.reading.get_or_insert_with(|| start_reading(&self.context, items)).await;
        self.reading = None;
        let mut found = found.map_err(|_| LinkLost)?.into_iter();
        for item in items {
            if let MailboxItem::Stored { packet, handle, .. } = item
                && let Some(message) = found.next()
            {
                let message = message.map(|message| shared(&self.context, *handle, message));
                *item = MailboxItem::Packet { packet: packet.clone(), message };
            }
        }
        Ok(())
    }

    /// Gives each record its tenant, and its first position if it has moved or is retried.
    fn complete<'a>(&self, records: impl Iterator<Item = &'a mut Record>) {
        if !self.finds_tenants
            && !self.isolates_tenants
            && !self.spares_successors
            && self.moved_from.is_none()
        {
            return;
        }
        self.context.replica.read(|broker| {
            let seal = retry_seal(broker);
            let link = self.moved_from.unwrap_or(self.link.slot);
            let has_tenants = !broker.registry().tenants().is_empty();
            let finds_tenants = self.finds_tenants || (self.isolates_tenants && has_tenants);
            for record in records {
                if self.moved_from.is_some() {
                    side_queue::restore(record);
                }
                retry_mark::restore(record, seal);
                if self.spares_successors && has_tenants {
                    record.has_successor =
                        broker.is_for_removed_tenant(link, &record.message.topic, record.delivery.time);
                }
                if !finds_tenants {
                    continue;
                }
                record.tenant_since = broker.previous_tenant_removed_at(
                    Some(link),
                    &record.message.topic,
                    record.delivery.time,
                );
                let tenant = record
                    .tenant()
                    .filter(|_| self.masks_ids)
                    .and_then(|name| broker.registry().tenants().named(name));
                record.id_mask = tenant.map(|tenant| broker.id_mask(tenant.id));
            }
        });
    }

    /// Returns the leading `steps` that fit one log entry's limit on message copies (`MAX_COPIES_PER_ENTRY`).
    fn next_turn(&self, steps: &[RelayStep]) -> Vec<RelayStep> {
        let (routes, mut copies) = (self.context.replica.routes(), 0);
        let fits = |step: &&RelayStep| {
            let before = copies;
            copies += step
                .messages
                .iter()
                .map(|message| routes.read().receivers(&message.topic, None))
                .sum::<u64>();
            before < MAX_COPIES_PER_ENTRY
        };
        steps.iter().take_while(fits).cloned().collect()
    }

    async fn relay_once(&mut self, steps: Vec<RelayStep>) -> Result<Relayed, LinkLost> {
        let replica = &self.context.replica;
        let mut permit =
            replica.permit(Connection::permit_size(steps.iter().map(RelayStep::size).sum())).await;
        let relay = Relay { connection: self.connection.id, session: self.link.slot, steps };
        replica.propose(&mut permit, &ConnectionCommand::Relay(relay));
        drop(permit);
        // No timeout is needed: either the command is answered, or this connection is closed.
        let answer = |packet: &ServerPacket| {
            if let ServerPacket::Relayed(relayed) = packet { Some(*relayed) } else { None }
        };
        self.connection.pick(answer).await.ok_or(LinkLost)
    }

    fn acknowledgement(&mut self, acks: Vec<Ack>) -> ConnectionCommand {
        if let Some(older) = &mut self.older {
            self.context.metrics.stored_messages_filtered.inc_by(left_out::by_acks(older, &acks));
        }
        ConnectionCommand::Acknowledge(Acknowledge {
            connection: self.connection.id,
            session: self.link.slot,
            acks,
            reader_window: None,
        })
    }
}

/// The mask of a tenant id that is never given out.
fn retry_seal(broker: &Broker) -> IdMask {
    broker.id_mask(TenantId(NonZeroU32::MAX))
}

fn record(replica: &Replica, delivery: LinkDelivery, mut message: Arc<Message>) -> Record {
    if let (None, Some(era)) = (message.id, replica.era()) {
        let id = message.id_at(delivery.handle, era);
        Arc::make_mut(&mut message).id = Some(id);
    }
    Record {
        delivery,
        message,
        context: None,
        is_key_judged: replica.uses_keys(),
        tenant_since: None,
        has_successor: false,
        id_mask: None,
        moved_from: None,
        retry_mark: None,
        is_written: false,
    }
}

/// Reads queued messages of a link, up to the first that is gone. It blocks.
fn read_ahead(replica: &Replica, link: SessionSlot, after: u64, most: u16) -> Option<Vec<Record>> {
    let (first, queued) = replica.read(|broker| broker.inspect().queued_ahead(link, after, most))?;
    let items = match queued {
        QueuedAhead::Here(items) => items,
        QueuedAhead::OnDisk(request) => replica.items(request).ok()?,
    };
    let messages = replica.find_messages(&Vec::from_iter(items.iter().map(|item| item.handle)));
    let deliveries = replica.read(|broker| {
        Vec::from_iter((first..).zip(items).map(|(position, item)| {
            LinkDelivery {
                handle: item.handle,
                packet_id: PacketId::MIN,
                position,
                time: broker.calendar().date_of(item.link_time),
                dup: false,
                message_expiry: item
                    .expires_at
                    .map(|at| u32::try_from(at.0.saturating_sub(broker.time().0) / 1000).unwrap_or(u32::MAX)),
            }
        }))
    });
    Some(
        deliveries
            .into_iter()
            .zip(messages)
            .map_while(|(delivery, message)| Some(record(replica, delivery, message?)))
            .collect(),
    )
}

/// Returns a large message as one copy shared by all its readers. A link limits how much it reads, so the memory is charged to the node's
/// budget without waiting.
fn shared(context: &ClientContext, handle: MessageHandle, message: Arc<Message>) -> Arc<Message> {
    let size = message.size() as usize;
    let at_hand = || Some((Arc::clone(&message), context.memory.payloads.charge(Purpose::Link, size)));
    (size >= LARGE)
        .then(|| context.loans.of(LoanKey::Stored(handle)).lend(at_hand))
        .flatten()
        .unwrap_or(message)
}

/// Starts reading the messages of the first `READ` stored items on a blocking thread.
fn start_reading(context: &ClientContext, items: &VecDeque<MailboxItem>) -> Reading {
    let handles = items
        .iter()
        .filter_map(|item| if let MailboxItem::Stored { handle, .. } = item { Some(*handle) } else { None });
    let (handles, replica) = (Vec::from_iter(handles.take(READ)), context.replica.clone());
    spawn_blocking(move || replica.find_messages(&handles))
}

impl LinkSession for TakenLink {
    fn view(&self) -> Result<LinkView, LinkLost> {
        let view = self.context.replica.read(|broker| broker.inspect().link(self.link.name.as_str()));
        view.filter(|view| view.runner == Some(self.connection.id)).ok_or(LinkLost)
    }

    fn held_account(&self) -> Arc<HeldAccount> {
        Arc::clone(&self.context.held_messages)
    }

    fn take(&mut self, window: u16) -> BoxFuture<'_, Result<Vec<PacketId>, LinkLost>> {
        Box::pin(async move {
            let read_at = self.view()?.taken_at;
            // `TakeLink` can overtake this connection's acknowledgements, whose messages would then come again. An empty relay follows them.
            if self.window > 0 {
                self.relay_once(Vec::new()).await?;
            }
            (self.connection, self.reading) = (InternalConnection::new(&self.context), None);
            self.attach(read_at, window).await
        })
    }

    fn receive(&mut self) -> BoxFuture<'_, Result<Vec<SessionEvent>, LinkLost>> {
        let is_stored = |item: &MailboxItem| matches!(item, MailboxItem::Stored { .. });
        Box::pin(async move {
            // Refill only when `items` is empty, so that later messages stay under the mailbox's memory limit.
            if self.connection.items.is_empty() {
                self.connection.fill().await;
            }
            if self.connection.items.front().is_some_and(is_stored) {
                self.read_stored().await?;
            }
            let replica = self.context.replica.clone();
            let ready = std::iter::from_fn(|| self.connection.items.pop_front_if(|item| !is_stored(item)));
            let mut events: Vec<_> = ready
                .map(|item| match item {
                    // A message can be missing only if a newer owner of the link has acknowledged it, so this node has lost the link.
                    MailboxItem::Packet { packet: ServerPacket::Linked(delivery), message } => {
                        let message = message.ok_or(LinkLost)?;
                        self.largest = self.largest.max(message.size());
                        Ok(SessionEvent::Record(record(&replica, delivery, message)))
                    }
                    MailboxItem::Packet { packet, .. } => Ok(SessionEvent::Answer(packet)),
                    MailboxItem::Run { .. }
                    | MailboxItem::Stored { .. }
                    | MailboxItem::AwaitRoutes(_)
                    | MailboxItem::Close(_)
                    | MailboxItem::Stop(_) => Err(LinkLost),
                })
                .collect::<Result<_, _>>()?;
            self.complete(events.iter_mut().filter_map(|event| match event {
                SessionEvent::Record(record) => Some(record),
                SessionEvent::Answer(_) => None,
            }));
            for event in &events {
                if let (Some(older), SessionEvent::Record(record)) = (&mut self.older, event) {
                    older.add(record);
                }
            }
            // Prefetch the next messages from disk while the target processes this batch.
            if self.reading.is_none() && !self.connection.items.is_empty() {
                self.reading = Some(start_reading(&self.context, &self.connection.items));
            }
            Ok(events)
        })
    }

    fn receive_answers(&mut self) -> BoxFuture<'_, Result<Vec<SessionEvent>, LinkLost>> {
        let answer = |packet: &ServerPacket| {
            packet.handle().is_none().then(|| vec![SessionEvent::Answer(packet.clone())])
        };
        Box::pin(async move { self.connection.pick(answer).await.ok_or(LinkLost) })
    }

    fn look_ahead(&mut self, after: u64, most: u16) -> BoxFuture<'_, Vec<Record>> {
        let (replica, link) = (self.context.replica.clone(), self.link.slot);
        Box::pin(async move {
            let mut records = spawn_blocking(move || read_ahead(&replica, link, after, most))
                .await
                .ok()
                .flatten()
                .unwrap_or_default();
            self.complete(records.iter_mut());
            records
        })
    }

    fn may_reach(&self, topic: &Topic) -> bool {
        self.tenants.may_reach(&self.access.borrow().list, topic.as_str())
    }

    fn check(&self, topic: &Topic, properties: &PublishProperties) -> Result<(), ForbiddenMessage> {
        check_message(&self.context, topic, properties)
    }

    fn is_for_removed_tenant(&self, topic: &Topic, date: Timestamp) -> bool {
        self.context.replica.read(|broker| broker.is_for_removed_tenant(self.link.slot, topic, date))
    }

    fn decoded(&mut self, records: &[Record]) {
        if let Some(older) = &mut self.older {
            records.iter().for_each(|record| older.add(record));
        }
    }

    fn notes(&self, prefix: &str, most: usize) -> Vec<LinkNote> {
        self.context.replica.read(|broker| {
            broker.receivers().notes().with_prefix(self.link.slot, prefix).take(most).collect()
        })
    }

    fn side_queues(&self) -> Vec<(String, u64)> {
        self.context.replica.read(|broker| broker.inspect().tenants_aside(self.link.name.as_str()))
    }

    fn date(&self) -> Timestamp {
        self.context.replica.read(Broker::date)
    }

    fn scope(&self, stream: Option<&str>) -> Scope {
        let (epochs, filters) = self.context.replica.read(|broker| {
            let stream = stream.and_then(|name| broker.receivers().stream(name));
            let filters = stream
                .map(|stream| stream.rules.filters.iter().map(|filter| filter.as_str().to_owned()).collect());
            (broker.receivers().link_epochs(self.link.slot), filters)
        });
        Scope::new(&epochs, filters)
    }

    fn certificate(&self, birth: &str) -> Option<MessageHandle> {
        self.context.replica.read(|broker| super::sparkplug::certificate(broker, birth))
    }

    fn retained_to_send(&self, topic: &Topic) -> Option<MessageHandle> {
        self.context.replica.read(|broker| broker.inspect().retained_of_others(self.link.slot, topic))
    }

    fn has_brought_retained(&self, topic: &Topic) -> bool {
        self.context.replica.read(|broker| broker.inspect().has_retained_from(self.link.slot, topic))
    }

    fn retained_topics(&self, from: &str, most: usize) -> Vec<String> {
        self.context.replica.read(|broker| broker.inspect().retained_topics(from, most))
    }

    fn retry_seal(&self) -> IdMask {
        self.context.replica.read(retry_seal)
    }

    fn has(&self, capability: Capability) -> bool {
        capability.is_in(self.context.replica.cluster_version())
    }

    fn payload(&self, handle: MessageHandle) -> BoxFuture<'static, Option<Bytes>> {
        let replica = self.context.replica.clone();
        let read = spawn_blocking(move || Some(replica.find_messages(&[handle]).pop()??.payload.clone()));
        read.map(|payload| payload.ok().flatten()).boxed()
    }

    fn relay(&mut self, steps: Vec<RelayStep>) -> BoxFuture<'_, Result<Relayed, LinkLost>> {
        Box::pin(async move {
            let mut taken = 0;
            loop {
                let Relayed { steps: more, limit, can_wait } =
                    self.relay_once(self.next_turn(&steps[taken as usize..])).await?;
                if let Some(older) = &mut self.older {
                    let applied = &steps[taken as usize..][..more as usize];
                    self.context.metrics.stored_messages_filtered.inc_by(left_out::by_steps(older, applied));
                }
                taken += more;
                if limit.is_some() || taken as usize >= steps.len() {
                    return Ok(Relayed { steps: taken, limit, can_wait });
                }
            }
        })
    }

    fn acknowledge(&mut self, acks: Vec<Ack>) {
        if acks.is_empty() {
            return;
        }
        self.unawaited += acks.len();
        let mut urgency = Urgency::Unawaited;
        if is_urgent(self.unawaited, self.window, self.largest) {
            (urgency, self.unawaited) = (Urgency::Urgent, 0);
        }
        // Acknowledgements are small, and bounded by the link's window, so they use a permit that never waits.
        let command = self.acknowledgement(acks);
        let replica = &self.context.replica;
        replica.propose_as(urgency, &mut replica.permit_for_end(), &command, None);
    }

    fn propose(&mut self, commands: Vec<BridgeCommand>) -> BoxFuture<'_, ()> {
        let size = |command: &BridgeCommand| match command {
            BridgeCommand::Acknowledge(acks) => size_of_val(acks.as_slice()),
            BridgeCommand::Publish(incoming) => incoming.message.size() as usize,
            BridgeCommand::AwaitRoom { next, .. } => {
                next.as_ref().map_or(0, |next| next.topic.as_bytes().len())
            }
        };
        async move {
            if commands.is_empty() {
                return;
            }
            let mut permit =
                self.context.replica.permit(Connection::permit_size(commands.iter().map(size).sum())).await;
            let (connection, session) = (self.connection.id, self.link.slot);
            let checks_keys = self.context.replica.uses_keys();
            for command in commands {
                let command = match command {
                    BridgeCommand::Acknowledge(acks) => self.acknowledgement(acks),
                    BridgeCommand::AwaitRoom { mut next, is_stalled } => {
                        if let Some(next) = &mut next {
                            next.has_key &= checks_keys;
                        }
                        ConnectionCommand::AwaitRoom(AwaitRoom { connection, session, next, is_stalled })
                    }
                    BridgeCommand::Publish(mut incoming) => {
                        incoming.key.take_if(|_| !checks_keys);
                        ConnectionCommand::Publish(incoming.into_command(connection, session))
                    }
                };
                self.context.replica.propose(&mut permit, &command);
            }
        }
        .boxed()
    }
}

impl Drop for TakenLink {
    fn drop(&mut self) {
        disconnect(&self.context, self.connection.id, self.link.slot);
    }
}

fn is_urgent(acks: usize, window: u16, largest: u32) -> bool {
    acks >= URGENT_ACKS.min(usize::from(window / 2))
        || acks as u64 * u64::from(largest) >= LINK_WINDOW_BYTES / 2
}

#[cfg(test)]
mod tests {
    #[test]
    fn acknowledgements_of_half_a_window_of_bytes_do_not_wait() {
        assert_eq!([100, 1 << 20].map(|size| super::is_urgent(8, 8192, size)), [false, true]);
    }
}
