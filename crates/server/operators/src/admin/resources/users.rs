//! Users as resources. A user keeps its secret, and a disabled user stays disabled, unless a file says otherwise.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use quartet_admin::carry_out;
use quartet_admin::resources::{Difference, Disabled, GENERATED, Resource, SecretChange, UserSpec};
use quartet_admin::users::{ImportUsers, UserBatch, UserFields};
use quartet_authentication::secret;
use quartet_broker::{
    AnnotationKey, AnnotationKind, Broker, Page, SecretEdit, Settings, TenantId, User, UserEdit,
};
use quartet_replica::Replica;
use serde_json::{Value, json};
use tonic::Status;

use super::change_set::{Change, ChangeSet};
use super::{
    Catalogue, Outlook, Resolved, ResourceKind, declared_secrets, describe_deletion, deserialize_fields,
    without_empty_fields,
};
use crate::admin::Service;
use crate::admin::clock::Clock;
use crate::admin::service::refused;
use crate::admin::user_fields;
use crate::admin::users::{heirs, membership, secrets_of};

/// The number of users per page. They fit in one response even if each has the maximum of groups and client ids.
const PAGE: usize = 400;

pub(super) struct Users;

impl Catalogue for Users {
    fn list_names(&self, broker: &Broker, from: &str) -> Page<String> {
        let items = Vec::from_iter(
            broker.registry().users().after(from).take(PAGE).map(|user| user.name.to_string()),
        );
        Page { next: items.get(PAGE - 1).cloned(), items }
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
}

impl ResourceKind for Users {
    type Spec = UserSpec;

    fn find(&self, broker: &Broker, name: &str) -> Option<UserSpec> {
        Some(spec_of(broker, broker.registry().users().get(name)?))
    }

    fn spell(&self, spec: &UserSpec) -> Value {
        without_empty_fields(json!(spec))
    }

    fn read(&self, _: &Replica, _: &str, value: &Value) -> Result<UserSpec, Status> {
        deserialize_fields(value)
    }

    fn resolve(
        &self,
        outlook: &mut Outlook,
        section: &Resource,
        before: Option<&UserSpec>,
    ) -> Result<Resolved<UserSpec>, Status> {
        let name = section.name.as_str();
        if section.value.is_null() {
            let lets_in = before.is_some_and(|before| before.is_disabled() && before.tenant.is_none());
            let risk = lets_in.then(|| {
                "it is disabled, and without it a certificate or a JWT of its name gets in".to_owned()
            });
            return Ok(Resolved { after: None, risk });
        }
        let mut given = complete(section)?;
        outlook.replica().read(|broker| check_client_ids(broker, &given))?;
        keep_secret_given_by_hand(outlook, &mut given);
        let mut after = outlook.replica().read(|broker| spec_after(broker, &given))?;
        resolve_secret(outlook, &given, section.value[GENERATED].is_string(), &mut after)?;
        let risk = match &after.tenant {
            tenant if tenant.as_ref() == before.and_then(|before| before.tenant.as_ref()) => None,
            None => Some("without its tenant it sees all tenants".to_owned()),
            Some(_) => describe_deletion(
                outlook.replica().read(|broker| broker.inspect().sessions_of(name).0),
                "session",
            ),
        };
        Ok(Resolved { after: Some(after), risk })
    }

