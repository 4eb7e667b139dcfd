//! The checks. `Monitor` runs all the time, with the faults in place. The others judge the history at the end.

mod deliveries;
mod monitor;
mod order;
mod wills;

use std::time::Duration;

use crate::client::{Audience, Plan};
use crate::cluster::Cluster;
use crate::history::{self, History};
use crate::process::fail;
use crate::world::now;
pub(crate) use monitor::Monitor;

/// The time within which a majority of good nodes acknowledges a message, and within which a false status ends.
pub const WITHIN: Duration = Duration::from_secs(20);

/// How long the end of a run waits for a message that is owed, after the last delivery.
const LAST_DELIVERIES: Duration = Duration::from_secs(40);

/// The bound of that wait while deliveries go on. The slowest subscriber needs a fraction of it for the longest queue.
const ALL_DELIVERIES: Duration = Duration::from_secs(1200);

/// A property that does not hold, and the proof.
type Finding = (&'static str, String);

impl Cluster {
    /// Leaves all faults in place until the cluster has shown progress, if it owes that, and until no status is false.
    pub fn until_promises_are_kept(&mut self) {
        let begun = now();
        self.until("promises are kept", |cluster| cluster.monitor.has_no_doubt_from_before(begun));
    }

    /// Ends all faults, lets the clients finish, and checks the README's guarantees on what they have seen.
    pub fn judge(&mut self) {
        self.heal();
        self.until_all_serve();
        history::with(|history| {
            for plan in history.clients.iter_mut().map(|client| &mut client.plan) {
                plan.hopping = None;
                plan.publishing.take_if(|publishing| publishing.audience != Audience::Nobody);
                plan.node.take_if(|node| !self.voters.contains(node));
            }
        });
        let has_finished = |history: &mut History| {
            (0..history.clients.len())
                .all(|client| history.is_connected(client) && history.clients[client].in_flight == 0)
        };
        self.until("all clients finish their handshakes", |_| history::with(has_finished));
        self.run_for(Duration::from_secs(1));
        let readers = Vec::from_iter(
            self.voters.clone().into_iter().map(|node| self.add_client(Plan::SUBSCRIBER.at(node))),
        );
        let (begun, counted) = (now(), |cluster: &Self| {
            let names = ["quartet_qos0_dropped", "quartet_messages_dropped", "quartet_messages_undelivered"];
            cluster.nodes.values().flat_map(|node| names.map(|name| node.metric(name))).sum()
        });
        loop {
            self.run_for(Duration::from_secs(1));
            self.read_undelivered();
            let (complete, right) = history::with(|history| {
                let complete = deliveries::none_is_lost(history)
                    .and_then(|()| deliveries::retained_are_the_last(history, &readers))
                    .and_then(|()| deliveries::losses_are_counted(history, || counted(self)));
                let right = deliveries::none_comes_twice(history)
                    .and_then(|()| deliveries::none_is_sent_after_the_close(history))
                    .and_then(|()| order::check(history))
                    .and_then(|()| wills::none_is_false(history, &self.monitor));
                (complete, right)
            });
            let last = history::with(|history| history.last_delivery()).clamp(begun, begun + ALL_DELIVERIES);
            match (right, complete) {
                (Ok(()), Ok(())) => break,
                (Ok(()), Err(_)) if now() < last + LAST_DELIVERIES => {}
                (Err((property, proof)), _) | (_, Err((property, proof))) => fail(property, proof),
            }
        }
        if let Some(node) = self.nodes.values().find(|node| node.metric("quartet_faults") > 0) {
            fail("no node counts a fault of its own", node.machine);
        }
    }
}
