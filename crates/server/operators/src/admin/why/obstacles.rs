//! Finds what holds up a client's messages although nothing is refused: a full in-flight window, a filter that matches nothing in its
//! stream, a rate, or a disabled or throttled tenant.

use quartet_admin::sessions::{SessionState, Step};
use quartet_admin::why::{ClientEvents, Finding, FindingLevel};
use quartet_broker::{Broker, Quota, StreamRequest, Tenant, TenantState};
use quartet_packet::{TopicFilter, overlap};
use quartet_units::words::count;

use super::sentences::{NAMED, finding, span};

/// For this many milliseconds after a tenant was throttled, that is reported as a problem rather than a note. It gives an operator time to
/// notice the delay and ask.
const RECENT: u64 = 60_000;

/// The maximum number of stream subscriptions that are compared with their streams' filters. The state is locked during the comparison.
const MOST_READERS: usize = 100;

pub(super) fn findings(
    broker: &Broker,
    client_id: &str,
    session: Option<&SessionState>,
    nodes: &[(String, Option<ClientEvents>)],
) -> Vec<Finding> {
    let tenant = broker.registry().tenants().of_client(client_id);
    let mut found =
        Vec::from_iter(tenant.and_then(|tenant| disabled(tenant).or_else(|| slowed(tenant, nodes))));
    if let Some(session) = session {
        found.extend(own_rate(session));
        found.extend(full_window(session, broker.settings().maximum_inflight));
        let readers = session.subscriptions.iter().filter_map(|one| StreamRequest::parse(&one.filter));
        found.extend(
            readers.take(MOST_READERS).filter_map(|reader| outside_stream(broker, &reader)).take(NAMED),
        );
    }
    found
}

fn disabled(Tenant { name, state, .. }: &Tenant) -> Option<Finding> {
    (*state == TenantState::Disabled).then(|| {
        finding(
            FindingLevel::Problem,
            format!("Its tenant is disabled. To let it in, run `quartet tenant enable {name}`."),
        )
    })
}

fn own_rate(session: &SessionState) -> Option<Finding> {
    let rate = session.rate.as_ref().filter(|rate| *rate != "unlimited")?;
    let text = format!(
        "An operator has limited it to {rate} messages a second. If it publishes faster, it waits for its acknowledgements and its \
         PINGRESP, and may give up its connection. `quartet client limit` changes that."
    );
    Some(finding(FindingLevel::Note, text))
}

fn slowed(tenant: &Tenant, nodes: &[(String, Option<ClientEvents>)]) -> Option<Finding> {
    let quota = count(tenant.quota(Quota::PublishesPerSecond)?, "message");
    let (ago, node) =
        nodes.iter().filter_map(|(node, answer)| Some((answer.as_ref()?.tenant_slowed?, node))).min()?;
    let text = format!(
        "Its tenant was slowed {} ago at {node}, by its quota of {quota} a second. A slowed publisher waits for its \
         acknowledgements and its PINGRESP. Publish less, or run `quartet tenant change {} --publishes-per-second N`.",
        span(ago),
        tenant.name
    );
    Some(finding(if ago < RECENT { FindingLevel::Problem } else { FindingLevel::Note }, text))
}

/// Reports a connected client whose unacknowledged messages hold up further ones. A window filled by handshakes from earlier connections is
/// reported in `restarts.rs` instead.
fn full_window(session: &SessionState, maximum_inflight: u16) -> Option<Finding> {
    let listed =
        session.handshakes.iter().filter(|handshake| handshake.step() != Step::AwaitingPubrel).count();
    let open =
        (listed as u64 + session.handshakes_left_out).saturating_sub(session.open_resumed_handshakes.into());
    let is_full = open >= maximum_inflight.into() || (open > 0 && session.queue.messages > 0);
    (is_full && session.connection.is_some() && !session.stuck).then(|| {
        if session.wait.is_some() {
            let text = format!(
                "It has not acknowledged {}. It may do so only when its own waiting messages are answered.",
                count(open, "message")
            );
            return finding(FindingLevel::Note, text);
        }
        let text = format!(
            "It has not acknowledged {}, and further ones wait for that. If this lasts, its program hangs, does not \
             acknowledge, or is slower than its publishers.",
            count(open, "message")
        );
        finding(FindingLevel::Problem, text)
    })
}

fn outside_stream(broker: &Broker, reader: &StreamRequest<'_>) -> Option<Finding> {
    let (kept, wanted) =
        (&broker.receivers().stream(reader.name)?.rules.filters, TopicFilter::try_from(reader.filter).ok()?);
    let example =
        kept.first().filter(|_| !kept.iter().any(|filter| overlap(filter.pattern(), wanted.pattern())))?;
    let text = format!(
        "Its filter {:?} matches no topic that the stream {:?} takes, such as {:?}. Write the whole topic after the stream's name.",
        reader.filter,
        reader.name,
        example.as_str()
    );
    Some(finding(FindingLevel::Problem, text))
}
