//! Holds back the upgrade to cluster version 9 while the budget, a quota or a retained limit drops messages, because from then on those
//! limits stop publishers instead.

use quartet_broker::{Capability, NEWEST_CLUSTER_VERSION};

use crate::formed::Formed;
use crate::{Serving, tick};

/// What an operator can do about an upgrade that is held back.
pub(crate) const REMEDY: &str = "publishers would wait there instead, so make room (see quartet backlog show and quartet settings), \
                                 then run quartet cluster upgrade --force; it follows by itself after a day without drops";

/// Whether an upgrade to `cluster_version` would make the shared limits stop publishers.
fn is_switch(formed: &Formed, cluster_version: u16) -> bool {
    let in_force = formed.view.roster.read().cluster_version();
    Capability::KeepsByDefault.is_in(cluster_version) && !Capability::KeepsByDefault.is_in(in_force)
}

/// Looks at the counters if that is due. A node that does not serve may be applying old entries.
pub(crate) fn watch(formed: &Formed) {
    let is_due = formed.recent_drops.lock().is_look_due(tick::now());
    if is_due && *formed.view.serving.borrow() == Serving::Yes {
        look(formed, NEWEST_CLUSTER_VERSION);
    }
}

/// Looks at the counters now, and says why an upgrade to `cluster_version` has to wait. `None` if it need not.
pub(crate) fn look(formed: &Formed, cluster_version: u16) -> Option<String> {
    if !is_switch(formed, cluster_version) {
        return None;
    }
    let counts = formed.applier.read(|applier| applier.broker.shared_limit_counts());
    let now = tick::now();
    let mut drops = formed.recent_drops.lock();
    drops.compare(counts, now);
    drops.reason(now)
}

/// Why the upgrade waits as of the last look, and what to do.
pub(crate) fn advice(formed: &Formed) -> Option<String> {
    if !is_switch(formed, NEWEST_CLUSTER_VERSION) {
        return None;
    }
    let why = formed.recent_drops.lock().reason(tick::now())?;
    Some(format!("{why}; {REMEDY}"))
}
