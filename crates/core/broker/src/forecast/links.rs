//! What links, streams and work queues lose when they are changed or removed, and at a retry.

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::commands::link::LinkChange;
use crate::forecast::intent::Intent;
use crate::forecast::loss::{Cause, MessageLoss};
use crate::forecast::source::{ForecastSource, Unread};
use crate::forecast::stock::{Stock, has_moved};
use crate::inspect::links::LinkView;
use crate::mutant;
use crate::receivers::collectors::CollectorRules;
use crate::receivers::jobs::operator::{JobAction, JobChange};
use crate::receivers::session::Session;
use crate::receivers::stream::{MessageStream, StreamRules};
use crate::receivers::work_queue::{JobList, WorkQueue};
use crate::values::amount::Amount;
use crate::values::backlog::Backlog;
use crate::values::delivery::Delivery;
use crate::values::digest::length;
use crate::values::receiver::{Receiver, ReceiverKind, SessionSlot, dead_letter_queue_name};
use crate::values::settings::WhenQueueFull;
use crate::values::timestamp::Timestamp;

pub(super) fn forecast(intent: &Intent, source: &impl ForecastSource, found: &mut dyn FnMut(MessageLoss)) {
    for (name, change) in &intent.links {
        let losses = source
            .read(|broker| [at_once, soon, beyond_dead_letters].map(|count| count(broker, name, change)));
        losses.into_iter().flatten().for_each(&mut *found);
        if let LinkChange::Define { definition, .. } = change {
            filtered(source, name, definition, found);
        }
    }
    if let Some((name, count)) = &intent.retried {
        retried(source, name, *count, found);
    }
}

/// What a new definition does to the messages that the link has yet to read. Skipped ones become dead letters whatever it says.
fn filtered(source: &impl ForecastSource, name: &str, definition: &str, found: &mut dyn FnMut(MessageLoss)) {
    let Some(judge) = source.link_filter(name, definition) else { return };
    let Some(link) = source.read(|broker| broker.inspect().link(name)) else { return };
    for slot in source.read(|broker| unread_queues(broker, link.slot)) {
        let look = |broker: &Broker| {
            let session = broker.receivers.sessions.get(slot)?;
            Some((Stock::of(broker, slot, session), session.link.as_ref()?.marks.skipped))
        };
        let Some((stock, skipped)) = source.read(look) else { continue };
        let mut positions = stock.positions();
        let judge = |_: &_, item: &Delivery, message: &_| {
            let position = positions.next().filter(|position| *position > skipped)?;
            judge(Unread { message, position, time: item.link_time, has_moved: slot != link.slot })
        };
        stock.count(source, Cause::MayBeFiltered, judge).for_each(&mut *found);
    }
}

/// A link's own queue and its outgoing side queues. The messages in incoming ones have passed its definition.
pub(super) fn unread_queues(broker: &Broker, link: SessionSlot) -> Vec<SessionSlot> {
    let receivers = &broker.receivers;
    let sides =
        receivers.sessions.get(link).into_iter().flat_map(|session| receivers.side_queues(session.name()));
    let outgoing = sides.filter(|(_, slot, side)| side.waiting() > 0 && !receivers.is_incoming(*slot));
    [link].into_iter().chain(outgoing.map(|(_, slot, _)| slot)).collect()
}

/// What a link's definition does to its oldest `count` dead letters. That is certain only if they all fit into its queue.
fn retried(source: &impl ForecastSource, name: &str, count: u64, found: &mut dyn FnMut(MessageLoss)) {
    let Some(judge) = source.retry_filter(name) else { return };
    let look = |broker: &Broker| {
        let link = broker.inspect().link(name)?;
        let letters = broker.inspect().link(&dead_letter_queue_name(name))?;
        let count = if mutant!(broker.cluster.mutants, RetryUnplanned) { 0 } else { count };
        let stock =
            Stock::of(broker, letters.slot, broker.receivers.sessions.get(letters.slot)?).first(count);
        Some((stock, link.last_position + link.queued, broker.ledger().has_room_for_retry(link.slot, count)))
    };
    let Some((stock, mut position, has_room)) = source.read(look) else { return };
    let judge = |_: &_, item: &Delivery, message: &_| {
        position += 1;
        judge(Unread { message, position, time: item.link_time, has_moved: false })
    };
    for loss in stock.count(source, Cause::MayBeFiltered, judge) {
        found(if has_room { loss } else { loss.at_most() });
    }
}

