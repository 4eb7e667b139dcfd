//! Compares the resources of a file with the cluster.

use quartet_admin::Perform;
use quartet_admin::resources::{ApplyResources, CompareResources, Comparisons, Difference, Kind, Resource};
use quartet_broker::MAX_EDITS;
use tonic::Status;

use super::{Outlook, handler_for, owners, settings};
use crate::admin::registry::Annotations;
use crate::admin::scan::in_turn;
use crate::admin::service::{Service, refused};
use crate::handle::Handle;

/// The resources that differ, with what to note before and after they are made.
pub(super) struct Compared {
    pub(super) differences: Vec<(Resource, Difference)>,
    pub(super) notes_before: Annotations,
    pub(super) notes_after: Annotations,
}

/// The answer to a comparison, and the notes of [`Compared`].
struct Answer {
    comparisons: Comparisons,
    notes_before: Annotations,
    notes_after: Annotations,
}

impl Perform<CompareResources> for Service {
    async fn perform(&self, request: CompareResources) -> Result<Comparisons, Status> {
        Ok(self.compare(request).await?.comparisons)
    }
}

impl Service {
    /// Fails if a resource has a mistake, or needs force for another reason than messages.
    pub(super) async fn changes_of(
        &self,
        ApplyResources { kind, resources, owner, force, adopts }: ApplyResources,
    ) -> Result<Compared, Status> {
        let request = CompareResources {
            kind,
            resources: resources.clone(),
            earlier: Vec::new(),
            owner,
            adopts,
            is_planned: true,
            pruned: Default::default(),
        };
        let Answer { comparisons, notes_before, notes_after } = self.compare(request).await?;
        let mut differences = Vec::new();
        for (resource, result) in resources.into_iter().zip(comparisons.results) {
            let fault = |why| refused(format!("{} {:?}: {why}", kind.section(), resource.name));
            match result.map_err(fault)? {
                Some(Difference { loss: Some(loss), .. }) if !force => {
                    return Err(fault(format!("{loss}; that needs --force")));
                }
                Some(difference) => differences.push((resource, difference)),
                None => {}
            }
        }
        Ok(Compared { differences, notes_before, notes_after })
    }

    async fn compare(&self, request: CompareResources) -> Result<Answer, Status> {
        if request.resources.len() > MAX_EDITS {
            return Err(Status::out_of_range(format!("one request takes {MAX_EDITS} resources")));
        }
        self.check_serving_or_unavailable()?;
        self.audit_comparison(&request).await;
        let node = self.handle.clone();
        in_turn(move || compare(node, &request)).await?
    }
}

fn compare(node: Handle, request: &CompareResources) -> Result<Answer, Status> {
    let rules = handler_for(request.kind);
    let mut outlook = outlook(node, request)?;
    let mut obstacles = rules.check_batch(outlook.replica(), &request.resources, &request.owner);
    let mut outdated = rules.find_outdated(outlook.replica(), &request.resources);
    let mut results = Vec::new();
    let mut unnoted = Vec::new();
    let mut notes_before = Vec::new();
    for resource in &request.resources {
        if let Some(warning) = outdated.remove(&resource.name) {
            outlook.warnings.push(warning);
            results.push(Ok(None));
            continue;
        }
        if let Some(obstacle) = obstacles.remove(&resource.name) {
            results.push(Err(obstacle));
            continue;
        }
        let noted = notes_before.len() + outlook.notes.len();
        let difference = match owners::difference(&*rules, &mut outlook, request, resource) {
            Ok(difference) => difference,
            Err(status) => {
                results.push(Err(status.message().to_owned()));
                continue;
            }
        };
        notes_before.extend(owners::declare(&*rules, &mut outlook, request, resource, &difference));
        if difference.before != difference.after || difference.owners.is_some() {
            results.push(Ok(Some(difference)));
            continue;
        }
        if notes_before.len() + outlook.notes.len() > noted {
            unnoted.push(results.len());
        }
        results.push(Ok(None));
    }
    let room = outlook.replica().read(|broker| rules.remaining_capacity(broker, &outlook.settings));
    let comparisons = Comparisons { results, room, unnoted, warnings: outlook.warnings };
    Ok(Answer { comparisons, notes_before, notes_after: outlook.notes })
}

fn outlook(node: Handle, request: &CompareResources) -> Result<Outlook, Status> {
    let mut settings = node.replica.read(|broker| broker.settings().clone());
    for (kind, resource) in &request.earlier {
        if *kind == Kind::Setting {
            settings = settings::changed(&settings, resource)?;
        }
    }
    let owner = request.owner.clone();
    Ok(Outlook {
        node,
        owner,
        settings,
        pruned: request.pruned.clone(),
        warnings: Vec::new(),
        notes: Vec::new(),
    })
}

/// The changed resources with their values afterwards.
pub(super) fn results(kind: Kind, differences: &[(Resource, Difference)]) -> Vec<(Kind, Resource)> {
    let mut results = Vec::new();
    for (resource, Difference { before, after, .. }) in differences {
        if before != after {
            results.push((kind, Resource { name: resource.name.clone(), value: after.clone() }));
        }
    }
    results
}
