//! Adds up the losses of a forecast by their cause, and puts them in words.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quartet_admin::access::DeniedPublishers;
use quartet_admin::plan::PlannedLoss;
use quartet_broker::{Cause, DeniedSubscriptions, Loser, MessageLoss};
use quartet_packet::{TopicFilter, Utf8String};
use quartet_units::words;

use crate::backlog::owner_in_words;
use crate::stalls::cut;

/// How many of the largest losers a sentence names.
const NAMED: usize = 5;

pub(super) const FILTERED: &str = "filtered";
pub(super) const OVER_BUDGET: &str = "over-budget";

#[derive(Default)]
pub(super) struct Summary(BTreeMap<Cause, Sum>);

#[derive(Default)]
struct Sum {
    messages: u64,
    losers: usize,
    is_bound: bool,
    /// Whether any of the losses has another reason than a lock-out.
    may_hold_up: bool,
    largest: Vec<MessageLoss>,
}

impl Summary {
    pub(super) fn add(&mut self, loss: MessageLoss) {
        let sum = self.0.entry(loss.cause).or_default();
        sum.messages += loss.messages;
        sum.losers += 1;
        sum.is_bound |= !loss.is_exact;
        sum.may_hold_up |= !loss.is_lock_out;
        sum.largest.push(loss);
        sum.largest.sort_by_key(|loss| Reverse(loss.messages));
        sum.largest.truncate(NAMED);
    }

    pub(super) fn losses(self, needs_force: impl Fn(Cause) -> bool) -> Vec<PlannedLoss> {
        let planned = |(cause, sum): (Cause, Sum)| {
            let (name, verb, rescue) = wording(cause);
            let (bound, count) =
                (if sum.is_bound { "up to " } else { "" }, words::count(sum.messages, "message"));
            let what = if cause == Cause::Aged { String::new() } else { format!("{bound}{count} of ") };
            PlannedLoss {
                cause: name.to_owned(),
                messages: sum.messages,
                exact: !sum.is_bound,
                can_be_saved: rescue.is_some(),
                needs_force: sum.may_hold_up && needs_force(cause),
                text: format!(
                    "the change {verb} {what}{}; {}",
                    sum.losers(),
                    rescue.unwrap_or("that cannot be undone")
                ),
            }
        };
        self.0.into_iter().map(planned).collect()
    }
}

impl Sum {
    fn losers(&self) -> String {
        if let [only] = &self.largest[..] {
            return name_of(&only.loser);
        }
        let largest = self.largest.iter().map(|loss| match loss.messages {
            0 => name_of(&loss.loser),
            messages => format!("{} ({})", name_of(&loss.loser), words::count(messages, "message")),
        });
        let more = (self.losers > NAMED).then(|| format!("and {} more", self.losers - NAMED));
        Vec::from_iter(largest.chain(more)).join(", ")
    }
}

/// A quota below what a tenant stores needs force even if it evicts nothing, because it costs the next messages.
pub(super) fn no_room(tenant: &str, stored_bytes: u64) -> PlannedLoss {
    PlannedLoss {
        cause: OVER_BUDGET.to_owned(),
        messages: 0,
        exact: true,
        can_be_saved: true,
        needs_force: true,
        text: format!(
            "{tenant} stores {}, so the quota leaves no room for its new messages",
            words::size(stored_bytes)
        ),
    }
}

pub(super) fn denied_subscriptions(denied: &DeniedSubscriptions, may_hold_up: bool) -> PlannedLoss {
    let bound = if denied.is_exact { "" } else { "at least " };
    let count = words::count(denied.count, "subscription");
    let client_id = cut(denied.example.0.as_str());
    let filter = cut(denied.example.1.as_str());
    let (verb, effect) = if denied.is_partly {
        ("takes topics from", "later messages on those topics are acknowledged, but not delivered there")
    } else {
        ("denies", "a denied subscription gets no more messages")
    };
    let text = format!(
        "the change {verb} {bound}{count}, such as {filter:?} of the session {client_id:?}; {effect}"
    );
    PlannedLoss {
        needs_force: denied.is_protected && may_hold_up,
        ..of_later_messages("subscriptions-denied", text)
    }
}

/// `None` if all publishers were checked, and keep their topics.
pub(super) fn denied_publishers(denied: &DeniedPublishers) -> Option<PlannedLoss> {
    let text = match &denied.example {
        Some((client_id, topic)) => {
            let bound = if denied.is_partial { "at least " } else { "" };
            let count = words::count(denied.count, "connected publisher");
            format!(
                "the change takes topics from {bound}{count}, such as {topic:?} from {client_id:?}; later messages on those topics reach \
                 no subscriber"
            )
        }
        None if denied.is_partial => {
            "the change may take topics from connected publishers; they are too many to check now".to_owned()
        }
        None => return None,
    };
    Some(PlannedLoss { needs_force: true, ..of_later_messages("publishers-denied", text) })
}

/// Only a warning: a node that is down has no publishers, and must not hold up every change of the ACL.
pub(super) fn unasked_publishers(nodes: &[String]) -> PlannedLoss {
    let text = format!(
        "no answer from {}, so the change may take topics from publishers that are connected there",
        nodes.join(", ")
    );
    PlannedLoss { exact: false, ..of_later_messages("unchecked", text) }
}

pub(super) fn opened_cluster() -> PlannedLoss {
    let text =
        "the change opens the cluster: any client that can connect may then use topics that no rule gives it";
    PlannedLoss { needs_force: true, ..of_later_messages("cluster-opened", text.to_owned()) }
}

pub(super) fn awaited_acl() -> PlannedLoss {
    let text = "the cluster has no ACL, so wait_for_first_acl refuses every client that connects; load one with quartet acl load";
    of_later_messages("clients-refused", text.to_owned())
}