/// The messages of a link, its side queues and its dead letters. One that has just moved counts once.
fn held_by(broker: &Broker, view: &LinkView) -> u64 {
    let receivers = &broker.receivers;
    let own = receivers.sessions.get(view.slot).into_iter();
    let open = |session: &Session| {
        let moved = session.outbound.inflight().values().filter(|sent| has_moved(broker, session, sent));
        session.outbound.queue().len() + length(session.outbound.inflight().len() - moved.count())
    };
    own.chain(receivers.side_queues(&view.name).map(|(.., side)| side)).map(open).sum::<u64>()
        + view.dead_letters
}

/// What full dead letters drop when more messages are skipped.
fn beyond_dead_letters(broker: &Broker, name: &str, change: &LinkChange) -> Option<MessageLoss> {
    let skipped = at_once(broker, name, change).filter(|loss| loss.cause == Cause::SetAside)?;
    let view = broker.inspect().link(name)?;
    let added = Amount { messages: skipped.messages, bytes: view.waiting_bytes };
    let (loss, when_full) = dead_letter_overflow(broker, broker.receivers.link_of(view.slot), added)?;
    (when_full != WhenQueueFull::Keep).then_some(loss)
}

/// How many messages find no room if at most `added` join a link's dead letters, and the rule that then applies.
pub(super) fn dead_letter_overflow(
    broker: &Broker,
    link: SessionSlot,
    added: Amount,
) -> Option<(MessageLoss, WhenQueueFull)> {
    let name = dead_letter_queue_name(broker.receivers.sessions.get(link)?.name());
    let letters = broker.inspect().link(&name);
    let limits = broker.ledger().limits_of_dead_letters(link)?;
    let (messages, bytes) =
        letters.map_or((0, 0), |letters| (letters.queued + letters.inflight, letters.waiting_bytes));
    let beyond = if bytes + added.bytes > limits.bytes {
        added.messages
    } else {
        (messages + added.messages).saturating_sub(limits.messages)
    };
    Some((
        MessageLoss::new(Receiver::from_suffixed_name(&name), Cause::OverLimit, beyond).at_most(),
        limits.when_full,
    ))
}

fn at_once(broker: &Broker, name: &str, change: &LinkChange) -> Option<MessageLoss> {
    let (view, receiver) = (broker.inspect().link(name)?, Receiver::from_suffixed_name(name));
    let (stream, queue) =
        (broker.receivers.collectors.stream(view.slot), broker.receivers.collectors.queue(view.slot));
    let in_doubt = |queue: &WorkQueue| queue.list(JobList::InDoubt).map_or(0, Backlog::message_count);
    let all = held_by(broker, &view)
        + stream.map_or(0, |stream| broker.receivers.messages_in(stream))
        + queue.map_or(0, |queue| queue.jobs() + queue.kept() + in_doubt(queue));
    let (cause, messages) = match change {
        LinkChange::Remove if receiver.kind == ReceiverKind::DeadLetters => (Cause::Deleted, all),
        // What a link has read from a stream stays there, unless the stream has deleted it meanwhile.
        LinkChange::Remove if broker.streams_read_by(view.slot).next().is_some() => {
            return Some(MessageLoss::new(receiver, Cause::Removed, all).at_most());
        }
        LinkChange::Remove => (Cause::Removed, all),
        LinkChange::Collect(CollectorRules::Stream(rules)) => {
            (Cause::Trimmed, trimmed(broker, stream?, rules, broker.time()))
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
        [0, 86_400].map(|seconds| trimmed(broker, stream, rules, broker.time().plus_seconds(seconds)));
    Some(MessageLoss::new(Receiver::from_suffixed_name(name), Cause::Shortened, tomorrow.saturating_sub(now)))
}

/// How many more of its present messages a stream has lost at `time` under these rules than under its own.
fn trimmed(broker: &Broker, stream: &MessageStream, rules: &StreamRules, time: Timestamp) -> u64 {
    let [before, after] = [&stream.rules, rules].map(|rules| {
        let mut stream = MessageStream { rules: rules.clone(), ..stream.clone() };
        while stream.next_deadline().is_some_and(|at| at <= time) {
            stream.shorten();
        }
        broker.receivers.messages_in(&stream)
    });
    before.saturating_sub(after)
}
