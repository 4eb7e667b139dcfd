//! Alarms about standby sites: work left undone after a site was promoted, and what would fail after the next promotion.

use quartet_admin::alarms::{Alarm, AlarmKind};
use quartet_replica::Status;
use quartet_units::words;

use crate::handle::Handle;

/// Reports paused links. With `is_forgotten`, those that have been paused since a site promotion and have messages waiting. Without it, all
/// the others.
pub(super) fn paused_links(
    handle: &Handle,
    status: &Status,
    is_forgotten: bool,
) -> impl Iterator<Item = Alarm> {
    let promoted_at =
        status.lineage.promoted_site().and(status.lineage.predecessors.last()).map(|cut| cut.index);
    handle.links.reports(&handle.replica).into_iter().filter(|link| link.view.link.paused).filter_map(
        move |link| {
            let (name, is_since_promotion) =
                (link.view.name.as_str(), Some(link.view.link.changed_at.0) <= promoted_at);
            let since = if is_since_promotion { " since the promotion" } else { "" };
            let waiting = link
                .oldest
                .map(|age| format!(", and a message has waited for {}", words::span(age.as_secs() * 1000)));
            let cause = format!("the link {name} is paused{since}{}", waiting.as_deref().unwrap_or_default());
            ((is_since_promotion && waiting.is_some()) == is_forgotten).then(|| {
                Alarm::new(
                    AlarmKind::LinkPaused,
                    name,
                    cause,
                    format!("check its target, then run quartet link resume {name}"),
                )
            })
        },
    )
}

/// Reports the links whose secrets this standby node lacks. On a serving node such a link fails, which raises a different alarm. Blocks on
/// file I/O.
pub(super) fn missing_secrets(handle: &Handle) -> Vec<Alarm> {
    let lacks = |link: quartet_clients::links::LinkReport| {
        let (name, remedy) = (link.view.name.as_str(), handle.links.lacks_secret(&link.view)?);
        Some(Alarm::new(
            AlarmKind::SecretMissing,
            name,
            format!("the link {name} would fail in this site"),
            remedy,
        ))
    };
    handle
        .links
        .reports(&handle.replica)
        .into_iter()
        .filter(|link| !link.view.link.paused)
        .filter_map(lacks)
        .collect()
}
