//! Gives a forecast this node's state, its disk, and the expressions of links. All of it blocks.

use std::sync::Arc;
use std::time::Instant;

use quartet_broker::{
    Broker, Cause, Delivery, ForecastSource, Intent, Loser, Message, MessageHandle, MessageLoss,
    RefillRequest,
};
use quartet_broker::{LinkChange, Quota, Receiver, SessionSlot, Timestamp, Unread};
use quartet_link::kafka::Oversized;
use quartet_link::{DeadLetter, LinkPlan, Record, side_queue};
use quartet_replica::Replica;

use crate::admin::links::definition::stored_plan;
use crate::admin::sparkplug::count_certificates;

pub(super) struct NodeSource {
    pub(super) replica: Replica,
    pub(super) until: Instant,
}

impl NodeSource {
    /// A stored message as its link would see it.
    fn record(&self, link: SessionSlot, position: u64, date: Timestamp, message: Message) -> Record {
        let tenant_since =
            self.read(|broker| broker.previous_tenant_removed_at(Some(link), &message.topic, date));
        Record { tenant_since, ..Record::outside(position, date, message) }
    }

    /// The waiting messages of a link that gets other MQTT topics, QoS 0, or fewer columns. No target refuses a message for that.
    pub(super) fn redirected(&self, link: &str, change: &LinkChange) -> Option<MessageLoss> {
        let LinkChange::Define { definition, .. } = change else { return None };
        let view = self.read(|broker| broker.inspect().link(link))?;
        let old = stored_plan(link, &view.link.definition)?;
        let new = stored_plan(link, definition)?;
        let [before, after] =
            [&old.definition, &new.definition].map(|it| [&it.topic, &it.local_prefix, &it.remote_prefix]);
        let mut waiting = view.queued + view.inflight;
        let cause = if before != after {
            Cause::Redirected
        } else if new.definition.maximum_qos == Some(0) && old.definition.maximum_qos != Some(0) {
            Cause::Downgraded
        } else if !new.dropped_columns(&old).is_empty() {
            waiting += view.dead_letters + self.read(|broker| broker.inspect().waiting_aside(link));
            Cause::ColumnsDropped
        } else {
            return None;
        };
        if waiting == 0 {
            return None;
        }
        // Some of them may get the same topic, have QoS 0 already, or have no value for the column.
        Some(MessageLoss {
            is_exact: false,
            ..MessageLoss::new(Receiver::from_suffixed_name(link), cause, waiting)
        })
    }

    /// The name and the stored bytes of the first tenant whose quota is lowered below them.
    pub(super) fn overfull_tenant<'a>(&self, intent: &'a Intent) -> Option<(&'a str, u64)> {
        intent.tenants.iter().find_map(|edit| {
            let quota = edit.quotas.iter().find(|(quota, _)| *quota == Quota::StoredBytes)?.1?;
            self.read(|broker| {
                let tenant = broker.registry().tenants().named(&edit.name)?;
                let stored = broker.tenant_use(tenant).stored_bytes;
                (quota < stored.min(tenant.quota(Quota::StoredBytes).unwrap_or(u64::MAX)))
                    .then_some((&*edit.name, stored))
            })
        })
    }

    /// Whether the change makes a running cluster refuse all clients, since it has never had an ACL.
    pub(super) fn begins_to_await_acl(&self, intent: &Intent) -> bool {
        intent.acl.is_none()
            && intent.settings.as_ref().is_some_and(|settings| settings.wait_for_first_acl)
            && self.read(|broker| {
                let access = broker.access();
                !broker.settings().wait_for_first_acl && access.loaded_at.0 == 0 && !access.list.is_loaded()
            })
    }

    /// Whether the change opens the cluster to every client.
    pub(super) fn opens_cluster(&self, intent: &Intent) -> bool {
        let (settings, access) = self.read(|broker| (broker.settings().clone(), broker.access().clone()));
        if !settings.open_tenants && intent.settings.as_ref().is_some_and(|new| new.open_tenants) {
            return true;
        }
        let awaits_acl = settings.wait_for_first_acl && access.loaded_at.0 == 0 && !access.list.is_loaded();
        match &intent.acl {
            Some(new) => access.list.is_opened_by(new) || (awaits_acl && !new.is_loaded()),
            None => awaits_acl && intent.settings.as_ref().is_some_and(|new| !new.wait_for_first_acl),
        }
    }

    /// The retained Sparkplug certificates, if the change turns `sparkplug_aware` off. The node deletes them, and not the core.
    pub(super) fn certificates(&self, intent: &Intent) -> Option<MessageLoss> {
        let ends = !intent.settings.as_ref()?.sparkplug_aware
            && self.read(|broker| broker.settings().sparkplug_aware);
        let count = ends.then(|| count_certificates(&self.replica)).filter(|count| *count > 0)?;
        Some(MessageLoss::new(Loser::Retained, Cause::Deleted, count))
    }
}

impl ForecastSource for NodeSource {
    fn read<R>(&self, look: impl FnOnce(&Broker) -> R) -> R {
        self.replica.read(look)
    }

    fn items(&self, request: RefillRequest) -> Vec<Delivery> {
        self.replica.items(request).unwrap_or_default()
    }

    fn message(&self, handle: MessageHandle) -> Option<Arc<Message>> {
        self.replica.message(handle).filter(|message| !message.is_lost())
    }

    fn has_time(&self) -> bool {
        Instant::now() < self.until
    }

    fn link_filter(&self, link: &str, definition: &str) -> Option<impl Fn(Unread<'_>) -> Option<Cause>> {
        let view = self.read(|broker| broker.inspect().link(link))?;
        let old = stored_plan(link, &view.link.definition)?;
        let new = stored_plan(link, definition).filter(|new| new.selects_otherwise(&old))?;
        Some(move |unread: Unread<'_>| {
            let date = self.read(|broker| broker.calendar().date_of(unread.time));
            let mut record = self.record(view.slot, unread.position, date, Message::clone(unread.message));
            if unread.has_moved {
                side_queue::restore(&mut record);
            }
            new.loss_of(&record, Some(&old))
        })
    }

    fn retry_filter(&self, link: &str) -> Option<impl Fn(Unread<'_>) -> Option<Cause>> {
        let view = self.read(|broker| broker.inspect().link(link))?;
        let plan = stored_plan(link, &view.link.definition).filter(LinkPlan::selects)?;
        Some(move |unread: Unread<'_>| {
            let DeadLetter { time, message, refusal, .. } =
                DeadLetter::read(unread.message).filter(DeadLetter::is_outgoing)?;
            // Kafka has the content of this one.
            if refusal == Oversized::refusal() {
                return Some(Cause::Unchecked);
            }
            plan.loss_of(&self.record(view.slot, unread.position, time, message), None)
        })
    }
}
