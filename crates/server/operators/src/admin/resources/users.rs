//! Users as resources of `quartet apply`. A user keeps its secret, and a disabled user stays disabled, unless the file says otherwise.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use futures::future::BoxFuture;
use quartet_admin::carry_out;
use quartet_admin::resources::UNFINISHED;
use quartet_admin::resources::{Difference, GENERATED, Resource};
use quartet_admin::users::{ImportUsers, UserBatch, UserFields};
use quartet_authentication::secret;
use quartet_broker::{AnnotationKey, AnnotationKind, Broker, Page, Settings, User};
use quartet_broker::{SecretEdit, TenantId, UserEdit};
use quartet_replica::Replica;
use serde_json::{Value, json};
use tonic::Status;

use super::Together;
use super::declared_secrets;
use super::{Outlook, ResourceKind, describe_deletion, deserialize_fields, without_empty_fields};
use crate::admin::Service;
use crate::admin::clock::Clock;
use crate::admin::service::refused;
use crate::admin::user_fields;
use crate::admin::users::{heirs, membership, secrets_of};

/// The number of users per page. They fit in one response even if each has the maximum of groups and client ids.
const PAGE: usize = 400;

pub(super) struct Users;

impl ResourceKind for Users {
    fn list_names(&self, broker: &Broker, from: &str) -> Page<String> {
        let items = Vec::from_iter(
            broker.registry().users().after(from).take(PAGE).map(|user| user.name.to_string()),
        );
        Page { next: items.get(PAGE - 1).cloned(), items }
    }

    fn current_value(&self, broker: &Broker, name: &str) -> Value {
        broker.registry().users().get(name).map_or(Value::Null, |user| {
            without_empty_fields(spelled(
                user,
                broker.registry().tenants().name_of(user.tenant),
                Clock::of(broker),
            ))
        })
    }

    fn value_after_change(
        &self,
        outlook: &mut Outlook,
        resource: &Resource,
        before: &Value,
    ) -> Result<(Value, Option<String>), Status> {
        let (Outlook { replica, warnings, notes, .. }, name) = (outlook, resource.name.as_str());
        if resource.value.is_null() {
            let lets_in = (before["disabled"] == true && before["tenant"].is_null()).then(|| {
                "it is disabled, and without it a certificate or a JWT of its name gets in".to_owned()
            });
            return Ok((Value::Null, lets_in));
        }
        let mut given = complete(resource)?;
        replica.read(|broker| check_client_ids(broker, &given))?;
        let (old, secrets, clock) = replica.read(|broker| {
            (broker.registry().users().get(name).cloned(), secrets_of(broker, name), Clock::of(broker))
        });
        let had_none = replica.read(|broker| declared_secrets::replaced_none(broker, name));
        if given.no_secret && !given.keep_secret && !secrets.is_empty() {
            if had_none {
                given.no_secret = false;
                warnings.push(format!("{name:?} was given a secret by hand, and keeps it; name it in the file, or remove no_secret"));
            } else {
                notes.push((AnnotationKind::ReplacedSecret.of(name), None));
            }
        }
        let new = user_fields::edit(&given, None, clock)
            .map_err(Status::invalid_argument)?
            .applied_to(old.as_deref(), clock.wall);
        let mut after = spelled(&new, given.tenant.as_deref(), clock);
        let is_named = given.names_secret();
        let same = user_fields::same_secret(&given, &secrets);
        let replaced = replica.read(|broker| declared_secrets::replaced(broker, name));
        let is_current = same.is_some() && same == secrets.first();
        let is_replaced = !is_current
            && user_fields::same_secret(&UserFields { scram: false, ..given.clone() }, replaced.as_slice())
                .is_some();
        let is_kept = is_replaced || given.keep_secret && !secrets.is_empty();
        if is_replaced && !given.keep_secret {
            warnings.push(format!(
                "the secret of {name:?} was replaced by hand, and stays so; give the file the new one"
            ));
        } else if is_named && !is_kept && old.is_some() && (replaced.is_some() || had_none || !is_current) {
            notes.push((AnnotationKind::ReplacedSecret.of(name), None));
        }
        if !is_kept && same.is_some() && !is_current && given.keep_old.is_none() {
            return Err(refused(
                "the file names the older of its two secrets; name the newer one, or add keep_old to go back",
            ));
        }
        if replica.read(|broker| broker.registry().users().is_unfinished(name)) {
            after[UNFINISHED] = true.into();
        }
        if is_kept && resource.value[GENERATED].is_string() && same.is_none() {
            return Err(overtaken(name));
        }
        if given.disabled == Some(true)
            && replica.read(|broker| {
                broker.registry().annotation(&AnnotationKind::DisabledInScope.of(name)).is_some()
            })
        {
            after["disabled"] = "by an operator".into();
        }
        if old.is_none() && !given.no_secret || is_named && !is_kept && !is_current {
            let how = if given.keep_old.is_some() && !secrets.is_empty() { "second" } else { "new" };
            (after["secret"], after["no_secret"], after["scram"]) =
                (if is_named { how } else { GENERATED }.into(), false.into(), given.scram.into());
        }
        if let Some((text, (_, end))) =
            given.keep_old.as_deref().zip(old.as_ref().and_then(|user| user.old_secret()))
            && is_current
            && !is_kept
            && clock.read_end(text) != Ok(*end)
        {
            after["keep_old"] = text.into();
        }
        let after = without_empty_fields(after);
        let of_move = || match after["tenant"].is_null() {
            true => Some("without its tenant it sees all tenants".to_owned()),
            false => {
                describe_deletion(replica.read(|broker| broker.inspect().sessions_of(name).0), "session")
            }
        };
        let of_move = (before["tenant"] != after["tenant"]).then(of_move).flatten();
        Ok((after, of_move))
    }

