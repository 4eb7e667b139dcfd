//! What links, streams, work queues and tenants lose when they are changed or removed.

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::commands::link::LinkChange;
use crate::forecast::intent::Intent;
use crate::forecast::loss::{Cause, Loser, MessageLoss};
use crate::forecast::source::ForecastSource;
use crate::forecast::stock::Stock;
use crate::receivers::collectors::CollectorRules;
use crate::receivers::jobs::operator::{JobAction, JobChange};
use crate::receivers::link::isolation::Direction;
use crate::receivers::stream::{MessageStream, StreamRules};
use crate::receivers::work_queue::{JobList, WorkQueue};
use crate::values::backlog::Backlog;
use crate::values::digest::length;
use crate::values::receiver::{Receiver, ReceiverKind};
use crate::values::timestamp::Timestamp;

pub(super) fn forecast(intent: &Intent, source: &impl ForecastSource, found: &mut dyn FnMut(MessageLoss)) {
    for (name, change) in &intent.links {
        source
            .read(|broker| [at_once(broker, name, change), soon(broker, name, change)])
            .into_iter()
            .flatten()
            .for_each(&mut *found);
        let LinkChange::Define { definition, .. } = change else { continue };
        let Some(judge) = source.link_filter(name, definition) else { continue };
        for stock in source.read(|broker| unread(broker, name)).unwrap_or_default() {
            stock
                .count(source, Cause::Filtered, |_, item, message| judge(item, message))
                .for_each(&mut *found);
        }
    }
    for id in &intent.removed_tenants {
        let loss = source.read(|broker| {
            let tenant = broker.registry.tenants.get(*id)?;
            let used = broker.tenant_use(tenant);
            let sides = broker.receivers.incoming_side_queues(&tenant.name);
            let aside: u64 = sides
                .iter()
                .filter_map(|name| broker.inspect().link(name))
                .map(|side| side.queued + side.inflight)
                .sum();
            Some(MessageLoss::new(
                Loser::Tenant(tenant.name.clone()),
                Cause::Removed,
                used.stored_messages + used.retained_messages + aside,
            ))
        });
        loss.into_iter().for_each(&mut *found);
    }
}

/// The messages to which a link has yet to apply its definition.
fn unread(broker: &Broker, name: &str) -> Option<Vec<Stock>> {
    let (slot, receivers) = (broker.inspect().link(name)?.slot, &broker.receivers);
    let mut stocks = Vec::from([Stock::of(broker, slot, receivers.sessions.get(slot)?)]);
    if receivers.isolation(slot).is_some_and(|isolation| isolation.direction == Direction::Out) {
        stocks.extend(receivers.side_queues(name).map(|(_, slot, side)| Stock::of(broker, slot, side)));
    }
    Some(stocks)
}

fn at_once(broker: &Broker, name: &str, change: &LinkChange) -> Option<MessageLoss> {
    let (view, receiver) = (broker.inspect().link(name)?, Receiver::of_link(name));
    let (stream, queue) =
        (broker.receivers.collectors.stream(view.slot), broker.receivers.collectors.queue(view.slot));
    let in_doubt = |queue: &WorkQueue| queue.list(JobList::InDoubt).map_or(0, Backlog::messages);
    let all = view.queued
        + view.inflight
        + view.dead_letters
        + broker.inspect().waiting_aside(name)
        + stream.map_or(0, |stream| stream.items.messages())
        + queue.map_or(0, |queue| queue.jobs() + queue.kept() + in_doubt(queue));
    let (cause, messages) = match change {
        LinkChange::Remove if receiver.kind == ReceiverKind::DeadLetters => (Cause::Deleted, all),
        LinkChange::Remove => (Cause::Removed, all),
        LinkChange::Collect(CollectorRules::Stream(rules)) => {
            (Cause::Trimmed, trimmed(stream?, rules, broker.time()))
        }
        // A job stays if a connected worker has it.
        LinkChange::Jobs(_, JobChange::PurgeAll) => {
            return Some(MessageLoss {
                is_exact: queue?.open() == 0,
                ..MessageLoss::new(receiver, Cause::Deleted, all)
            });
        }
        LinkChange::Jobs(_, JobChange::PurgeFailed) => (Cause::Deleted, queue?.kept()),
        LinkChange::Jobs(_, JobChange::PurgeInDoubt) => (Cause::Deleted, in_doubt(queue?)),
        LinkChange::Jobs(_, JobChange::Current(JobAction::Purge, jobs)) => {
            (Cause::Deleted, length(jobs.len()))
        }
        LinkChange::Jobs(
            _,
            JobChange::Failed(JobAction::Purge, jobs) | JobChange::InDoubt(JobAction::Purge, jobs),
        ) => (Cause::Deleted, length(jobs.len())),
        LinkChange::Skip(until) if broker.receivers.is_incoming(view.slot) => {
            (Cause::Deleted, until.saturating_sub(view.position()))
        }
        // The target may have some of them already.
        LinkChange::Skip(until) => {
            return Some(
                MessageLoss::new(receiver, Cause::SetAside, until.saturating_sub(view.position())).at_most(),
            );
        }
        LinkChange::Jobs(..)
        | LinkChange::Collect(CollectorRules::Queue(_))
        | LinkChange::Define { .. }
        | LinkChange::Pause
        | LinkChange::Resume
        | LinkChange::Note(_)
        | LinkChange::Rename(_) => return None,
    };
    Some(MessageLoss::new(receiver, cause, messages))
}

/// What a stream loses within a day, beside what it loses at once. `10s` for `10d` may find only young messages.
fn soon(broker: &Broker, name: &str, change: &LinkChange) -> Option<MessageLoss> {
    let LinkChange::Collect(CollectorRules::Stream(rules)) = change else { return None };
    let stream = broker.receivers.collectors.stream(broker.inspect().link(name)?.slot)?;
    let [now, tomorrow] =
        [0, 86_400].map(|seconds| trimmed(stream, rules, broker.time().plus_seconds(seconds)));
    Some(MessageLoss::new(Receiver::of_link(name), Cause::Shortened, tomorrow.saturating_sub(now)))
}

/// How many more of its present messages a stream has lost at `time` under these rules than under its own.
fn trimmed(stream: &MessageStream, rules: &StreamRules, time: Timestamp) -> u64 {
    let [before, after] = [&stream.rules, rules].map(|rules| {
        let mut stream = MessageStream { rules: rules.clone(), ..stream.clone() };
        while stream.next_deadline().is_some_and(|at| at <= time) {
            stream.shorten();
        }
        stream.items.messages()
    });
    before.saturating_sub(after)
}
