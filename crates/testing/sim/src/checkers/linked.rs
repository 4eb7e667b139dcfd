//! Checks the simulated database that a link (a bridge) writes to. It must have every position once and in order, and every acknowledged
//! message. QoS 2 messages must appear once and in order.

use std::collections::{BTreeMap, BTreeSet};

use quartet_packet::QoS;

use crate::checkers::wills::is_will;
use crate::cluster::Cluster;
use crate::finding::Finding;
use crate::link::is_bad;

/// Checks the rows of the link's target database. In a `finished` run, also checks that no message is missing.
pub(crate) fn check(cluster: &Cluster, finished: bool) -> Result<(), Finding> {
    let Some(database) = &cluster.database else { return Ok(()) };
    let (mut newest, mut written) = (BTreeMap::new(), BTreeSet::new());
    for (expected, (position, id, is_refused)) in (1..).zip(&database.rows) {
        if *position != expected {
            return Err(Finding::new(
                "a target has each position once",
                format!("row {expected} has position {position}: {id:?}"),
            ));
        }
        if *is_refused != is_bad(*id) {
            return Err(Finding::new(
                "only a bad message is set aside",
                format!("row {expected} has {id:?}"),
            ));
        }
        let Some(disposition) = cluster.history.messages.get(id) else {
            return Err(Finding::new(
                "only published messages are delivered",
                format!("{id:?} at the link's target"),
            ));
        };
        let publisher = cluster.clients.get(usize::from(id.publisher)).filter(|_| !is_will(*id));
        let is_once = disposition.message.qos == QoS::ExactlyOnce
            && publisher.is_some_and(|client| client.plan.publishes_once());
        let is_new = written.insert(id);
        let stream = (id.publisher, disposition.message.topic, disposition.message.qos);
        let is_late = !cluster.second_tries.refused.contains(id)
            && newest.insert(stream, id.sequence) > Some(id.sequence);
        if is_once && (!is_new || is_late) {
            return Err(Finding::new(
                "a target has messages once and in order",
                format!("row {expected} has {disposition:?}"),
            ));
        }
    }

    let mut owed = cluster
        .history
        .messages
        .iter()
        .filter(|(_, disposition)| disposition.acknowledged.is_some() && disposition.message.expiry.is_none())
        .filter(|(_, disposition)| !cluster.withdrawals.may_have_denied(disposition));
    let has_age_limit = cluster.options.settings.maximum_queued_age < u32::MAX;
    match owed.find(|(id, _)| {
        finished && !has_age_limit && !cluster.options.collector_may_drop(**id) && !written.contains(id)
    }) {
        Some((_, disposition)) => Err(Finding::new(
            "no acknowledged message is lost",
            format!("the link's target never got {disposition:?}"),
        )),
        None => Ok(()),
    }
}
