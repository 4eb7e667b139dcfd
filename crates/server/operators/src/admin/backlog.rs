//! Shows the backlog (the queued messages and their disk budget), and changes the queue limits of individual users, sessions and links.

use quartet_admin::Perform;
use quartet_admin::backlog::{
    self, Backlog, ChangeQueueRule, GetBacklog, Holder, ListQueueRules, QueueRules, RemoveQueueRule,
    RuleValues,
};
use quartet_admin::plan::{Draft, Prepare};
use quartet_broker::{
    Broker, ClusterCommand, CollectorKind, MAX_QUEUE_RULES, QueueRule, Receiver, ReceiverKind, RuleHolder,
    SetQueueRule, WhenQueueFull, link_client_id, link_name_from_client_id,
};
use quartet_packet::Utf8String;
use quartet_units::{ByteSize, Span, parse_size, parse_span};
use tonic::Status;

use super::collectors::not_found;
use super::links::no_such_link;
use super::plan::Prepared;
use super::resources::change_set::ChangeSet;
use super::service::{Service, refused};
use super::short_queues;
use quartet_clients::internal_connection::ANSWER_TIMEOUT;

const UNLIMITED: &str = "unlimited";
const NEVER: &str = "never";

/// The maximum length in bytes of a name that has its own queue limits. Every change hashes and stores the names of all rules.
const LONGEST_NAME: usize = 1024;

impl Perform<GetBacklog> for Service {
    async fn perform(&self, _: GetBacklog) -> Result<Backlog, Status> {
        let searched = short_queues::find(self.replica()).await?;
        Ok(self.handle.backlog.full_report(self.replica(), &self.replica().status().members, searched))
    }
}

impl Perform<ListQueueRules> for Service {
    async fn perform(&self, _: ListQueueRules) -> Result<QueueRules, Status> {
        let rules = self.replica().read(|broker| broker.receivers().queue_rules().clone());
        Ok(QueueRules { limits: rules.iter().map(|(holder, rule)| shown(holder, *rule)).collect() })
    }
}

impl Prepare<ChangeQueueRule> for Service {
    async fn prepare(&self, request: ChangeQueueRule) -> Prepared<'_, backlog::QueueRule> {
        check_rate(request.holder, &request.body)?;
        let holder = holder(request.holder, &request.name)?;
        let change = move |before: Option<QueueRule>| {
            changed(before.unwrap_or_default(), &request.body).map_err(Status::invalid_argument)
        };
        self.draft_rule(holder, change)
    }
}

impl Prepare<RemoveQueueRule> for Service {
    async fn prepare(&self, request: RemoveQueueRule) -> Prepared<'_, backlog::QueueRule> {
        let holder = holder(request.holder, &request.name)?;
        let none = move || {
            Status::not_found(format!(
                "{:?} has no limits of its own; see quartet backlog limits",
                request.name
            ))
        };
        let remove = move |before: Option<QueueRule>| before.map(|_| QueueRule::default()).ok_or_else(&none);
        self.draft_rule(holder, remove)
    }
}

impl Service {
    fn draft_rule<'a>(
        &'a self,
        holder: RuleHolder,
        change: impl Fn(Option<QueueRule>) -> Result<QueueRule, Status> + Send + Sync + 'a,
    ) -> Prepared<'a, backlog::QueueRule> {
        self.check_serving()?;
        let replica = self.replica();
        replica.read(|broker| check_link(broker, &holder))?;
        let (mut set, before) = replica
            .read(|broker| (ChangeSet::new(replica, broker), broker.receivers().queue_rules().get(&holder)));
        let after = change(before)?;
        let backlog::QueueRule { holder: kind, name, .. } = shown(&holder, after);
        let title = format!("limits of {name:?}");
        let lines =
            set.add_and_describe(&kind, [&name, &title], Some(&before.unwrap_or_default()), Some(&after))?;
        Ok(Draft::new(
            lines,
            set.intent,
            async move { Ok(shown(&holder, self.set_rule(&holder, change).await?)) },
        ))
    }

    /// Replaces the queue limits of `holder` with the result of `change`, and waits until this node has applied that.
    async fn set_rule(
        &self,
        holder: &RuleHolder,
        change: impl Fn(Option<QueueRule>) -> Result<QueueRule, Status>,
    ) -> Result<QueueRule, Status> {
        let replica = self.replica();

        // The command is ignored if any queue rule has changed since the rules were read, so retry until it takes effect.
        let until_done = async {
            let mut proposed = None;
            loop {
                let (read_at, rules) =
                    replica.read(|broker| (broker.index(), broker.receivers().queue_rules().clone()));
                let before = rules.get(holder);
                if proposed == Some(before.unwrap_or_default()) {
                    return Ok(before.unwrap_or_default());
                }
                replica.read(|broker| check_link(broker, holder))?;
                let rule = change(before)?;
                if rule == before.unwrap_or_default() {
                    return Ok(rule);
                }
                if before.is_none() && rules.iter().len() >= MAX_QUEUE_RULES {
                    return Err(refused(format!(
                        "at most {MAX_QUEUE_RULES} users, sessions and links can have limits of their own; give them to a user \
                         in place of its sessions, or remove some with quartet backlog reset"
                    )));
                }
                proposed = Some(rule);
                let command =
                    ClusterCommand::SetQueueRule(SetQueueRule { holder: holder.clone(), rule, read_at });
                let is_decided = |broker: &Broker| broker.receivers().queue_rules().changed_at > read_at;
                replica.propose_until(&command, is_decided).await.map_err(refused)?;
            }
        };
        let late =
            |_| refused("the change is not committed yet, and may still come; see quartet cluster status");
        tokio::time::timeout(ANSWER_TIMEOUT, until_done).await.map_err(late)?
    }
}

