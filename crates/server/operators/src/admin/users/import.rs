//! Adds or changes many users in one log entry.

use std::collections::HashSet;

use quartet_admin::Audited;
use quartet_admin::plan::{Draft, Prepare};
use quartet_admin::users::{ImportUsers, ImportedUsers, UserFields};
use quartet_broker::Intent;
use quartet_broker::{Broker, MAX_EDITS, SecretEdit, SecretHash, User, UserEdit};
use tonic::Status;

use super::membership::Moves;
use super::secrets::{Secrets, stand_in, unchecked};
use super::secrets_of;
use crate::admin::actor::LONGEST_SUBJECT;
use crate::admin::clock::Clock;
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
        self.import_users(request, Secrets::Compared).await
    }

    async fn prepare_dry_run(&self, request: ImportUsers) -> Prepared<'_, ImportedUsers> {
        unchecked(self.import_users(request, Secrets::Unchecked).await)
    }

    fn audit_record_for_failure(&self, ImportUsers { body }: &ImportUsers) -> Option<Audited> {
        let users = body.users.iter().take(MAX_EDITS).filter(|user| user.names_secret());
        self.comparison("user import", users.map(|user| user.name.as_str()))
    }
}

impl Service {
    /// Checks the users, and returns them with their edits. Secrets come last, as for a single user.
    pub(super) async fn edits_of(
        &self,
        users: Vec<UserFields>,
        secrets: Secrets,
    ) -> Result<(Vec<UserFields>, Vec<UserEdit>, Moves), Status> {
        if users.len() > MAX_EDITS
            || users.iter().filter(|fields| user_fields::is_slow(fields)).count() > MAXIMUM_SLOW
        {
            return Err(Status::out_of_range(format!(
                "one request takes {MAX_EDITS} users, and {MAXIMUM_SLOW} of them with a password or scram; send the rest in another"
            )));
        }
        self.check_heirs(&users).await?;
        let clock = self.clock();
        let check = move || without_secrets(&users, clock).map(|edits| (users, edits));
        let (users, mut edits) = in_turn(check).await?.map_err(Status::invalid_argument)?;
        let moves = self.assign_tenants(&users, &mut edits).await?;
        self.check_scope(&edits)?;
        let present = self
            .replica()
            .read(|broker| Vec::from_iter(users.iter().map(|fields| secrets_of(broker, &fields.name))));
        let add_secrets = move || {
            for (place, (fields, edit)) in users.iter().zip(&mut edits).enumerate() {
                let secret = match secrets {
                    Secrets::Compared => compared_secret(fields, &present[place], clock),
                    Secrets::Unchecked => {
                        user_fields::edit(fields, stand_in(fields), clock).map(|edit| edit.secret)
                    }
                };
                edit.secret =
                    secret.map_err(|fault| Status::invalid_argument(format!("users[{place}]: {fault}")))?;
            }
            Ok((users, edits, moves))
        };
        in_turn(add_secrets).await?
    }

    async fn import_users(&self, request: ImportUsers, secrets: Secrets) -> Prepared<'_, ImportedUsers> {
        let (users, edits, moves) = self.edits_of(request.body.users, secrets).await?;
        let subject = match users.as_slice() {
            [] => {
                let none =
                    ImportedUsers { added: 0, kept: Vec::new(), without_secret: 0, warnings: Vec::new() };
                return Ok(Draft::new(Vec::new(), Intent::default(), async { Ok(none) }));
            }
            // A dry run has no audit record, and must not be logged as an import.
            _ if secrets == Secrets::Unchecked => String::new(),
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

fn without_secrets(users: &[UserFields], clock: Clock) -> Result<Vec<UserEdit>, String> {
    let mut names = HashSet::new();
    let mut edits = Vec::new();
    for (place, fields) in users.iter().enumerate() {
        if !names.insert(&fields.name) {
            return Err(format!("users[{place}]: {:?} comes twice; remove one", fields.name));
        }
        let edit = user_fields::check(fields).and_then(|()| user_fields::edit(fields, None, clock));
        edits.push(edit.map_err(|fault| format!("users[{place}]: {fault}"))?);
    }
    Ok(edits)
}

/// What happens to the secrets of a user that has the `present` ones.
fn compared_secret(
    fields: &UserFields,
    present: &[SecretHash],
    clock: Clock,
) -> Result<Option<SecretEdit>, String> {
    let Some(same) = user_fields::same_secret(fields, present) else {
        let beside = present.first().filter(|_| fields.keep_old.is_some()).and_then(secret::scram_keys);
        return Ok(user_fields::edit(fields, user_fields::hash(fields, beside.as_ref())?, clock)?.secret);
    };
    // A user has two secrets during a rotation. Importing either of them leaves both unchanged.
    let (Some(until), false) = (&fields.keep_old, fields.keep_secret) else { return Ok(None) };
    let until = clock.read_end(until)?;
    if Some(same) != present.first() {
        return Ok(Some(SecretEdit::Rotate(same.clone(), until)));
    }
    Ok(Some(SecretEdit::KeepOld(until)))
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
