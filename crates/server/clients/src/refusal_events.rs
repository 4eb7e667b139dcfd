//! Publishes events about rejected clients on the topic `$events/refused`.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quartet_broker::{ClusterCommand, ReportRefusal};
use quartet_packet::Utf8String;

use crate::context::ClientContext;
use crate::disconnects::{LoggedClient, shown};

/// Maximum rejection events per second from one node. Anybody who reaches the port can cause them, and must not be able to flood the Raft
/// log.
const EACH_SECOND: u32 = 100;

/// The rate limiter for rejection events: the start of the current one-second window, and the number of events in it.
#[derive(Default)]
pub(crate) struct RefusalEvents(Mutex<Option<(Instant, u32)>>);

impl RefusalEvents {
    fn admits(&self) -> bool {
        let mut second = self.0.lock();
        second.take_if(|(began, _)| began.elapsed() >= Duration::from_secs(1));
        let (_, count) = second.get_or_insert_with(|| (Instant::now(), 0));
        *count += 1;
        *count <= EACH_SECOND
    }
}

impl ClientContext {
    /// Proposes a `$events/refused` event, if events are enabled and the client has sent a CONNECT.
    pub(super) fn report_refusal(&self, client: &LoggedClient<'_>, action: &str, reason: &str) {
        if !self.replica.has_events() || client.client_id.is_none() {
            return;
        }
        if !self.refusal_events.admits() {
            return self.metrics.limit_reached("refusal_events");
        }
        let text = |text: &str| Utf8String::try_from(text).unwrap_or_default();
        self.replica.propose_cluster(&ClusterCommand::ReportRefusal(ReportRefusal {
            client_id: text(shown(client.client_id)),
            user: text(shown(client.user_name)),
            address: text(&client.address.to_string()),
            action: text(action),
            reason: text(reason),
        }));
    }
}
