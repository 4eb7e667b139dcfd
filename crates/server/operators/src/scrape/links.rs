//! The metrics of links (bridges to other systems). Every node reports the figures from the replicated state. Only the node that runs a
//! link also reports its progress.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use quartet_clients::links::LinkReport;
use quartet_link_runner::RunnerState;

use quartet_metrics::label::Always;

type OfLink = [(&'static str, String); 1];

pub(super) fn register(registry: &mut Registry, links: &[LinkReport]) {
    let label = |link: &LinkReport| [("link", link.view.name.as_str().to_owned())];
    let mut gauge = |name: &str, help: &str, value: fn(&LinkReport) -> u64| {
        let family = Family::<OfLink, Gauge<u64, AtomicU64>>::default();
        for link in links {
            family.get_or_create(&label(link)).set(value(link));
        }
        registry.register(name, help, Always(family));
    };
    gauge("link_position", "Messages of a link that its target has acknowledged, in the cluster", |link| {
        link.view.position()
    });
    gauge(
        "link_waiting_messages",
        "Messages that wait for a link's target, in the cluster",
        LinkReport::waiting,
    );
    gauge("link_waiting_bytes", "Bytes that wait for a link's target, in the cluster", |link| {
        link.view.waiting_bytes
    });
    gauge(
        "link_lag_seconds",
        "Age of the oldest message that waits for a link's target, in the cluster",
        |link| link.oldest.unwrap_or_default().as_secs(),
    );
    gauge("link_set_aside_messages", "Dead letters that a link keeps, in the cluster", |link| {
        link.view.dead_letters
    });
    gauge(
        "link_lost_messages",
        "Messages that a link's target or source has lost and that no operator has dismissed, in the cluster",
        |link| link.losses.open().map_or(0, |loss| loss.count),
    );
    gauge("link_paused", "Whether a link is paused in the cluster: 1 or 0", |link| {
        link.view.link.paused.into()
    });
    gauge("link_running", "Whether a link runs on this node without a failure: 1 or 0", |link| {
        // A side queue that waits for room in its tenant has no failures.
        let has_failed = |(_, side): &(String, LinkReport)| {
            side.fails() && side.progress.as_ref().is_some_and(|progress| progress.failures > 0)
        };
        let runs = link.progress.as_ref().is_some_and(|progress| progress.state == RunnerState::Running);
        (runs && !link.side_queues.iter().any(has_failed)).into()
    });
    let mut counter = |name: &str, help: &str, value: fn(&LinkReport) -> Option<u64>| {
        let family = Family::<OfLink, Counter>::default();
        for link in links {
            family.get_or_create(&label(link)).inc_by(value(link).unwrap_or(0));
        }
        registry.register(name, help, Always(family));
    };
    counter("link_dropped", "Messages dropped because a link's queue was full, in the cluster", |link| {
        Some(link.view.overflowed)
    });
    counter("link_lost", "Messages that a link's target or source has lost, in the cluster", |link| {
        Some(link.losses.total())
    });
    counter("link_expired", "Messages that expired in a link's queue, in the cluster", |link| {
        Some(link.view.expired)
    });
    counter(
        "link_filtered",
        "Messages that a link's definition has filtered out since it started on this node",
        |link| Some(link.progress.as_ref()?.filtered),
    );
    counter("link_carried", "Messages that a link has carried since it started on this node", |link| {
        Some(link.progress.as_ref()?.carried)
    });
    counter("link_refused", "Messages refused by a link's target since it started on this node", |link| {
        Some(link.progress.as_ref()?.refused)
    });
    counter("link_failures", "Failed attempts of a link since it started on this node", |link| {
        Some(link.progress.as_ref()?.failures)
    });
}
