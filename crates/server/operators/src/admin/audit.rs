//! Adds to the audit trail, and lists it.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use quartet_admin::audit::{AuditRecord, AuditRecords, ListAudit};
use quartet_admin::sessions::page_size;
use quartet_admin::{Audit, Audited, Perform};
use quartet_broker::{AuditAction, RegistryChange};
use quartet_replica::Role;
use tokio::time::timeout;
use tonic::Status;

use super::clock::rfc3339;
use super::scan::{contains_lowered, in_turn};
use super::service::Service;

/// How long an operation waits for its audit record to commit: enough for an election. It then proceeds, because a cluster without a
/// majority must still be repairable.
const LONGEST: Duration = Duration::from_secs(3);

impl Audit for Service {
    fn record(&self, (action, subject): Audited, needs_leader: bool) -> BoxFuture<'_, Option<u64>> {
        Box::pin(async move {
            let replica = self.replica();
            let counts = !needs_leader || replica.status().role == Role::Leader;
            let deed = self.deed(action, &subject).filter(|_| counts)?;
            let number = self.try_commit(Some(deed.clone()), RegistryChange::Record).await;
            if number.is_none() {
                let AuditAction { who, from, .. } = *deed;
                tracing::warn!(
                    who,
                    from,
                    "`{action}` may be missing in the audit trail, since the Raft log accepts no writes now"
                );
            }
            number
        })
    }

    fn record_failure(&self, number: u64) -> BoxFuture<'_, ()> {
        Box::pin(async move { _ = self.try_commit(None, RegistryChange::Failed(number)).await })
    }
}

impl Service {
    async fn try_commit(&self, deed: Option<Box<AuditAction>>, change: RegistryChange) -> Option<u64> {
        let has_leader = !self.replica().serving().borrow().is_leaderless();
        let answer =
            timeout(if has_leader { LONGEST } else { Duration::ZERO }, self.commit(deed, change)).await;
        answer.ok()?.ok()?.outcome.ok().map(|changed| changed.record)
    }
}

impl Perform<ListAudit> for Service {
    async fn perform(&self, ListAudit { search, from, limit }: ListAudit) -> Result<AuditRecords, Status> {
        let before = match from.as_str() {
            "" => u64::MAX,
            from => {
                from.parse().map_err(|_| Status::invalid_argument("from is `next` of the page before"))?
            }
        };
        let all: Vec<Arc<_>> =
            self.replica().read(|broker| broker.registry().audit().before(before).cloned().collect());
        in_turn(move || {
            let search = search.to_lowercase();
            let has = |deed: &AuditAction| {
                // A row shows these two as one text.
                let change = format!("{} {}", deed.action, deed.subject);
                let texts = deed.fields().into_iter().map(|(_, text)| text).chain([change.as_str()]);
                texts.into_iter().any(|text| contains_lowered(text, &search))
            };
            let mut found = all.iter().filter(|record| has(&record.action));
            let records: Vec<_> = found.by_ref().take(page_size(limit)).map(|record| shown(record)).collect();
            let next = found.next().and(records.last()).map(|last| last.number.to_string());
            AuditRecords { records, next }
        })
        .await
    }
}

fn shown(record: &quartet_broker::AuditRecord) -> AuditRecord {
    let [who, proof, from, node, action, subject] = record.action.fields().map(|(_, text)| text.to_owned());
    AuditRecord {
        number: record.number,
        time: rfc3339(record.time),
        who,
        proof,
        from,
        node,
        action,
        subject,
        failed: record.has_failed,
    }
}
