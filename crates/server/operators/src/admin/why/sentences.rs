//! Turns what is known of one client into sentences. Ids and topics are quoted, so that spaces at their ends show.

use quartet_admin::access::{Action, Decision};
use quartet_admin::sessions::{Connection, SessionState, Subscription};
use quartet_admin::why::{ClientEvent, ClientEventKind, ClientEvents, Finding, FindingLevel};
use quartet_broker::{QUEUE_PREFIX, SHARED_STREAM_PREFIX, STREAM_PREFIX, Undelivered};
use quartet_clients::http_publishers::HTTP_PUBLISHER;
use quartet_packet::{Topic, TopicFilter, matches};

use super::{restarts, waiting};
use FindingLevel::{Fine, Note, Problem};
use quartet_units::words::{self, count};

/// The maximum number of topic filters listed in one sentence.
pub(super) const NAMED: usize = 5;

/// An access check, given a user name, a client id, an action and a topic.
type Decide<'a> = dyn Fn(&str, &str, Action, &str) -> Option<Decision> + 'a;

/// All that is known of one client.
pub(super) struct ClientFacts<'a> {
    pub(super) client_id: &'a str,
    pub(super) topic: Option<&'a Topic>,
    pub(super) session: Option<&'a SessionState>,
    /// Each member's name, with the events it remembers of the client. `None` if it did not answer.
    pub(super) nodes: Vec<(String, Option<ClientEvents>)>,
    pub(super) queues_qos0: bool,
    /// False if no subscription of anybody matches the topic.
    pub(super) has_receivers: bool,
    /// Whether the node that has read the session has a leader, and does not lag.
    pub(super) is_current: bool,
    /// The findings about what holds up the client's messages, from `obstacles.rs`.
    pub(super) obstacles: Vec<Finding>,
    pub(super) decide: &'a Decide<'a>,
}

pub(super) fn finding(level: FindingLevel, text: impl Into<String>) -> Finding {
    Finding { level, text: text.into() }
}

pub(super) fn span(milliseconds: u64) -> String {
    words::span(milliseconds.max(1000) / 1000 * 1000)
}

fn as_user(user: &str) -> String {
    if user.is_empty() { "without a user".to_owned() } else { format!("as user {user:?}") }
}

