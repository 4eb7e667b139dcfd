//! Adds or changes many users in one log entry.

use std::collections::HashSet;

use quartet_admin::plan::{Draft, Prepare};
use quartet_admin::users::{ImportUsers, ImportedUsers, UserFields};
use quartet_broker::Capability;
use quartet_broker::Intent;
use quartet_broker::{Broker, MAX_EDITS, SecretEdit, SecretHash, User, UserEdit};
use tonic::Status;

use super::secrets_of;
use crate::admin::actor::LONGEST_SUBJECT;
use crate::admin::plan::Prepared;
use crate::admin::registry::Reach;
use crate::admin::scan::in_turn;
use crate::admin::service::Service;
use crate::admin::user_fields;
use quartet_authentication::secret;

/// The maximum number of secrets in one request that need an expensive hash. That many take about two seconds on one core.
pub const MAXIMUM_SLOW: usize = 100;

impl Prepare<ImportUsers> for Service {
    async fn prepare(&self, request: ImportUsers) -> Prepared<'_, ImportedUsers> {
        let (users, clock) = (request.body.users, self.clock());
        if users.len() > MAX_EDITS
            || users.iter().filter(|fields| user_fields::is_slow(fields)).count() > MAXIMUM_SLOW
        {
            return Err(Status::out_of_range(format!(
                "one request takes {MAX_EDITS} users, and {MAXIMUM_SLOW} of them with a password or scram; send the rest in another"
            )));
        }
        let present = self
            .replica()
            .read(|broker| Vec::from_iter(users.iter().map(|fields| secrets_of(broker, &fields.name))));
        self.check_heirs(&users).await?;
        let moves_ends = Capability::Switches.is_in(self.replica().cluster_version());
        let prepare = move || {
            let mut names = HashSet::new();
            let edit = |fields: &UserFields, present: &[SecretHash]| {
                user_fields::check(fields)?;
                let same = user_fields::same_secret(fields, present);
                if let Some((same, until)) =
                    same.zip(fields.keep_old.as_deref()).filter(|_| !fields.keep_secret)
                {
                    let until = clock.read_end(until)?;
                    let secret = if Some(same) == present.first() {
                        moves_ends.then_some(SecretEdit::KeepOld(until))
                    } else {
                        Some(SecretEdit::Rotate(same.clone(), until))
                    };
                    return Ok(UserEdit { secret, ..user_fields::edit(fields, None, clock)? });
                }
                // A user has two secrets during a rotation. Importing either of them leaves both unchanged.
                let is_new = same.is_none();
                let beside =
                    present.first().filter(|_| fields.keep_old.is_some()).and_then(secret::scram_keys);
                user_fields::edit(
                    fields,
                    if is_new { user_fields::hash(fields, beside.as_ref())? } else { None },
                    clock,
                )
            };
            let edits = users.iter().enumerate().map(|(place, fields)| match names.insert(&fields.name) {
                true => edit(fields, &present[place]).map_err(|fault| format!("users[{place}]: {fault}")),
                false => Err(format!("users[{place}]: {:?} comes twice; remove one", fields.name)),
            });
            edits.collect::<Result<Vec<_>, _>>().map(|edits| (users, edits))
        };
        let (users, mut edits) = in_turn(prepare).await?.map_err(Status::invalid_argument)?;
        let moves = self.assign_tenants(&users, &mut edits).await?;
        let subject = match users.as_slice() {
            [] => {
                let none =
                    ImportedUsers { added: 0, kept: Vec::new(), without_secret: 0, warnings: Vec::new() };
                return Ok(Draft::new(Vec::new(), Intent::default(), async { Ok(none) }));
            }
            [one] => user_fields::in_words(one),
            many => self.batch_in_words(many.len(), &edits),
        };
        let (warnings, all_new) = (
            self.first_user_warning(),
            self.replica().read(|broker| edits.iter().all(|edit| grants(broker, edit))),
        );
        let reach = if all_new { Reach::Grants } else { Reach::Withdraws };
        let draft =
            self.with_moves(self.edit_users("user import", &subject, edits.clone(), reach)?, moves).await;
        Ok(draft.map(move |changed| {
            let now: Vec<_> = self.replica().read(|broker| {
                edits.iter().map(|edit| broker.registry().users().get(&edit.name).cloned()).collect()
            });
            let all = || {
                users
                    .iter()
                    .zip(&edits)
                    .zip(&now)
                    .filter_map(|((fields, edit), user)| Some((fields, edit, user.as_deref()?)))
            };
            ImportedUsers {
                added: changed.added.into(),
                kept: all()
                    .filter(|(fields, edit, user)| has_kept(fields, edit, user))
                    .map(|(fields, ..)| fields.name.clone())
                    .collect(),
                without_secret: all().filter(|(.., user)| user.secret.is_none()).count() as u64,
                warnings: warnings.into_iter().collect(),
            }
        }))
    }
}

impl Service {
    /// Describes an import for the audit trail, by naming the new and changed users. An audit record holds only a few hundred names, so a
    /// longer list is also logged in full.
    fn batch_in_words(&self, count: usize, edits: &[UserEdit]) -> String {
        let changes = |broker: &Broker, edit: &UserEdit| {
            broker.registry().users().get(&edit.name).is_none_or(|user| edit.changes(user, broker.date()))
        };
        let names = self.replica().read(|broker| {
            Vec::from_iter(edits.iter().filter(|edit| changes(broker, edit)).map(|edit| &*edit.name))
        });
        let words = format!("{count} users, {} of them new or changed: {}", names.len(), names.join(", "));
        if words.len() > LONGEST_SUBJECT {
            tracing::info!("an operator imports {words}");
        }
        words
    }
}

/// Whether `edit` only grants access, and so cannot disconnect or lock out any client.
pub(super) fn grants(broker: &Broker, edit: &UserEdit) -> bool {
    let restricts = edit.is_disabled == Some(true)
        || edit.until.flatten().is_some()
        || edit.only_own_client_ids == Some(true);
    let restricts = restricts
        || edit.tenant.is_some()
            && (edit.client_ids.as_ref().is_some_and(|ids| !ids.is_empty())
                || broker.inspect().sessions_of(&edit.name).0 > 0);
    let takes_a_client_id =
        edit.client_ids.iter().flatten().any(|id| broker.inspect().last_connect(id).is_some());
    !restricts && !takes_a_client_id && broker.registry().users().get(&edit.name).is_none()
}

/// Whether the user kept an existing secret instead of the offered one. The secret itself is compared too, because a retried request offers
/// the same secret with different SCRAM keys.
fn has_kept(fields: &UserFields, edit: &UserEdit, user: &User) -> bool {
    let (Some(SecretEdit::IfNone(offered)), Some(present)) = (&edit.secret, &user.secret) else {
        return false;
    };
    offered != present
        && fields.secret.as_ref().and_then(|given| secret::is_generated(present, given.as_bytes()))
            != Some(true)
}