    fn check_batch(
        &self,
        replica: &Replica,
        resources: &[Resource],
        owner: &str,
    ) -> BTreeMap<String, String> {
        replica.read(|broker| {
            // The rollback of a file takes back the users that it has pruned, with their sessions.
            let takes_back =
                |name| broker.registry().annotation(&AnnotationKind::PrunedUser.of(name)) == Some(owner);
            let asked = resources.iter().filter(|user| {
                !user.value.is_null() && user.value["keep_sessions"] != true && !takes_back(&user.name)
            });
            heirs::left_sessions(broker, asked.map(|user| user.name.clone()).collect())
        })
    }

    fn owner_annotation_key(&self, name: &str, _: &Value) -> Option<AnnotationKey> {
        Some(AnnotationKind::MadeUser.of(name))
    }

    fn remaining_capacity(&self, broker: &Broker, settings: &Settings) -> usize {
        (settings.maximum_users as usize).saturating_sub(broker.registry().users().len())
    }

    fn add_to_switch(
        &self,
        together: &mut Together,
        name: &str,
        _: &Value,
        after: &Value,
    ) -> Result<(), Status> {
        let user = (!after.is_null())
            .then(|| together.replica.read(|broker| next_user(broker, name, after)))
            .transpose()?;
        together.intent.users.insert(name.into(), user);
        Ok(())
    }

    fn apply_changes<'a>(
        &'a self,
        service: &'a Service,
        changes: &'a [(Resource, Difference)],
        force: bool,
    ) -> BoxFuture<'a, Result<Vec<String>, Status>> {
        Box::pin(async move {
            let (gone, staying): (Vec<_>, Vec<_>) =
                changes.iter().map(|(user, _)| user).partition(|user| user.value.is_null());
            let users = changes
                .iter()
                .filter(|(user, _)| !user.value.is_null())
                .map(|(user, change)| {
                    // `obstacles` has checked whose sessions a new user gets.
                    let mut fields =
                        UserFields { end_sessions: force, keep_sessions: true, ..complete(user)? };
                    if change.after["secret"].is_null() && change.after["keep_old"].is_null() {
                        (fields.password, fields.secret, fields.hash) = (None, None, None);
                    }
                    fields.no_secret &= change.after["no_secret"] == true;
                    Ok(fields)
                })
                .collect::<Result<_, Status>>()?;
            let imported = carry_out(service, ImportUsers { body: UserBatch { users } }).await?;
            if let Some(user) = staying
                .iter()
                .find(|user| user.value[GENERATED].is_string() && imported.kept.contains(&user.name))
            {
                return Err(overtaken(&user.name));
            }
            Ok([
                imported.warnings,
                service.remove_users(gone.iter().map(|user| user.name.as_str().into()).collect()).await?,
            ]
            .concat())
        })
    }
}

