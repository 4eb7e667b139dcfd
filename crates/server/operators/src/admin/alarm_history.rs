//! Records the alarms of the cluster, and lists them with their times.
//!
//! Each node notes its own alarms often. Less often it surveys the cluster: it notes what shows only when the nodes are compared, and copies
//! their histories. So the history outlives any node, as long as another one runs.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use quartet_admin::Perform;
use quartet_admin::alarms::{
    AlarmList, AlarmRecord, AlarmsHere, KeptAlarms, ListAlarms, NODE_DOWN, NOT_SERVING, RESTARTED, Severity,
};
use quartet_admin::members::records::{self, without_echoes};
use quartet_admin::members::{self, Health, further_advice};
use quartet_replica::{Serving, tick, wall_clock};
use tonic::Status;

use super::service::Service;
use super::status::{milliseconds, node};

/// How often a node notes its own alarms. It is the precision of their times.
const LOOK: Duration = Duration::from_secs(2);

/// How often a node surveys the cluster, which takes two calls to each member. A node that dies takes at most this much history with it.
const SURVEY: Duration = Duration::from_secs(20);

/// One of this many surveys copies whole histories, and so catches up after a partition. The others copy only the last minute, since the
/// line to another site may be thin or metered.
const SURVEYS_FOR_WHOLE: u32 = 180;
const LATELY: Duration = Duration::from_secs(60);

impl Perform<ListAlarms> for Service {
    async fn perform(&self, _: ListAlarms) -> Result<AlarmList, Status> {
        let (mut active, advice) = self.survey(0).await?;
        let (ended, kept) = {
            let history = self.handle.alarms.history.lock();
            (history.ended_beside(&mut active), history.since())
        };
        let (mut active, mut ended) = (without_echoes(&active), without_echoes(&ended));
        active.sort_by_key(|record| record.severity);
        ended.sort_by_key(|record| Reverse(record.until_milliseconds));
        Ok(AlarmList {
            active,
            ended,
            advice,
            kept_since_milliseconds: kept,
            now_milliseconds: wall_clock().0,
        })
    }
}

impl Perform<AlarmsHere> for Service {
    async fn perform(&self, AlarmsHere { after_milliseconds }: AlarmsHere) -> Result<KeptAlarms, Status> {
        let mut kept = self.handle.alarms.history.lock().kept();
        kept.records.retain(|record| record.until_milliseconds >= after_milliseconds);
        Ok(kept)
    }
}

impl Service {
    /// Asks all members, and adds what they know to the history. Returns what is wrong now, and further advice.
    async fn survey(&self, after_milliseconds: u64) -> Result<(Vec<AlarmRecord>, Vec<String>), Status> {
        let own = [(Some(self.replica().status().name), self.address()?)];
        let (members, histories) =
            tokio::join!(members::ask(&own), self.ask_all(AlarmsHere { after_milliseconds }));
        let (health, now) = (Health::of(&members), wall_clock().0);
        let active = records::of_cluster(&members, &health, now);
        self.handle.alarms.active.lock().note_survey(&active);
        let mut history = self.handle.alarms.history.lock();
        for kept in histories?.into_iter().filter_map(|(_, kept)| kept) {
            history.copy(kept, now);
        }
        // Only a node itself knows whether it has stopped serving, or is still starting.
        history.add(active.iter().filter(|record| record.kind != NOT_SERVING).cloned(), now);
        Ok((active, further_advice(&members, &health)))
    }

    fn note_own_alarms(&self) {
        let (status, now) = (node(&self.handle, String::new()), wall_clock().0);
        let mut all = records::of_alarms(status.alarms, status.notices, now);
        if !status.serving && !status.standing_by {
            let cause = format!("{} does not serve ({})", status.name, status.not_serving_reason);
            all.push(records::of_node(NOT_SERVING, &status.name, cause, now));
        }
        self.handle.alarms.active.lock().note_own(all.clone());
        self.handle.alarms.history.lock().add(all, now);
    }

    /// A node can be declared down, which publishes the wills of its clients, and be back between two surveys. Only it knows that for sure.
    fn note_being_declared_down(&self, name: &str) {
        let cause = format!("{name} was declared down, and its clients counted as disconnected");
        let now = wall_clock().0;
        self.handle.alarms.history.lock().add([records::of_node(NODE_DOWN, name, cause, now)], now);
    }

    /// A restart may be too quick for any other node to notice.
    fn note_restart(&self, name: &str) {
        let now = wall_clock().0;
        let at = now.saturating_sub(milliseconds(self.handle.started.elapsed()));
        let record = records::of_node(RESTARTED, name, format!("{name} has restarted"), at);
        self.handle.alarms.history.lock().add([AlarmRecord { severity: Severity::Notice, ..record }], now);
    }
}

/// Keeps the history of alarms, until the future is dropped.
pub async fn keep(service: Arc<Service>) {
    // A node that is starting does not serve, and its state is old. Neither is worth a record.
    let mut serving = service.replica().serving();
    if serving.wait_for(|serving| serving.is_yes() || *serving == Serving::Standby).await.is_err() {
        return;
    }
    let status = service.replica().status();
    let is_restart = status.origin.is_some_and(|origin| origin.boot.0 > 1);
    if is_restart {
        service.note_restart(&status.name);
    }
    let own = async {
        let mut boots_ended = status.counters.boots_ended;
        loop {
            tick(LOOK).await;
            service.note_own_alarms();
            let status = service.replica().status();
            if status.counters.boots_ended > boots_ended && status.serving != Serving::Stopping {
                service.note_being_declared_down(&status.name);
            }
            boots_ended = status.counters.boots_ended;
        }
    };
    let others = async {
        // After a restart the history is fetched at once, before the other nodes restart too. The members of a new cluster may still start.
        if !is_restart {
            tokio::time::sleep(SURVEY).await;
        }
        for nth in (0..SURVEYS_FOR_WHOLE).cycle() {
            let after = if nth == 0 { 0 } else { wall_clock().0.saturating_sub(milliseconds(LATELY)) };
            if let Err(error) = service.survey(after).await {
                tracing::debug!("the alarms of the other nodes are not copied: {}", error.message());
            }
            tick(SURVEY).await;
        }
    };
    tokio::join!(own, others);
}