pub(super) fn stopped_consumers(consumers: &[(Utf8String, TopicFilter)]) -> Option<PlannedLoss> {
    let (client_id, filter) = consumers.first()?;
    let text = format!(
        "the first tenant stops {}, such as {:?} at {:?}, since their filters also match the topics of tenants; the messages then wait \
         until the ACL gives them a rule with no-tenant (docs/tenants.md), so better load that first",
        words::count(consumers.len() as u64, "consumer"),
        cut(client_id.as_str()),
        cut(filter.as_str())
    );
    Some(PlannedLoss { needs_force: true, ..of_later_messages("consumers-stopped", text) })
}

pub(super) fn outdated_node(needs_force: bool) -> PlannedLoss {
    let text = "this node has no leader or lags behind, so the change may cost messages that it does not know of; ask a node that \
                quartet status shows as serving";
    PlannedLoss {
        exact: false,
        can_be_saved: false,
        needs_force,
        ..of_later_messages("unchecked", text.to_owned())
    }
}

/// A warning of a change that costs only messages which this node has not stored yet.
fn of_later_messages(cause: &str, text: String) -> PlannedLoss {
    PlannedLoss {
        cause: cause.to_owned(),
        messages: 0,
        exact: true,
        can_be_saved: true,
        needs_force: false,
        text,
    }
}

fn name_of(loser: &Loser) -> String {
    match loser {
        Loser::Owner(owner) => owner_in_words(owner),
        Loser::Tenant(name) => format!("the tenant {name}"),
        Loser::Retained => "the retained ones".to_owned(),
        Loser::DeadLetters => "the cluster's dead letters".to_owned(),
    }
}

/// The name of a cause, what the change does to the messages, and how they can be saved.
fn wording(cause: Cause) -> (&'static str, &'static str, Option<&'static str>) {
    const AT_DELIVERY: Option<&str> =
        Some("they are dropped at their delivery, so undoing it saves those that still wait");
    const EVICTED: Option<&str> =
        Some("new messages evict them, so raising the limit again saves those that are left");
    match cause {
        Cause::Removed => ("removed", "deletes", None),
        Cause::Deleted => ("deleted", "deletes", None),
        Cause::Trimmed => ("trimmed", "deletes the oldest", None),
        Cause::Disconnected => {
            ("disconnected", "ends sessions that last only for their connection, and so deletes", None)
        }
        Cause::Reassigned => (
            "reassigned",
            "gives a client id to another user, and so withholds",
            Some("they are deleted at that user's first Clean Start, so undoing it before then saves them"),
        ),
        Cause::Shortened => {
            ("shortened", "leaves less than a day to", Some("undoing it saves those that are left"))
        }
        Cause::Aged => (
            "aged",
            "sets an age limit of less than a day for",
            Some("the stored messages stay, but each later one is deleted if it waits that long"),
        ),
        Cause::Redirected => (
            "redirected",
            "gives other topics to",
            Some(
                "without a subscriber there they are lost, so undoing it saves them only while the link is paused",
            ),
        ),
        Cause::Downgraded => (
            "downgraded",
            "lowers to QoS 0",
            Some("they may be lost on their way, so undoing it saves them only while the link is paused"),
        ),
        Cause::ColumnsDropped => (
            "columns-dropped",
            "drops columns of",
            Some("they are written without them, so undoing it saves them only while the link is paused"),
        ),
        Cause::Denied => (
            "denied",
            "denies",
            Some("at their delivery they become dead letters, whose room is bounded, so undo it soon"),
        ),
        Cause::Characters => ("characters", "forbids the control characters in", AT_DELIVERY),
        Cause::Filtered => (
            FILTERED,
            "filters out or empties",
            Some(
                "they are lost when the link reads them, so undoing it saves them only while the link is paused",
            ),
        ),
        Cause::PublisherDenied => (
            "publisher-denied",
            "denies",
            Some("when they are due they become dead letters, whose room is bounded, so undo it soon"),
        ),
        Cause::OverLimit => ("over-limit", "leaves no room in the queue for", EVICTED),
        Cause::OverBudget => (OVER_BUDGET, "leaves no room in the budget or quota for", EVICTED),
        Cause::Unchecked => (
            "unchecked",
            "may deny",
            Some("they are too many to check now, and undoing it saves those that still wait"),
        ),
        Cause::MayBeFiltered => (
            "unchecked",
            "may filter out",
            Some(
                "they are too many to check, Sparkplug, or split into fewer parts, and undoing it saves them only while the link is paused",
            ),
        ),
        Cause::LeftInLink => (
            "left-in-link",
            "leaves a removed tenant's messages where they are:",
            Some(
                "your own targets still get them, and those that would reach a new tenant of that name become dead letters",
            ),
        ),
        Cause::CrowdedOut => (
            "over-limit",
            "may make dead letters of a removed tenant's messages, and so leave no room for",
            Some("raise that limit first, or let the link deliver before you add the tenant"),
        ),
        Cause::NoRoomAside => (
            "no-room-aside",
            "may make dead letters of a removed tenant's messages, but finds no room for",
            Some(
                "the link then waits, for all tenants, until you clear its dead letters or raise their limit",
            ),
        ),
        Cause::Skipped => ("skipped", "skips", Some("they stay in their stream, and can be read again")),
        Cause::SetAside => {
            ("set-aside", "makes dead letters of", Some("quartet link retry sends them again"))
        }
        Cause::Withheld => ("withheld", "withholds", Some("they wait until a subscriber may receive them")),
        Cause::NotResent => (
            "not-resent",
            "prevents a resend of",
            Some("they were sent, and become dead letters only if the client does not get them now"),
        ),
    }
}
