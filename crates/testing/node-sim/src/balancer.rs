//! A balancer with the rules of `deploy/haproxy/haproxy.cfg`. It chooses the node and cuts connections, but buffers no bytes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use crate::world::machine::Machine;
use crate::world::random;

/// HAProxy's `inter`.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// So many checks in a row mark a node as up, or as down.
const RISE: u32 = 2;
const FALL: u32 = 3;

thread_local! {
    /// For each node: whether it is marked as up, and how many checks in a row have said otherwise.
    static NODES: RefCell<BTreeMap<Machine, (bool, u32)>> = const { RefCell::new(BTreeMap::new()) };
}

pub(crate) fn note_check(node: Machine, is_ready: bool) {
    NODES.with_borrow_mut(|nodes| {
        let (is_up, against) = nodes.entry(node).or_default();
        *against = if is_ready == *is_up { 0 } else { *against + 1 };
        if *against >= if is_ready { RISE } else { FALL } {
            (*is_up, *against) = (is_ready, 0);
        }
    });
}

/// The nodes that get and keep connections.
pub(crate) fn nodes_up() -> Vec<Machine> {
    NODES.with_borrow(|nodes| nodes.iter().filter(|(_, (is_up, _))| *is_up).map(|(node, _)| *node).collect())
}

pub(crate) fn choose() -> Option<Machine> {
    let up = nodes_up();
    (!up.is_empty()).then(|| random::pick(&up))
}