/// Parses and validates a user's section of the file, and fills in defaults for omitted fields.
fn complete(Resource { name, value }: &Resource) -> Result<UserFields, Status> {
    let mut value = value.clone();
    if let Some(secret) = value.as_object_mut().and_then(|all| all.remove(GENERATED)) {
        (value["secret"], value["keep_secret"]) = (secret, true.into());
    }
    let mut user: UserFields = deserialize_fields(&value)?;
    if !std::mem::replace(&mut user.name, name.clone()).is_empty() {
        return Err(Status::invalid_argument("name: the section names the user; remove this line"));
    }
    user.tenant.get_or_insert_default();
    user.groups.get_or_insert_default();
    user.client_ids.get_or_insert_default();
    user.only_own_client_ids.get_or_insert_default();
    user.note.get_or_insert_default();
    user.until.get_or_insert_with(|| "never".to_owned());
    for (field, end) in [("until", &user.until), ("keep_old", &user.keep_old)] {
        let why = match end.as_deref() {
            Some(end) if quartet_units::parse_span(end).is_ok() => {
                "a span would begin anew with each run".to_owned()
            }
            Some(end) if Clock::now(None).read_end(end).is_err() => format!("{end:?} is no date"),
            _ => continue,
        };
        return Err(Status::invalid_argument(format!("{field}: {why}; write a date as 2027-03-31")));
    }
    user_fields::check(&user).map_err(Status::invalid_argument)?;
    Ok(user)
}

/// A user as a forecast needs it, from the value after a difference.
fn next_user(broker: &Broker, name: &str, after: &Value) -> Result<User, Status> {
    let list = |field: &str| {
        deserialize_fields::<Option<Vec<Box<str>>>>(&after[field]).map(Option::unwrap_or_default)
    };
    // A tenant that the same file adds has no id yet.
    let tenant = membership::tenant_id(broker, after["tenant"].as_str().unwrap_or_default())
        .unwrap_or(Some(TenantId(NonZeroU32::MAX)));
    let edit = UserEdit {
        name: name.into(),
        secret: (after["no_secret"] == true || after["secret"] == "new").then_some(SecretEdit::EndAll),
        groups: Some(list("groups")?.into_iter().collect()),
        is_disabled: Some(!after["disabled"].is_null()),
        until: Some(
            Clock::of(broker)
                .read_end(after["until"].as_str().unwrap_or("never"))
                .map_err(Status::invalid_argument)?,
        ),
        client_ids: Some(list("client_ids")?),
        only_own_client_ids: Some(after["only_own_client_ids"] == true),
        tenant: Some(tenant),
        ..UserEdit::default()
    };
    Ok(edit.applied_to(broker.registry().users().get(name).map(|user| &**user), broker.date()))
}

fn overtaken(name: &str) -> Status {
    refused(format!(
        "another command has given {name:?} a secret meanwhile; for such users, the secrets that this one has written do not count"
    ))
}

fn check_client_ids(
    broker: &Broker,
    UserFields { name, client_ids, tenant, .. }: &UserFields,
) -> Result<(), Status> {
    let users = broker.registry().users();
    // An unknown tenant may be added by the same file. It has no users yet, so no client id can conflict.
    let Ok(tenant) = membership::tenant_id(broker, tenant.as_deref().unwrap_or_default()) else {
        return Ok(());
    };
    for id in client_ids.iter().flatten() {
        if let Some(owner) = users.owner_of(tenant, id).filter(|owner| *owner.name != **name) {
            return Err(refused(format!(
                "client_ids: {id:?} belongs to the user {:?}; take it from that user in an earlier run",
                owner.name
            )));
        }
    }
    Ok(())
}

pub(in crate::admin) fn spelled(user: &User, tenant: Option<&str>, clock: Clock) -> Value {
    json!({
        "tenant": tenant,
        "groups": user.groups.names(),
        "client_ids": user.client_ids(),
        "only_own_client_ids": user.only_own_client_ids,
        "until": clock.end(user.until()),
        "note": user.note(),
        "disabled": user.is_disabled,
        "no_secret": user.secret.is_none(),
        "scram": user.secret.as_ref().and_then(secret::scram_keys).is_some(),
    })
}