    fn changes(
        &self,
        earlier: &ChangeSet,
        name: &str,
        _: Option<&UserSpec>,
        after: Option<&UserSpec>,
    ) -> Result<Vec<Change>, Status> {
        let user =
            after.map(|after| earlier.replica.read(|broker| next_user(broker, name, after))).transpose()?;
        Ok(vec![Change::User(name.into(), user)])
    }
}

pub(in crate::admin) fn spec_of(broker: &Broker, user: &User) -> UserSpec {
    let texts = |names: &[Box<str>]| names.iter().map(ToString::to_string).collect();
    UserSpec {
        tenant: broker.registry().tenants().name_of(user.tenant).map(str::to_owned),
        groups: texts(user.groups.names()),
        client_ids: texts(user.client_ids()),
        only_own_client_ids: user.only_own_client_ids,
        until: Clock::of(broker).end(user.until()),
        note: user.note().to_owned(),
        disabled: Disabled::Is(user.is_disabled),
        no_secret: user.secret.is_none(),
        scram: user.secret.as_ref().and_then(secret::scram_keys).is_some(),
        ..UserSpec::default()
    }
}

/// The spec of a user with these fields, before its new secret is considered.
fn spec_after(broker: &Broker, given: &UserFields) -> Result<UserSpec, Status> {
    let registry = broker.registry();
    let clock = Clock::of(broker);
    let edit = user_fields::edit(given, None, clock).map_err(Status::invalid_argument)?;
    let user = edit.applied_to(registry.users().get(&given.name).map(|user| &**user), clock.wall);
    let mut spec = spec_of(broker, &user);
    // The tenant may be one that the same file adds.
    spec.tenant = given.tenant.clone().filter(|name| !name.is_empty());
    spec.unfinished = registry.users().is_unfinished(&given.name);
    if given.disabled == Some(true)
        && registry.annotation(&AnnotationKind::DisabledInScope.of(&given.name)).is_some()
    {
        spec.disabled = Disabled::By("by an operator".to_owned());
    }
    Ok(spec)
}

/// An unchanged `no_secret` does not end a secret that an operator has given the user since.
fn keep_secret_given_by_hand(outlook: &mut Outlook, given: &mut UserFields) {
    let name = given.name.as_str();
    if !given.no_secret
        || given.keep_secret
        || outlook.replica().read(|broker| secrets_of(broker, name).is_empty())
    {
        return;
    }
    if outlook.replica().read(|broker| declared_secrets::replaced_none(broker, name)) {
        outlook.warnings.push(format!(
            "{name:?} was given a secret by hand, and keeps it; name it in the file, or remove no_secret"
        ));
        given.no_secret = false;
    } else {
        outlook.notes.push((AnnotationKind::ReplacedSecret.of(name), None));
    }
}

/// Compares the secret of a file's user with those that it has, and writes into `after` how they change.
fn resolve_secret(
    outlook: &mut Outlook,
    given: &UserFields,
    is_generated: bool,
    after: &mut UserSpec,
) -> Result<(), Status> {
    let name = given.name.as_str();
    let replica = &outlook.node.replica;
    let old = replica.read(|broker| broker.registry().users().get(name).cloned());
    let secrets = replica.read(|broker| secrets_of(broker, name));
    let replaced = replica.read(|broker| declared_secrets::replaced(broker, name));
    let had_none = replica.read(|broker| declared_secrets::replaced_none(broker, name));
    let is_named = given.names_secret();
    let same = user_fields::same_secret(given, &secrets);
    let is_current = same.is_some() && same == secrets.first();
    let without_scram = || UserFields { scram: false, ..given.clone() };
    let is_replaced =
        !is_current && user_fields::same_secret(&without_scram(), replaced.as_slice()).is_some();
    let is_kept = is_replaced || given.keep_secret && !secrets.is_empty();
    if is_replaced && !given.keep_secret {
        outlook.warnings.push(format!(
            "the secret of {name:?} was replaced by hand, and stays so; give the file the new one"
        ));
    } else if is_named && !is_kept && old.is_some() && (replaced.is_some() || had_none || !is_current) {
        outlook.notes.push((AnnotationKind::ReplacedSecret.of(name), None));
    }
    if !is_kept && same.is_some() && !is_current && given.keep_old.is_none() {
        return Err(refused(
            "the file names the older of its two secrets; name the newer one, or add keep_old to go back",
        ));
    }
    if is_kept && is_generated && same.is_none() {
        return Err(overtaken(name));
    }
    if old.is_none() && !given.no_secret || is_named && !is_kept && !is_current {
        after.secret = Some(if !is_named {
            SecretChange::Generated
        } else if given.keep_old.is_some() && !secrets.is_empty() {
            SecretChange::Second
        } else {
            SecretChange::New
        });
        after.no_secret = false;
        after.scram = given.scram;
    }
    if is_current
        && !is_kept
        && let Some(text) = &given.keep_old
        && let Some((_, end)) = old.as_ref().and_then(|user| user.old_secret())
        && replica.read(Clock::of).read_end(text) != Ok(*end)
    {
        after.keep_old = Some(text.clone());
    }
    Ok(())
}

/// Writes and removes the users of a file. Their secrets are in the sections, and not in the specs. Returns warnings.
pub(super) async fn write(
    service: &Service,
    differences: &[(Resource, Difference)],
    force: bool,
) -> Result<Vec<String>, Status> {
    let mut users = Vec::new();
    let mut gone = Vec::new();
    for (section, difference) in differences {
        let Some(after) = deserialize_fields::<Option<UserSpec>>(&difference.after)? else {
            gone.push(section.name.as_str().into());
            continue;
        };
        // `check_batch` has checked whose sessions a new user gets.
        let mut fields = UserFields { end_sessions: force, keep_sessions: true, ..complete(section)? };
        if after.secret.is_none() && after.keep_old.is_none() {
            fields = UserFields { password: None, secret: None, hash: None, ..fields };
        }
        fields.no_secret &= after.no_secret;
        users.push(fields);
    }
    let imported = carry_out(service, ImportUsers { body: UserBatch { users } }).await?;
    for (section, _) in differences {
        if section.value[GENERATED].is_string() && imported.kept.contains(&section.name) {
            return Err(overtaken(&section.name));
        }
    }
    let mut warnings = imported.warnings;
    warnings.extend(service.remove_users(gone).await?);
    Ok(warnings)
}

/// Parses and validates a user's section of the file, and fills in defaults for omitted fields.
fn complete(Resource { name, value }: &Resource) -> Result<UserFields, Status> {
    let mut value = value.clone();
    if let Some(secret) = value.as_object_mut().and_then(|all| all.remove(GENERATED)) {
        value["secret"] = secret;
        value["keep_secret"] = true.into();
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

/// A user as a forecast needs it.
fn next_user(broker: &Broker, name: &str, after: &UserSpec) -> Result<User, Status> {
    // A tenant that the same file adds has no id yet.
    let tenant = membership::tenant_id(broker, after.tenant.as_deref().unwrap_or_default())
        .unwrap_or(Some(TenantId(NonZeroU32::MAX)));
    let until = Clock::of(broker)
        .read_end(after.until.as_deref().unwrap_or("never"))
        .map_err(Status::invalid_argument)?;
    let edit = UserEdit {
        name: name.into(),
        secret: after.ends_earlier_secrets().then_some(SecretEdit::EndAll),
        groups: Some(after.groups.iter().map(|group| Box::<str>::from(group.as_str())).collect()),
        is_disabled: Some(after.is_disabled()),
        until: Some(until),
        client_ids: Some(after.client_ids.iter().map(|id| id.as_str().into()).collect()),
        only_own_client_ids: Some(after.only_own_client_ids),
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