impl ClientFacts<'_> {
    pub(super) fn findings(mut self) -> Vec<Finding> {
        if let Some((session, kind)) =
            self.session.and_then(|session| Some((session, session.kind.as_ref()?)))
        {
            let what = finding(Note, format!("{:?} is a {kind}, not a client.", self.client_id));
            let waits = waiting::findings(Some(session), &self.nodes);
            return [what]
                .into_iter()
                .chain(waits)
                .chain(self.subscriptions(session))
                .chain(missed(session))
                .collect();
        }
        let mut found = vec![self.whereabouts()];
        found.extend(waiting::findings(self.session, &self.nodes));
        found.append(&mut self.obstacles);
        found.extend(self.last_end());
        found.extend(self.deleted_session());
        found.extend(self.client_events().into_iter().filter_map(|(node, event)| self.refusal(node, event)));
        if let Some(session) = self.session {
            found.extend(self.subscriptions(session));
            found.extend(self.waiting(session));
            found.extend(restarts::findings(session));
            found.extend(missed(session));
        }
        found.extend(self.dropped_for_slowness());
        found.extend(self.unheard());
        found.extend(self.rules());
        found.extend(self.gaps());
        found
    }

    /// The client's events from all nodes, newest first.
    fn client_events(&self) -> Vec<(&str, &ClientEvent)> {
        let answers = self.nodes.iter().filter_map(|(name, answer)| Some((name.as_str(), answer.as_ref()?)));
        let mut all = Vec::from_iter(
            answers.flat_map(|(name, answer)| answer.client_events.iter().map(move |event| (name, event))),
        );
        all.sort_by_key(|(_, event)| event.ago);
        all
    }

    fn own_events(&self) -> impl Iterator<Item = (&str, &ClientEvent)> {
        self.client_events().into_iter().filter(|(_, event)| event.client_id == self.client_id)
    }

    /// If the client is connected: for how many milliseconds, and from which address.
    fn connected(&self) -> Option<&(u64, String)> {
        self.nodes.iter().find_map(|(_, answer)| answer.as_ref()?.connected.as_ref())
    }

    fn whereabouts(&self) -> Finding {
        let id = self.client_id;
        if let Some(user) = id.strip_prefix(HTTP_PUBLISHER).filter(|_| self.session.is_none()) {
            let published = self.nodes.iter().filter_map(|(_, answer)| answer.as_ref()?.published);
            return match published.reduce(|(one, sum), (other, more)| (one.min(other), sum + more)) {
                Some((ago, all)) => finding(
                    Fine,
                    format!(
                        "{user:?} has published {} over HTTP, the last {} ago.",
                        count(all, "message"),
                        span(ago)
                    ),
                ),
                None => {
                    finding(Note, format!("No node remembers an accepted message of {user:?} over HTTP."))
                }
            };
        }
        let Some(session) = self.session else {
            return finding(
                Problem,
                format!("{id:?} is not connected and has no session, so no message is kept for it."),
            );
        };
        let user = as_user(session.user());
        match (&session.connection, session.expires_in_milliseconds) {
            (Some(Connection { node, .. }), _)
                if self.nodes.iter().any(|(name, answer)| name == node && answer.is_none()) =>
            {
                finding(
                    Note,
                    format!(
                        "{id:?} was last connected to {node}, {user}. That node does not say whether it still is."
                    ),
                )
            }
            (Some(connection), _) => {
                let since =
                    self.connected().map(|(lasts, from)| format!(" for {}, from {from}", span(*lasts)));
                let verb = if since.is_some() { "has been" } else { "is" };
                finding(
                    Fine,
                    format!(
                        "{id:?} {verb} connected to {}{}, {user}.",
                        connection.node,
                        since.unwrap_or_default()
                    ),
                )
            }
            (None, Some(left)) => finding(
                Note,
                format!("{id:?} is offline. Its session ends in {} unless it returns.", span(left)),
            ),
            (None, None) => finding(Note, format!("{id:?} is offline. Its session stays.")),
        }
    }

    fn last_end(&self) -> Option<Finding> {
        let is_connected = self.session.is_some_and(|session| session.connection.is_some());
        let last = self
            .own_events()
            .find(|(_, event)| matches!(event.kind, ClientEventKind::Left | ClientEventKind::Ended));
        let Some((node, event)) = last else {
            let reach =
                self.nodes.iter().filter_map(|(_, answer)| Some(answer.as_ref()?.reach)).min().unwrap_or(0);
            let text = match self.session {
                _ if is_connected => return None,
                None if self.own_events().next().is_some() || self.client_id.starts_with(HTTP_PUBLISHER) => return None,
                Some(_) => "No node remembers how its last connection ended. Its node has stopped since, or it was long ago.".to_owned(),
                None => format!(
                    "No node has seen this client id in the last {}. Check the id, which is TENANT/ID in a tenant. \
                     If the client fails before its CONNECT, as in the TLS handshake, only the node's log has it.",
                    span(reach)
                ),
            };
            return Some(finding(Note, text));
        };
        let which = if is_connected { "The connection before" } else { "Its last connection" };
        let when = format!("{which} ended {} ago at {node}", span(event.ago));
        let again = if event.times > 1 {
            format!(" That has happened {} times there.", event.times)
        } else {
            String::new()
        };
        Some(match event.kind {
            ClientEventKind::Left => finding(Note, format!("{when}: the client sent DISCONNECT.")),
            _ => finding(if is_connected { Note } else { Problem }, format!("{when}: {}.{again}", event.why)),
        })
    }

    /// Points the operator to the nodes' logs if the client's session is gone, because the counts of missed messages are deleted with the
    /// session.
    fn deleted_session(&self) -> Option<Finding> {
        let was_connected = self
            .own_events()
            .any(|(_, event)| matches!(event.kind, ClientEventKind::Left | ClientEventKind::Ended));
        let text = "Its session has expired, was clean, or was deleted by an operator. If messages were queued for it, the log of each node says \
                    \"messages were dropped\", with their number and the reason.";
        (was_connected && self.session.is_none()).then(|| finding(Note, text))
    }

    fn refusal(&self, node: &str, event: &ClientEvent) -> Option<Finding> {
        let ClientEvent { client_id, user, address, why, .. } = event;
        let when = match event.times {
            1 => format!("{} ago at {node}", span(event.ago)),
            times => format!("{times} times at {node}, last {} ago", span(event.ago)),
        };
        let to = event.topic.as_ref().map(|topic| format!(" to {topic:?}")).unwrap_or_default();
        let rule = |action| {
            let topic = event.topic.as_ref().filter(|_| event.is_denial);
            match topic.and_then(|topic| (self.decide)(user, client_id, action, topic)) {
                Some(Decision { allowed: false, reason }) => format!(" It is denied {reason}."),
                Some(_) => " The ACL allows it now.".to_owned(),
                None => String::new(),
            }
        };
        let text = match event.kind {
            ClientEventKind::Left | ClientEventKind::Ended => return None,
            ClientEventKind::ConnectRefused => {
                format!("Its CONNECT from {address} {} was refused {when}: {why}.", as_user(user))
            }
            ClientEventKind::SubscribeRefused => {
                format!("Its SUBSCRIBE{to} was refused {when}: {why}.{}", rule(Action::Subscribe))
            }
            ClientEventKind::PublishRefused if client_id.starts_with(HTTP_PUBLISHER) => format!(
                "A request over HTTP from {address} {}{to} was refused {when}: {why}.{}",
                as_user(user),
                rule(Action::Publish)
            ),
            ClientEventKind::PublishRefused => format!(
                "A PUBLISH of {client_id:?}{to} was refused {when}: {why}.{} At QoS 0, and before MQTT 5.0, a publisher gets no reason.",
                rule(Action::Publish)
            ),
            ClientEventKind::WillDenied => {
                format!("Its will{to} was denied {when}, and is not published.{}", rule(Action::Publish))
            }
            ClientEventKind::TooLarge => {
                format!(
                    "A message for it was dropped {when}: it was larger than the Maximum Packet Size that the client has set."
                )
            }
        };
        let is_past =
            *client_id == self.client_id && self.connected().is_some_and(|(lasts, _)| *lasts < event.ago);
        Some(finding(if is_past { Note } else { Problem }, text))
    }

    fn subscriptions(&self, session: &SessionState) -> Vec<Finding> {
        let all = &session.subscriptions;
        if all.is_empty() {
            return vec![finding(
                if self.topic.is_some() { Problem } else { Note },
                "It has no subscription.",
            )];
        }
        let Some(topic) = self.topic else {
            let spaced =
                all.iter().filter(|one| one.filter.split('/').any(|level| level.trim() != level)).take(NAMED);
            let spaced = spaced.map(|one| {
                finding(
                    Problem,
                    format!(
                        "Its filter {:?} has a space at the edge of a level. A topic matches only with \
                         the same space.",
                        one.filter
                    ),
                )
            });
            return [finding(Fine, format!("It is subscribed to {}.", named(session)))]
                .into_iter()
                .chain(spaced)
                .collect();
        };
        let matching = all.iter().filter(|one| filter_matches(&one.filter, topic.as_str()));
        let mut found = Vec::from_iter(matching.take(NAMED).map(|one| matching_subscription(one, topic)));
        if found.is_empty() {
            let topic = topic.as_str();
            let collects = |one: &Subscription| {
                [QUEUE_PREFIX, STREAM_PREFIX, SHARED_STREAM_PREFIX]
                    .iter()
                    .any(|start| one.filter.starts_with(start))
            };
            found.push(match all.iter().any(collects) || session.subscriptions_left_out > 0 {
                true => {
                    finding(Note, format!("It may get {topic:?} only through one of {}.", named(session)))
                }
                false => {
                    finding(Problem, format!("No subscription matches {topic:?}. It has {}.", named(session)))
                }
            });
            let near =
                all.iter().filter_map(|one| Some((&one.filter, near_miss(&one.filter, topic)?))).take(NAMED);
            found.extend(near.map(|(filter, how)| {
                finding(Problem, format!("Its filter {filter:?} would match, but for {how}."))
            }));
        }
        found
    }

    fn waiting(&self, session: &SessionState) -> Vec<Finding> {
        let (queue, is_away) = (&session.queue, session.connection.is_none());
        let unanswered = session.handshakes.len() as u64 + session.handshakes_left_out;
        let mut found = Vec::new();
        if queue.messages > 0 {
            let until =
                if is_away { "until it returns" } else { "behind those that it has not acknowledged" };
            let waiting = format!("{} ({})", count(queue.messages, "message"), words::bytes(queue.bytes));
            found.push(finding(Note, format!("Its queue keeps {waiting} {until}.")));
        }
        let shares = session
            .subscriptions
            .iter()
            .filter_map(|one| Some((&one.filter, one.share.as_ref().filter(|share| share.messages > 0)?)));
        found.extend(shares.take(NAMED).map(|(filter, share)| {
            finding(
                Note,
                format!(
                    "{filter:?} keeps {} until a member is connected and has room.",
                    count(share.messages, "message")
                ),
            )
        }));
        if unanswered > 0 {
            found.push(finding(Note, format!("It has not finished {}.", count(unanswered, "handshake"))));
        }
        if found.is_empty() && session.keeps_waiting.is_empty() {
            found.push(finding(Fine, "No message waits for it."));
        }
        let was_away = is_away
            || self
                .own_events()
                .any(|(_, event)| matches!(event.kind, ClientEventKind::Left | ClientEventKind::Ended));
        if session.session_expiry == 0 {
            let text = "Its session ends with its connection, so it misses all that is published while it is offline. \
                        To keep that, let it connect without Clean Start or Clean Session, and in MQTT 5.0 with a Session Expiry Interval.";
            found.push(finding(Note, text));
        } else if was_away && !self.queues_qos0 && !session.subscriptions.is_empty() {
            let text = "What is published at QoS 0 while it is offline is neither kept nor counted. \
                        To keep it, publish and subscribe at QoS 1 or 2, or set queue_qos0_messages.";
            found.push(finding(Note, text));
        }
        found
    }

    fn dropped_for_slowness(&self) -> Option<Finding> {
        let dropped =
            self.nodes.iter().filter_map(|(_, answer)| answer.as_ref()).map(|answer| answer.dropped).sum();
        let remedy = "To keep such messages, publish and subscribe at QoS 1 or 2.";
        (dropped > 0).then(|| {
            finding(
                Problem,
                format!(
                    "It has missed {} at QoS 0, dropped because it read too slowly. {remedy}",
                    count(dropped, "message")
                ),
            )
        })
    }

    fn unheard(&self) -> Option<Finding> {
        let topic = self.topic.filter(|_| !self.has_receivers)?.as_str();
        Some(finding(
            Problem,
            format!(
                "Nobody subscribes to {topic:?}. A message to it is acknowledged, and is kept only with RETAIN."
            ),
        ))
    }

    /// Reports whether the ACL and the client's token allow the topic in question, or the session's filters.
    fn rules(&self) -> Vec<Finding> {
        let remembered = || self.own_events().next().map(|(_, event)| event.user.as_str());
        let Some(user) = self.session.map(SessionState::user).or_else(remembered) else { return Vec::new() };
        let decide = |action, topic: &str| (self.decide)(user, self.client_id, action, topic);
        let topic = self.topic.map(Topic::as_str);
        // A member of a shared subscription or work queue gets no messages at all if any topic of its filter is denied.
        let takes_all_or_none = |filter: &str, topic| {
            filter.starts_with(QUEUE_PREFIX) || filter.starts_with("$share/") && filter_matches(filter, topic)
        };
        let filters =
            self.session.iter().flat_map(|session| &session.subscriptions).map(|one| one.filter.as_str());
        let filters = filters.filter(|filter| topic.is_none_or(|topic| takes_all_or_none(filter, topic)));
        let denied = filters.take(NAMED).filter_map(|filter| {
            let Decision { reason, .. } =
                decide(Action::Subscribe, filter).filter(|decision| !decision.allowed)?;
            Some(finding(Problem, format!("It gets nothing of {filter:?}: that is denied {reason}.")))
        });
        let Some(topic) = topic else { return denied.collect() };
        let actions = [(Action::Receive, "Receiving", Problem), (Action::Publish, "Publishing to", Note)];
        let decided = actions.into_iter().filter_map(|(action, verb, when_denied)| {
            let Decision { allowed, reason } = decide(action, topic)?;
            let (level, word) = if allowed { (Fine, "allowed") } else { (when_denied, "denied") };
            Some(finding(level, format!("{verb} {topic:?} is {word} {reason}.")))
        });
        decided.chain(denied).collect()
    }

    /// Notes why the explanation may be incomplete: a node did not answer, or this node's state may be stale.
    fn gaps(&self) -> Vec<Finding> {
        let silent = self.nodes.iter().filter(|(_, answer)| answer.is_none());
        let silent =
            silent.map(|(name, _)| format!("{name} does not answer, so what has happened there is missing."));
        let stale = (!self.is_current)
            .then(|| "The node that answers has no leader or lags, so this may be out of date.".to_owned());
        silent.chain(stale).map(|text| finding(Note, text)).collect()
    }
}