pub(super) fn holder(kind: Holder, name: &str) -> Result<RuleHolder, Status> {
    let text = match kind {
        Holder::Link => link_client_id(name),
        Holder::Queue => link_client_id(&CollectorKind::Queue.internal_link_name(name)),
        Holder::User | Holder::Session => Utf8String::try_from(name).ok(),
    };
    let text = text.filter(|_| (1..=LONGEST_NAME).contains(&name.len())).ok_or_else(|| {
        Status::invalid_argument(format!(
            "the name is no text of MQTT with 1 to {LONGEST_NAME} bytes; check it"
        ))
    })?;
    Ok(if kind == Holder::User { RuleHolder::User(text) } else { RuleHolder::Session(text) })
}

/// Rejects new limits for a link or work queue that does not exist. Limits are deleted with their link, so those for a misspelt name would
/// stay for ever.
fn check_link(broker: &Broker, holder: &RuleHolder) -> Result<(), Status> {
    let RuleHolder::Session(id) = holder else { return Ok(()) };
    match link_name_from_client_id(id.as_str()).filter(|name| {
        broker.inspect().link(name).is_none() && broker.receivers().queue_rules().get(holder).is_none()
    }) {
        Some(name) => Err(match Receiver::from_suffixed_name(name) {
            Receiver { kind: ReceiverKind::WorkQueue, name } => {
                not_found(CollectorKind::Queue, name.as_str())
            }
            _ => no_such_link(name),
        }),
        None => Ok(()),
    }
}

/// Returns `rule` with the limits that `values` specifies replaced. The others are unchanged.
pub(super) fn changed(rule: QueueRule, values: &RuleValues) -> Result<QueueRule, String> {
    let messages = |text: &str| match text {
        UNLIMITED => Some(u64::MAX),
        _ => text.replace('_', "").parse().ok().filter(|count| *count > 0),
    };
    let bytes = |text: &str| match text {
        UNLIMITED => Some(u64::MAX),
        _ => parse_size(text).ok().map(|size| size.0).filter(|size| *size > 0),
    };
    let age = |text: &str| match text {
        NEVER | UNLIMITED => Some(u32::MAX),
        _ => parse_span(text)
            .ok()
            .and_then(|span| span.0.as_secs().try_into().ok())
            .filter(|seconds| *seconds > 0),
    };
    let rate = |text: &str| match text {
        UNLIMITED => Some(u32::MAX),
        _ => text.replace('_', "").parse().ok().filter(|count| *count > 0),
    };
    let when_full = |text: &str| match text {
        "drop" => Some(WhenQueueFull::Drop),
        _ => [WhenQueueFull::Keep, WhenQueueFull::Drop, WhenQueueFull::DropOldest]
            .into_iter()
            .find(|rule| rule.name() == text),
    };
    Ok(QueueRule {
        messages: value(
            "messages",
            "a whole number from 1 on, unlimited",
            &values.messages,
            rule.messages,
            messages,
        )?,
        bytes: value(
            "bytes",
            "a whole number from 1 on with its unit, as 10GiB, unlimited",
            &values.bytes,
            rule.bytes,
            bytes,
        )?,
        age: value(
            "age",
            "a whole number with s, min, h or d, from 1s to 136 years, never",
            &values.age,
            rule.age,
            age,
        )?,
        when_full: value(
            "when full",
            "keep, drop-newest, drop-oldest",
            &values.when_full,
            rule.when_full,
            when_full,
        )?,
        rate: value(
            "rate",
            "a whole number of messages per second from 1 on, unlimited",
            &values.rate,
            rule.rate,
            rate,
        )?,
    })
}

