//! Makes the plan of a change: counts its losses, and decides which of them need force. Commands, routes, `quartet apply` and a node's ACL
//! file all come here.
//!
//! The broker's `Intent::forecast` finds the losses in the state, which it reads through `plan/source.rs`. `plan/summary.rs` adds them up
//! and puts them into words. `plan/publishers.rs` asks all nodes for the publishers that are cut off. `plan/warnings.rs` says what else
//! the change does.

mod differences;
mod publishers;
mod source;
mod summary;
mod warnings;

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use quartet_acl::AccessList;
use quartet_admin::plan::{Draft, PlannedLoss, Planner, reason_to_need_force};
use quartet_admin::{Effect, PLAN_TIME};
use quartet_broker::{Capability, Cause, Intent};
use quartet_host::thread::spawn_blocking;
use quartet_replica::{Replica, Serving};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tonic::Status;

use super::service::{Service, refused};
use crate::stalls::cut;
pub(super) use differences::{differences, shortened_list};
use source::NodeSource;
use summary::Summary;
pub(super) use warnings::doubtful_name;

/// How long messages are read for a change that locks a client out.
const URGENT_TIME: Duration = Duration::from_millis(100);

/// How long a plan waits for its node to catch up. That is enough for an election, and leaves the change the time to commit.
const CATCHING_UP: Duration = Duration::from_secs(5);

/// Each plan takes a thread. An urgent one does not wait for its turn.
static TURNS: Semaphore = Semaphore::const_new(4);

/// What the handler of an operation with a plan returns.
pub(super) type Prepared<'a, A> = Result<Draft<'a, Intent, A>, Status>;

impl Planner for Service {
    type Intent = Intent;

    fn count_losses(
        &self,
        intent: Intent,
        effect: Effect,
    ) -> BoxFuture<'_, Result<Vec<PlannedLoss>, Status>> {
        Box::pin(count_losses(self, intent, effect))
    }

    fn find_warnings(&self, intent: &Intent) -> BoxFuture<'_, Result<Vec<String>, Status>> {
        Box::pin(warnings::find_warnings(self.replica().clone(), intent.clone()))
    }

    fn log_losses(&self, losses: &[PlannedLoss]) {
        for loss in losses {
            tracing::warn!("an operator makes a change: {}", loss.text);
        }
        // The link may be paused, so an alarm warns while the change can still be undone.
        let filtered = losses.iter().filter(|loss| loss.cause == summary::FILTERED);
        self.handle.metrics.stored_messages_to_be_filtered.inc_by(filtered.map(|loss| loss.messages).sum());
    }
}

/// Makes the plan of an edited ACL file, and logs its losses.
///
/// # Errors
/// Says why the file is not to be loaded.
pub async fn check_and_log_acl_file_losses(service: Arc<Service>, list: AccessList) -> Result<(), String> {
    // To refuse the first ACL would leave the cluster open.
    let has_acl = service.replica().access().borrow().list.is_loaded();
    let effect = if has_acl { Effect::Costly } else { Effect::Urgent };
    let losses = count_losses(&service, Intent { acl: Some(list), ..Intent::default() }, effect)
        .await
        .map_err(|status| status.message().to_owned())?;
    if let Some(why) = reason_to_need_force(&losses) {
        return Err(why);
    }
    for loss in &losses {
        tracing::warn!("the ACL file has changed: {}", loss.text);
    }
    Ok(())
}

