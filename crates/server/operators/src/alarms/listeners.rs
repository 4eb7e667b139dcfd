//! Reports listeners that close all connections before their CONNECT.
//!
//! Any stranger can fail a handshake, so that is a notice. A listener behind a balancer that serves nobody is set up wrongly, and the
//! balancer sends it more and more clients, since it has the fewest.

use quartet_admin::alarms::{Alarm, AlarmKind};
use quartet_edge::listener::refusals::RefusedAt;

use crate::handle::Handle;

/// Returns the alarms and the notices.
pub(super) fn of(handle: &Handle, node: &str) -> [Vec<Alarm>; 2] {
    let mut alarms = Vec::new();
    let mut notices = Vec::new();
    for open in handle.listeners.all() {
        let Some(run) = open.refusals.run() else { continue };
        let [_, remedy] = run.step.words();
        let subject = open.listener.address.to_string();
        let alarm = Alarm::new(AlarmKind::ClientsRefused, &subject, open.describe(&run), remedy).on(node);
        if matches!(run.step, RefusedAt::Address | RefusedAt::ProxyHeader) && open.refusals.connections() == 0
        {
            alarms.push(alarm);
        } else {
            notices.push(alarm);
        }
    }
    [alarms, notices]
}
