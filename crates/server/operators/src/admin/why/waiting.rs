//! The findings of `quartet why` about waiting for room: what a publisher waits for, and whom a subscriber keeps waiting.

use quartet_admin::sessions::SessionState;
use quartet_admin::waiting::{PublisherWait, WaitingLine};
use quartet_admin::why::FindingLevel::{Note, Problem};
use quartet_admin::why::{ClientEvents, Finding, FindingLevel};
use quartet_broker::Limit;
use quartet_clients::waits::LASTING;
use quartet_units::words::count;

use super::sentences::{finding, span};
use crate::waiting::{line_in_words, remedy, wait_in_words};

pub(super) fn findings(
    session: Option<&SessionState>,
    nodes: &[(String, Option<ClientEvents>)],
) -> Vec<Finding> {
    let mut found = Vec::new();
    if let Some(session) = session {
        found.extend(session.wait.iter().flat_map(of_publisher));
        found.extend(session.keeps_waiting.iter().map(of_subscriber));
    }
    found.extend(given_up(nodes));
    found
}

fn level(waited_milliseconds: u64) -> FindingLevel {
    if u128::from(waited_milliseconds) < LASTING.as_millis() { Note } else { Problem }
}

fn of_publisher(wait: &PublisherWait) -> Vec<Finding> {
    let first = wait.topic.as_ref().map(|topic| format!(" The first is for {topic:?}.")).unwrap_or_default();
    let advice = wait.waits_for.as_ref().map_or("see what is full with quartet backlog show", remedy);
    let text =
        format!("It is held up as a publisher: {}.{first} To make room, {advice}.", wait_in_words(wait));
    let mut found = vec![
        finding(level(wait.waited_milliseconds), text),
        finding(
            Note,
            "A waiting message is not acknowledged, and nobody gets it yet. The client's later messages at QoS 1 and 2 wait behind it, \
             also those for other topics.",
        ),
    ];
    if wait.held.is_some_and(|held| held.is_unread) {
        let text = "Its node can hold no more, and leaves its packets unread, pings and acknowledgements too. If no message gets in \
                    for its Keep Alive, the connection is closed.";
        found.push(finding(Problem, text));
    }
    found
}

fn of_subscriber(line: &WaitingLine) -> Finding {
    let common = [Limit::BacklogBudget, Limit::TenantStorage, Limit::UserQueue];
    let words = line_in_words(line);
    let advice = remedy(&line.waits_for);
    if common.iter().any(|limit| line.waits_for.limit.as_deref() == Some(limit.name())) {
        let text = format!(
            "Messages for it are held up: {words}. Other queues count towards that limit too. To make room, {advice}."
        );
        return finding(level(line.waited_milliseconds), text);
    }
    finding(
        level(line.waited_milliseconds),
        format!("It keeps publishers waiting: {words}. To make room, {advice}."),
    )
}

fn given_up(nodes: &[(String, Option<ClientEvents>)]) -> Option<Finding> {
    let ends = nodes.iter().filter_map(|(_, answer)| answer.as_ref()?.left_while_waiting);
    let (ago, times) = ends.reduce(|(one, sum), (other, more)| (one.min(other), sum + more))?;
    let text = format!(
        "{} of it ended while its messages waited for room, the last {} ago. Those were neither acknowledged nor published, so it has \
         to send them again.",
        count(times, "connection"),
        span(ago)
    );
    Some(finding(Note, text))
}