async fn count_losses(service: &Service, intent: Intent, effect: Effect) -> Result<Vec<PlannedLoss>, Status> {
    if intent.queue_rules.iter().any(|(_, rule)| rule.rate.is_some()) {
        service.check_capability(Capability::DeviceControl, "a rate")?;
    }
    let replica = service.replica().clone();
    let outdated = if effect == Effect::Costly { catch_up(&replica, &intent).await.err() } else { None };
    let until = Instant::now() + if effect == Effect::Urgent { URGENT_TIME } else { PLAN_TIME };
    let turn = if effect == Effect::Urgent { None } else { TURNS.acquire().await.ok() };
    let count = move || {
        let _turn = turn;
        let mut summary = Summary::default();
        let source = NodeSource { replica, until };
        if let Some(filter) = intent.shared_queue_of_removed_tenant(&source) {
            return Err(refused(format!(
                "messages of the tenant may still wait in the shared subscription {:?}, where any client could then take them; let its \
                 members read them, or end their sessions. Meanwhile quartet tenant disable locks the tenant out",
                cut(filter.as_str())
            )));
        }
        if let Some(loss) = source.certificates(&intent) {
            summary.add(loss);
        }
        for (name, change) in &intent.links {
            if let Some(loss) = source.redirected(name, change) {
                summary.add(loss);
            }
        }
        let denied = intent.forecast(&source, |loss| summary.add(loss));
        let mut losses = summary.losses(|cause| needs_force(cause, effect));
        if !losses.iter().any(|loss| loss.cause == summary::OVER_BUDGET)
            && let Some((name, stored)) = source.overfull_tenant(&intent)
        {
            losses.push(summary::no_room(name, stored));
        }
        let may_hold_up = effect != Effect::Urgent;
        if let Some(denied) = denied {
            losses.push(summary::denied_subscriptions(&denied, may_hold_up));
        }
        if may_hold_up && source.opens_cluster(&intent) {
            losses.push(summary::opened_cluster());
        }
        losses.extend(summary::stopped_consumers(&intent.consumers_stopped_by_first_tenant(&source)));
        if source.begins_to_await_acl(&intent) {
            losses.push(summary::awaited_acl());
        }
        losses.extend(super::links::risks::losses(&source.replica, &intent));
        losses.extend(outdated);
        let question = if may_hold_up { publishers::question(&intent, &source) } else { None };
        Ok((losses, question))
    };
    let (mut losses, question) =
        spawn_blocking(count).await.map_err(|error| Status::internal(error.to_string()))??;
    if let Some(question) = question {
        losses.extend(publishers::losses(service, question).await?);
    }
    Ok(losses)
}

/// Waits until this node has the cluster's present state. The error says that it still has an older one.
async fn catch_up(replica: &Replica, intent: &Intent) -> Result<(), PlannedLoss> {
    let is_current = |now: &Serving| matches!(now, Serving::Yes | Serving::AccessList | Serving::Standby);
    let mut serving = replica.serving();
    // A new `deny` does not wait. It cannot undo a newer ACL, since the log refuses to replace one that this node has not seen.
    if let Some(new) = intent.acl.clone() {
        let old = replica.access().borrow().list.clone();
        if spawn_blocking(move || old.only_gains_denials_in(&new)).await.unwrap_or(false) {
            return if is_current(&serving.borrow()) { Ok(()) } else { Err(summary::outdated_node(false)) };
        }
    }
    let caught_up = async {
        serving.wait_for(is_current).await.ok();
        // A node serves for some seconds after it has lost its leader.
        replica.catch_up().await;
    };
    timeout(CATCHING_UP, caught_up).await.map_err(|_| summary::outdated_node(true))
}

/// Whatever can cost a message needs force, unless the change locks a client out.
fn needs_force(cause: Cause, effect: Effect) -> bool {
    match cause {
        _ if effect == Effect::Urgent => false,
        Cause::Removed
        | Cause::OverBudget
        | Cause::Deleted
        | Cause::Trimmed
        | Cause::Denied
        | Cause::Filtered
        | Cause::MayBeFiltered
        | Cause::PublisherDenied
        | Cause::OverLimit
        | Cause::Disconnected
        | Cause::Reassigned
        | Cause::Shortened
        | Cause::Aged
        | Cause::Redirected
        | Cause::Downgraded
        | Cause::ColumnsDropped
        | Cause::CrowdedOut
        | Cause::Characters
        | Cause::Unchecked
        | Cause::Skipped => true,
        Cause::SetAside => effect == Effect::CostlyStep,
        Cause::Withheld | Cause::LeftInLink | Cause::NoRoomAside | Cause::NotResent => false,
    }
}
