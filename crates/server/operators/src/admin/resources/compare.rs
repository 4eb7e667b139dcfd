//! Compares the resources of a file with the cluster.

use quartet_admin::Perform;
use quartet_admin::resources::{ApplyResources, CompareResources, Comparisons, Difference, Kind, Resource};
use quartet_broker::MAX_EDITS;
use quartet_replica::Replica;
use tonic::Status;

use super::{Outlook, handler_for, owners, settings};
use crate::admin::registry::Annotations;
use crate::admin::scan::in_turn;
use crate::admin::service::{Service, refused};

/// The resources that differ, with what to note before and after they are made.
pub(super) struct Changes {
    pub(super) changes: Vec<(Resource, Difference)>,
    pub(super) before: Annotations,
    pub(super) after: Annotations,
}

impl Perform<CompareResources> for Service {
    async fn perform(&self, request: CompareResources) -> Result<Comparisons, Status> {
        let (compared, ..) = self.compare(request).await?;
        Ok(compared)
    }
}

impl Service {
    /// Fails if a resource has a mistake, or needs force for another reason than messages.
    pub(super) async fn changes_of(
        &self,
        ApplyResources { kind, resources, owner, force, adopts }: ApplyResources,
    ) -> Result<Changes, Status> {
        let (earlier, pruned) = Default::default();
        let request = CompareResources {
            kind,
            resources: resources.clone(),
            earlier,
            owner,
            adopts,
            is_planned: true,
            pruned,
        };
        let ((compared, before, after), mut changes) = (self.compare(request).await?, Vec::new());
        for (resource, result) in resources.into_iter().zip(compared.results) {
            let fault = |why| refused(format!("{} {:?}: {why}", kind.section(), resource.name));
            match result.map_err(fault)? {
                Some(Difference { loss: Some(loss), .. }) if !force => {
                    return Err(fault(format!("{loss}; that needs --force")));
                }
                Some(difference) => changes.push((resource, difference)),
                None => {}
            }
        }
        Ok(Changes { changes, before, after })
    }

    async fn compare(
        &self,
        request: CompareResources,
    ) -> Result<(Comparisons, Annotations, Annotations), Status> {
        if request.resources.len() > MAX_EDITS {
            return Err(Status::out_of_range(format!("one request takes {MAX_EDITS} resources")));
        }
        self.check_serving_or_unavailable()?;
        self.audit_comparison(&request).await;
        let replica = self.replica().clone();
        in_turn(move || compare(&replica, &request)).await?
    }
}

fn compare(
    replica: &Replica,
    request: &CompareResources,
) -> Result<(Comparisons, Annotations, Annotations), Status> {
    let (rules, mut outlook) = (handler_for(request.kind), outlook(replica, request)?);
    let mut obstacles = rules.check_batch(replica, &request.resources, &request.owner);
    let (mut results, mut unnoted, mut first_notes) = (Vec::new(), Vec::new(), Vec::new());
    let mut outdated = rules.find_outdated(replica, &request.resources);
    for resource in &request.resources {
        if let Some(warning) = outdated.remove(&resource.name) {
            outlook.warnings.push(warning);
            results.push(Ok(None));
            continue;
        }
        let noted = first_notes.len() + outlook.notes.len();
        let result = obstacles.remove(&resource.name).map_or(Ok(()), Err).and_then(|()| {
            let change = owners::difference(&*rules, &mut outlook, request, resource)
                .map_err(|status| status.message().to_owned())?;
            first_notes.extend(owners::declare(&*rules, &mut outlook, request, resource, &change));
            Ok((change.before != change.after || change.owners.is_some()).then_some(change))
        });
        if matches!(result, Ok(None)) && first_notes.len() + outlook.notes.len() > noted {
            unnoted.push(results.len());
        }
        results.push(result);
    }
    let room = replica.read(|broker| rules.remaining_capacity(broker, &outlook.settings));
    Ok((Comparisons { results, room, unnoted, warnings: outlook.warnings }, first_notes, outlook.notes))
}

fn outlook(replica: &Replica, request: &CompareResources) -> Result<Outlook, Status> {
    let earlier = |wanted| {
        request.earlier.iter().filter(move |(kind, _)| *kind == wanted).map(|(_, resource)| resource)
    };
    let now = replica.read(|broker| broker.settings().clone());
    Ok(Outlook {
        replica: replica.clone(),
        settings: earlier(Kind::Setting).try_fold(now, |all, one| settings::changed(&all, one))?,
        pruned: request.pruned.clone(),
        warnings: Vec::new(),
        notes: Vec::new(),
    })
}

/// The changed resources with their values afterwards.
pub(super) fn results<'a>(
    kind: Kind,
    changes: impl Iterator<Item = (&'a Resource, &'a Difference)>,
) -> Vec<(Kind, Resource)> {
    let changed = changes.filter(|(_, change)| change.before != change.after);
    changed
        .map(|(one, change)| (kind, Resource { name: one.name.clone(), value: change.after.clone() }))
        .collect()
}
