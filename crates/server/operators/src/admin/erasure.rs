//! Starts an erasure of deleted messages, and asks all nodes how far they have come.

use quartet_admin::Perform;
use quartet_admin::erasure::{Erasure, ErasureHere, ErasureOfNode, GetErasure, LaggingNode, StartErasure};
use quartet_broker::{Capability, Receiver, ReceiverKind, RegistryChange};
use quartet_replica::ErasureStatus;
use tonic::Status;

use super::registry::Reach;
use super::service::{Service, refused};

/// How many receivers with copies a plan names.
const NAMED: usize = 10;

impl Perform<ErasureHere> for Service {
    async fn perform(&self, _: ErasureHere) -> Result<ErasureOfNode, Status> {
        let (applied, requested) = self.replica().read(|broker| {
            let registry = broker.registry();
            let is_removing = registry.tenants().first_removing().is_some();
            (broker.index().0, (!is_removing).then_some(registry.head().erasures))
        });
        let ErasureStatus { finished, step } = self.replica().erasure();
        Ok(ErasureOfNode { applied, requested, finished, step })
    }
}

impl Perform<GetErasure> for Service {
    async fn perform(&self, GetErasure { number }: GetErasure) -> Result<Erasure, Status> {
        self.check_capability(Capability::Erasure, "an erasure")?;
        let answers = self.ask_all(ErasureHere {}).await?;
        let newest =
            answers.iter().filter_map(|(_, answer)| answer.as_ref()).max_by_key(|answer| answer.applied);
        let number = number.or(newest.and_then(|answer| answer.requested));
        let mut lagging = Vec::new();
        for (node, answer) in answers {
            let step = match (answer, number) {
                (_, Some(0)) => continue,
                (Some(answer), Some(number)) if answer.finished >= number => continue,
                (None, _) => "does not answer, and erases when it is back".to_owned(),
                (Some(_), None) => "still deletes what a removed tenant had".to_owned(),
                (Some(answer), _) if answer.requested < number => "lags behind the log".to_owned(),
                (Some(answer), _) if answer.step.is_empty() => "is about to begin".to_owned(),
                (Some(answer), _) => answer.step,
            };
            lagging.push(LaggingNode { node, step });
        }
        Ok(Erasure { number, finished: lagging.is_empty(), lagging })
    }
}

impl Perform<StartErasure> for Service {
    async fn perform(&self, _: StartErasure) -> Result<Erasure, Status> {
        self.check_capability(Capability::Erasure, "an erasure")?;
        let explain = |_| refused("the cluster has refused the erasure; see quartet cluster status");
        self.change_registry("cluster erase", "", RegistryChange::Erase, Reach::Grants, explain).await?;
        self.perform(GetErasure::default()).await
    }
}

/// Warns of the receivers that may keep their own copies of the messages that match `filter`, and says how to delete those.
pub(super) fn warnings_of_copies(receivers: &[Receiver], filter: &str) -> Vec<String> {
    let mut warnings = Vec::new();
    for Receiver { kind, name } in receivers.iter().take(NAMED) {
        let remedy = match kind {
            ReceiverKind::Stream => format!("quartet stream purge {name} --filter '{filter}' deletes them"),
            ReceiverKind::WorkQueue => format!("quartet queue jobs {name} lists its jobs"),
            _ => format!("see quartet link show {name}"),
        };
        warnings.push(format!("the {} {name} may keep copies; {remedy}", kind.name()));
    }
    if receivers.len() > NAMED {
        warnings
            .push(format!("{} more streams, work queues or links may keep copies", receivers.len() - NAMED));
    }
    warnings
}
