//! Checks one page of an import, and changes nothing. The command puts the answers of all pages together before it writes the first.

use quartet_admin::plan::{Draft, Plan, Planner};
use quartet_admin::users::{CheckImport, ClientId, ClientIdClaim, ImportCheck};
use quartet_admin::{Effect, Perform};
use quartet_broker::{Broker, Intent, RegistryChange, SecretEdit, TenantId, UserEdit};
use tonic::Status;

use super::secrets::Secrets;
use super::{differences_of, rejection};
use crate::admin::service::Service;

impl Perform<CheckImport> for Service {
    async fn perform(&self, CheckImport { body }: CheckImport) -> Result<ImportCheck, Status> {
        let (_, edits, moves) = self.edits_of(body.users, Secrets::Unchecked).await?;
        let check = self.replica().read(|broker| check(broker, &edits))?;
        let differences = self.differences_in_steps(&edits, changed_fields);
        let change = RegistryChange::EditUsers(edits);
        let intent = self.replica().read(|broker| Intent::of_registry(broker, &change));
        let draft =
            Draft::new(differences, Intent { has_unchecked_secrets: true, ..intent }, async { Ok(()) });
        let Draft { mut plan, intent, .. } = self.with_moves(draft, moves).await;
        plan.warnings.extend(self.find_warnings(&intent).await?);
        let losses = self.count_losses(intent, Effect::Costly).await?;
        Ok(ImportCheck { plan: Plan { losses, ..plan }, ..check })
    }
}

/// Fails if the log would refuse these edits whatever the pages before them do.
fn check(broker: &Broker, edits: &[UserEdit]) -> Result<ImportCheck, Status> {
    let users = broker.registry().users();
    let named = |tenant: Option<TenantId>, id: &str| ClientId {
        tenant: broker.registry().tenants().name_of(tenant).unwrap_or_default().to_owned(),
        id: id.to_owned(),
    };
    let room = u64::from(broker.settings().maximum_users).saturating_sub(users.len() as u64);
    let mut check = ImportCheck { room, ..ImportCheck::default() };
    let mut without_taken_ids = Vec::new();
    for edit in edits {
        let before = users.get(&edit.name).map(|user| &**user);
        let after = edit.clone().applied_to(before, broker.date());
        if let Some(before) = before {
            check.secrets += u64::from(sets_secret(edit) && after.secret != before.secret);
            for id in before.client_ids() {
                if before.tenant != after.tenant || !after.client_ids().contains(id) {
                    check.released.push(named(before.tenant, id));
                }
            }
        }
        let mut edit = edit.clone();
        let mut ids = after.client_ids().to_vec();
        for id in after.client_ids() {
            let owner = users.owner_of(after.tenant, id).map(|owner| owner.name.to_string());
            if owner.as_deref() == Some(&*edit.name) {
                continue;
            }
            if owner.is_some() {
                ids.retain(|other| other != id);
                edit.client_ids = Some(ids.clone());
            }
            check.claims.push(ClientIdClaim {
                user: edit.name.to_string(),
                id: named(after.tenant, id),
                owner,
            });
        }
        without_taken_ids.push(edit);
    }
    let added = broker.check_edits(&without_taken_ids);
    check.added = added.map_err(|refusal| rejection(&edits[refusal.edit as usize].name, refusal.why))?.into();
    Ok(check)
}

fn sets_secret(edit: &UserEdit) -> bool {
    matches!(edit.secret, Some(SecretEdit::Replace(_) | SecretEdit::Rotate(..) | SecretEdit::IfNone(_)))
}

/// What changes for a present user. New users and secrets are only counted, or their lines would hide all others.
fn changed_fields(broker: &Broker, edit: &UserEdit) -> Vec<String> {
    if broker.registry().users().get(&edit.name).is_none() {
        return Vec::new();
    }
    let mut edit = edit.clone();
    if sets_secret(&edit) {
        edit.secret = None;
    }
    differences_of(broker, &edit)
}