fn value<T>(
    what: &str,
    expected: &str,
    written: &Option<String>,
    before: Option<T>,
    read: impl Fn(&str) -> Option<T>,
) -> Result<Option<T>, String> {
    match written.as_deref().map(str::trim) {
        None => Ok(before),
        Some("default") => Ok(None),
        Some(text) => read(text)
            .map(Some)
            .ok_or_else(|| format!("{what}: {text:?} is not possible; write {expected} or default")),
    }
}

/// Formats a rule's queue limits in the syntax in which operators set them.
pub fn shown(holder: &RuleHolder, rule: QueueRule) -> backlog::QueueRule {
    let (holder, name) = match holder {
        RuleHolder::User(name) => (Holder::User, name.as_str().to_owned()),
        RuleHolder::Session(id) => {
            match link_name_from_client_id(id.as_str()).map(|link| (link, Receiver::from_suffixed_name(link)))
            {
                None => (Holder::Session, id.as_str().to_owned()),
                Some((_, Receiver { kind: ReceiverKind::WorkQueue, name })) => {
                    (Holder::Queue, name.as_str().to_owned())
                }
                Some((link, _)) => (Holder::Link, link.to_owned()),
            }
        }
    };
    backlog::QueueRule { holder, name, values: rule_values(rule) }
}

pub(super) fn rule_values(rule: QueueRule) -> RuleValues {
    let amount = |most: u64, text: String| if most == u64::MAX { UNLIMITED.to_owned() } else { text };
    let age = |seconds: u32| {
        if seconds == u32::MAX { NEVER.to_owned() } else { Span::seconds(seconds.into()).to_string() }
    };
    RuleValues {
        messages: rule.messages.map(|most| amount(most, most.to_string())),
        bytes: rule.bytes.map(|most| amount(most, ByteSize(most).to_string())),
        age: rule.age.map(age),
        when_full: rule.when_full.map(|rule| rule.name().to_owned()),
        rate: rule.rate.map(rate_in_words),
    }
}

pub(super) fn rate_in_words(rate: u32) -> String {
    if rate == u32::MAX { UNLIMITED.to_owned() } else { rate.to_string() }
}

/// Refuses a rate for a link or a work queue, which has no connection that it could slow.
pub(super) fn check_rate(holder: Holder, values: &RuleValues) -> Result<(), Status> {
    if values.rate.is_some() && matches!(holder, Holder::Link | Holder::Queue) {
        return Err(Status::invalid_argument("only a user or a session has such a rate; leave it out"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds `RuleValues` from four texts. An empty text means that the value is not specified.
    fn values(texts: [&str; 4]) -> RuleValues {
        let [messages, bytes, age, when_full] = texts.map(|text| (!text.is_empty()).then(|| text.to_owned()));
        RuleValues { messages, bytes, age, when_full, rate: None }
    }

    #[test]
    fn queue_limits_round_trip_as_text_and_unspecified_ones_are_kept() {
        let user = holder(Holder::User, "ann").expect("a name");
        for texts in [["5", "10 GiB", "7 d", "drop-oldest"], ["unlimited", "unlimited", "never", "keep"]] {
            let rule = changed(QueueRule::default(), &values(texts)).expect("valid");
            assert_eq!(shown(&user, rule).values, values(texts));
            let less = changed(rule, &values(["default", "", "", "drop"]));
            assert_eq!(less, Ok(QueueRule { messages: None, when_full: Some(WhenQueueFull::Drop), ..rule }));
        }
    }

    #[test]
    fn invalid_queue_limits_and_holder_names_are_rejected() {
        for (place, wrong) in [
            (0, "0"),
            (0, "-1"),
            (0, "1.5"),
            (1, "0B"),
            (1, "1 XB"),
            (2, "5"),
            (2, "10ms"),
            (2, "99999d"),
            (3, "refuse"),
        ] {
            let mut texts = [""; 4];
            texts[place] = wrong;
            let fault = changed(QueueRule::default(), &values(texts)).expect_err(wrong);
            assert!(fault.contains(wrong) && fault.contains("; write "), "{fault}");
        }
        for name in ["", "a\0", &"a".repeat(LONGEST_NAME + 1)] {
            assert!(holder(Holder::Session, name).is_err() && holder(Holder::Link, name).is_err());
        }
    }
}
