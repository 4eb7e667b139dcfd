//! Users as resources of `quartet apply`. A user keeps its secret, and a disabled user stays disabled, unless the file says otherwise.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use quartet_admin::carry_out;
use quartet_admin::resources::{Difference, GENERATED, Resource};
use quartet_admin::users::{ImportUsers, UserBatch, UserFields};
use quartet_authentication::secret;
use quartet_broker::{AnnotationKey, AnnotationKind, Broker, Page, Settings, User};
use quartet_replica::Replica;
use serde_json::{Value, json};
use tonic::Status;

use super::{Outlook, ResourceKind, deletes, fields, without_empty};
use crate::admin::Service;
use crate::admin::clock::Clock;
use crate::admin::service::refused;
use crate::admin::user_fields;
use crate::admin::users::{heirs, membership, secrets_of};

/// The number of users per page. They fit in one response even if each has the maximum of groups and client ids.
const PAGE: usize = 400;

pub(super) struct Users;

impl ResourceKind for Users {
    fn names(&self, broker: &Broker, from: &str) -> Page<String> {
        let items = Vec::from_iter(
            broker.registry().users().after(from).take(PAGE).map(|user| user.name.to_string()),
        );
        Page { next: items.get(PAGE - 1).cloned(), items }
    }

    fn present(&self, broker: &Broker, name: &str) -> Value {
        broker.registry().users().get(name).map_or(Value::Null, |user| {
            without_empty(spelled(user, broker.registry().tenants().name_of(user.tenant), Clock::of(broker)))
        })
    }

    fn wanted(
        &self,
        outlook: &mut Outlook,
        resource: &Resource,
        before: &Value,
    ) -> Result<(Value, Option<String>), Status> {
        let (Outlook { replica, acl, stakes, .. }, name) = (outlook, resource.name.as_str());
        let owner =
            before["tenant"].as_str().map_or_else(|| name.to_owned(), |tenant| format!("{tenant}/{name}"));
        let of_withdrawal =
            || deletes(replica.read(|broker| broker.ledger().delayed_of(&owner)), "delayed message");
        if resource.value.is_null() {
            let lets_in = (before["disabled"] == true && before["tenant"].is_null()).then(|| {
                "it is disabled, and without it a certificate or a JWT of its name gets in".to_owned()
            });
            return Ok((Value::Null, lets_in.or_else(of_withdrawal)));
        }
        let given = complete(resource)?;
        replica.read(|broker| check_client_ids(broker, &given))?;
        let (old, secrets, clock) = replica.read(|broker| {
            (broker.registry().users().get(name).cloned(), secrets_of(broker, name), Clock::of(broker))
        });
        let new = user_fields::edit(&given, None, clock)
            .map_err(Status::invalid_argument)?
            .applied_to(old.as_deref(), clock.wall);
        let mut after = spelled(&new, given.tenant.as_deref(), clock);
        let is_named = given.password.is_some() || given.secret.is_some() || given.hash.is_some();
        let is_kept = given.keep_secret && !secrets.is_empty();
        let same = user_fields::same_secret(&given, &secrets);
        if !is_kept && same.is_some() && same != secrets.first() {
            return Err(refused(
                "the file names the older of its two secrets, since quartet user passwd has set another; name the newer one",
            ));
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
        if old.is_none() && !given.no_secret || is_named && !is_kept && same.is_none() {
            (after["secret"], after["no_secret"], after["scram"]) =
                (if is_named { "new" } else { GENERATED }.into(), false.into(), given.scram.into());
        }
        let loss = old.and_then(|old| {
            let is_withdrawn = old.revocation(clock.wall).is_none() && new.revocation(clock.wall).is_some();
            is_withdrawn
                .then(of_withdrawal)
                .flatten()
                .or_else(|| stakes.loss_by_groups(replica, acl, &old, &new))
        });
        let after = without_empty(after);
        let of_move = || match after["tenant"].is_null() {
            true => Some("without its tenant it sees all tenants".to_owned()),
            false => deletes(replica.read(|broker| broker.inspect().sessions_of(name).0), "session")
                .or_else(of_withdrawal),
        };
        let of_move = (before["tenant"] != after["tenant"]).then(of_move).flatten();
        Ok((after, of_move.or(loss)))
    }

    fn obstacles(&self, replica: &Replica, resources: &[Resource]) -> BTreeMap<String, String> {
        let asked =
            resources.iter().filter(|user| !user.value.is_null() && user.value["keep_sessions"] != true);
        replica.read(|broker| heirs::left_sessions(broker, asked.map(|user| user.name.clone()).collect()))
    }

    fn origin(&self, name: &str, _: &Value) -> Option<AnnotationKey> {
        Some(AnnotationKind::MadeUser.of(name))
    }

    fn room(&self, broker: &Broker, settings: &Settings) -> usize {
        (settings.maximum_users as usize).saturating_sub(broker.registry().users().len())
    }

    fn make<'a>(
        &'a self,
        service: &'a Service,
        changes: &'a [(Resource, Difference)],
        force: bool,
    ) -> BoxFuture<'a, Result<Vec<String>, Status>> {
        Box::pin(async move {
            let (gone, staying): (Vec<_>, Vec<_>) =
                changes.iter().map(|(user, _)| user).partition(|user| user.value.is_null());
            let users = staying
                .iter()
                .map(|user| Ok(UserFields { end_sessions: force, ..complete(user)? }))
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
    let mut user: UserFields = fields(&value)?;
    if !std::mem::replace(&mut user.name, name.clone()).is_empty() {
        return Err(Status::invalid_argument("name: the section names the user; remove this line"));
    }
    user.tenant.get_or_insert_default();
    user.groups.get_or_insert_default();
    user.client_ids.get_or_insert_default();
    user.only_own_client_ids.get_or_insert_default();
    user.note.get_or_insert_default();
    if quartet_units::parse_span(user.until.get_or_insert_with(|| "never".to_owned())).is_ok() {
        return Err(Status::invalid_argument(
            "until: a span would begin anew with each run; write a date as 2027-03-31",
        ));
    }
    user_fields::check(&user).map_err(Status::invalid_argument)?;
    Ok(user)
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

fn spelled(user: &User, tenant: Option<&str>, clock: Clock) -> Value {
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