pub(super) fn of_user(name: &str, sessions: u64, clients: &[String]) -> Finding {
    match clients {
        [] => finding(
            Problem,
            format!(
                "The user {name:?} has no session, and no node remembers a client with that name. Check the name."
            ),
        ),
        _ => finding(
            Note,
            format!(
                "The user {name:?} has {}. Among its client ids are {clients:?}.",
                count(sessions, "session")
            ),
        ),
    }
}

fn named(session: &SessionState) -> String {
    let mut names =
        Vec::from_iter(session.subscriptions.iter().take(NAMED).map(|one| format!("{:?}", one.filter)));
    let more = (session.subscriptions.len() - names.len()) as u64 + session.subscriptions_left_out;
    names.extend((more > 0).then(|| format!("and {more} more")));
    names.join(", ")
}

fn filter_matches(filter: &str, topic: &str) -> bool {
    matches!((TopicFilter::try_from(filter), Topic::try_from(topic)), (Ok(filter), Ok(topic)) if matches(&filter, &topic))
}

fn matching_subscription(subscription: &Subscription, topic: &Topic) -> Finding {
    let Subscription { filter, qos, share, no_local, .. } = subscription;
    let start = format!("Its subscription {filter:?} matches {:?}, at QoS {qos}", topic.as_str());
    match share {
        Some(share) => finding(
            Note,
            format!("{start}. It is shared: each message goes to one of {}.", count(share.members, "member")),
        ),
        None if *no_local => {
            finding(Note, format!("{start}. It has No Local, so it does not get its own messages."))
        }
        None => finding(Fine, format!("{start}.")),
    }
}

