//! Simulates client programs that restart at each connection. They keep only what they have stored: an outbox of messages, or the ids of
//! received messages.
//!
//! Checks invariant 36: a message with an idempotency key is published once, and each message has exactly one id, which is unique.

use std::collections::BTreeMap;

use quartet_packet::{QoS, Version};

use crate::cluster::Cluster;
use crate::finding::Finding;
use crate::options::{ClientPlan, Picks, RunOptions};
use crate::seed::Random;
use crate::socket::Filter;

impl RunOptions {
    /// Adds two publishers that use idempotency keys and a subscriber that asks for message ids. Also enables the settings that they
    /// need, which an upgraded cluster lacks.
    pub(crate) fn add_programs(&mut self, random: &mut Random) {
        (self.settings.idempotency_keys, self.settings.confirm_repeated_pubrel) = (true, true);
        (self.settings.window_follows_reader, self.settings.maximum_inflight) =
            (true, random.between(1, 40) as u16);
        self.weights.client_cuts = self.weights.client_cuts.max(4);
        let program = |version, publishes, filters| ClientPlan {
            is_program: true,
            version,
            publishes,
            packet_ids: 4,
            picks: Picks::ByChance,
            publishes_again: false,
            filters,
            receive_maximum: u16::MAX,
            eager: 0,
            takes_large: true,
            clean_start: 0,
            session_expiry: u32::MAX,
            will_delays: &[],
            has_user: false,
            begins: 0,
            answers_on: None,
        };
        self.clients.extend([
            program(Version::V5, vec![QoS::AtLeastOnce], Vec::new()),
            program(Version::V3_1_1, vec![QoS::AtLeastOnce], Vec::new()),
            program(Version::V5, Vec::new(), vec![(Filter::All, QoS::AtLeastOnce)]),
        ]);
    }
}

/// Checks that a subscriber which deduplicates by message id would store each keyed message once, and never confuse two messages.
/// `checkers::delivery` checks that no message is missing.
pub(crate) fn check(cluster: &Cluster) -> Result<(), Finding> {
    let (mut named, mut stored) = (BTreeMap::new(), BTreeMap::new());
    for client in cluster.clients.iter().filter(|client| client.plan.is_program) {
        for delivery in cluster.history.deliveries.get(&client.index).into_iter().flatten() {
            let Some(id) = &delivery.message_id else {
                return Err(Finding::new("a client that asks for ids gets them", format!("{delivery:?}")));
            };
            let first = *named.entry(id).or_insert(delivery.message);
            if first != delivery.message {
                return Err(Finding::new("an id names one message", format!("{first:?} and {delivery:?}")));
            }
            let first = *stored.entry(delivery.message).or_insert(id);
            let has_key =
                cluster.history.messages.get(&delivery.message).is_some_and(|record| record.message.has_key);
            if has_key && first != id {
                return Err(Finding::new(
                    "a message with a key is stored once",
                    format!("{first} and {delivery:?}"),
                ));
            }
        }
    }
    Ok(())
}