/// Names the likely typo that keeps `filter` from matching `topic`, such as a space or the letter case.
fn near_miss(filter: &str, topic: &str) -> Option<&'static str> {
    let alike = |change: fn(&str) -> String| filter_matches(&change(filter), &change(topic));
    if alike(|text| text.chars().filter(|letter| !letter.is_whitespace()).collect()) {
        Some("a space")
    } else if alike(str::to_lowercase) {
        Some("upper and lower case")
    } else if alike(|text| text.trim_matches('/').to_owned()) {
        Some("a slash at its start or end")
    } else if alike(|text| text.replace('*', "#")) {
        Some("its *: the wildcards of MQTT are + and #")
    } else if alike(|text| text.trim_start_matches('$').to_owned()) {
        Some("the $: no wildcard matches it at the start of a topic")
    } else {
        None
    }
}

/// Reports the undelivered messages of the session and of its shared subscriptions, by reason.
fn missed(session: &SessionState) -> impl Iterator<Item = Finding> {
    let shares = session.subscriptions.iter().filter_map(|one| {
        Some((format!("The members of {:?} have", one.filter), &one.share.as_ref()?.undelivered))
    });
    let accounts = [("It has".to_owned(), &session.queue.undelivered)].into_iter().chain(shares.take(NAMED));
    accounts.flat_map(|(who, counts)| {
        Undelivered::ALL.into_iter().filter_map(move |reason| {
            let (messages, why, remedy) =
                (count(*counts.get(reason.name())?, "message"), reason.why(), reason.remedy());
            Some(finding(Problem, format!("{who} missed {messages}: {why}. To keep them, {remedy}.")))
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_on_an_unresponsive_node_is_not_reported_as_fine() {
        let connection = Some(Connection { node: "node-1".to_owned(), ..Connection::default() });
        let session = SessionState { connection, ..SessionState::default() };
        let level = |answer| {
            let facts = ClientFacts {
                client_id: "bob",
                topic: None,
                session: Some(&session),
                nodes: vec![("node-1".to_owned(), answer)],
                queues_qos0: false,
                has_receivers: true,
                is_current: true,
                obstacles: Vec::new(),
                decide: &|_, _, _, _| None,
            };
            facts.whereabouts().level
        };
        assert_eq!([level(Some(ClientEvents::default())), level(None)], [Fine, Note]);
    }

    #[test]
    fn typo_that_keeps_a_filter_from_matching_is_identified() {
        for (filter, topic, how) in [
            ("orders/7 ", "orders/7", "a space"),
            ("orders/7", "orders/7\u{a0}", "a space"),
            ("Orders/+", "orders/7", "upper and lower case"),
            ("/orders/#", "orders/7", "a slash"),
            ("orders/*", "orders/7", "its *"),
            ("#", "$SYS/uptime", "the $"),
        ] {
            assert!(near_miss(filter, topic).is_some_and(|found| found.starts_with(how)), "{filter}");
        }
        assert_eq!(near_miss("orders/8", "orders/7"), None);
    }
}
