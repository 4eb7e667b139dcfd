//! Adds, changes and removes users. Secrets are hashed here, before anything is proposed.

mod check;
pub(super) mod heirs;
mod import;
mod list;
pub(super) mod membership;
mod scope;
pub(super) mod secrets;

use std::slice::{from_mut, from_ref};

use quartet_admin::Audited;
use quartet_admin::plan::{Draft, Prepare};
use quartet_admin::users::{
    AddUser, ChangeUser, ChangedUser, DisableUser, EnableUser, EndSecret, NewSecret, RemoveUser, SetSecret,
    UserFields, WhichSecret,
};
use quartet_broker::{
    Broker, Changed, Expects, RegistryChange, RejectReason, SecretEdit, SecretHash, Timestamp, Unchanged,
    UserEdit,
};
use quartet_units::words;
use tonic::Status;

use super::plan::{Prepared, differences, shortened_list};
use super::registry::Reach;
use super::resources::declared_secrets;
use super::resources::users::spec_of;
use super::service::{Service, refused};
use super::user_fields;
use quartet_authentication::scram_keys::ScramKeys;
use quartet_authentication::secret;
use secrets::{Secrets, stand_in, unchecked};

pub use import::MAXIMUM_SLOW;

/// Describing so many changes of present users takes less than a millisecond.
const EDITS_IN_A_STEP: usize = 64;

const TWO_SECRETS: &str = "it has two secrets already, and one would end; add --replace older if no device uses that one any more, \
                           or --replace newer if that one was lost";

impl Prepare<AddUser> for Service {
    async fn prepare(&self, request: AddUser) -> Prepared<'_, ChangedUser> {
        self.add_user(request, Secrets::Compared).await
    }

    async fn prepare_dry_run(&self, request: AddUser) -> Prepared<'_, ChangedUser> {
        unchecked(self.add_user(request, Secrets::Unchecked).await)
    }

    fn audit_record_for_failure(&self, AddUser { body }: &AddUser) -> Option<Audited> {
        if body.names_secret() { self.comparison("user add", [body.name.as_str()]) } else { None }
    }
}

impl Prepare<ChangeUser> for Service {
    async fn prepare(&self, request: ChangeUser) -> Prepared<'_, ChangedUser> {
        self.change_user(request, Secrets::Compared).await
    }

    async fn prepare_dry_run(&self, request: ChangeUser) -> Prepared<'_, ChangedUser> {
        unchecked(self.change_user(request, Secrets::Unchecked).await)
    }

    fn audit_record_for_failure(&self, ChangeUser { name, body }: &ChangeUser) -> Option<Audited> {
        if body.names_secret() { self.comparison("user change", [name.as_str()]) } else { None }
    }
}

impl Service {
    async fn add_user(
        &self,
        AddUser { body: mut fields }: AddUser,
        secrets: Secrets,
    ) -> Prepared<'_, ChangedUser> {
        user_fields::check(&fields).map_err(Status::invalid_argument)?;
        self.clock().read_future_end(fields.until.as_deref()).map_err(Status::invalid_argument)?;
        self.check_heirs(from_ref(&fields)).await?;
        let subject = user_fields::in_words(&fields);
        let secret = generate(&mut fields);
        let first = self.first_user_warning();
        let (edit, moves) = self.edit_of(&fields, secrets).await?;
        let edit = UserEdit { expects: Expects::Absent, ..edit };
        let reach = if self.replica().read(|broker| import::grants(broker, &edit)) {
            Reach::Grants
        } else {
            Reach::Withdraws
        };
        let draft = self.with_moves(self.edit_users("user add", &subject, vec![edit], reach)?, moves).await;
        Ok(draft.map(move |_| ChangedUser {
            user: self.user(&fields.name),
            secret,
            warnings: first.into_iter().collect(),
        }))
    }

    async fn change_user(
        &self,
        ChangeUser { name, body }: ChangeUser,
        secrets: Secrets,
    ) -> Prepared<'_, ChangedUser> {
        if !body.name.is_empty() && body.name != name {
            return Err(Status::invalid_argument("a user keeps its name; add another, and remove this one"));
        }
        let fields = UserFields { name, ..body };
        user_fields::check_values(&fields).map_err(Status::invalid_argument)?;
        let (edit, moves) = self.edit_of(&fields, secrets).await?;
        let draft = self.edit_user("user change", &user_fields::in_words(&fields), edit, Reach::Withdraws)?;
        Ok(self
            .with_moves(draft, moves)
            .await
            .map(move |changed| ChangedUser { user: self.user(&fields.name), ..changed }))
    }
}

impl Prepare<DisableUser> for Service {
    async fn prepare(&self, DisableUser { name }: DisableUser) -> Prepared<'_, ChangedUser> {
        self.edit_user(
            "user disable",
            &name,
            UserEdit { is_disabled: Some(true), ..of(&name) },
            Reach::Withdraws,
        )
    }
}

impl Prepare<EnableUser> for Service {
    async fn prepare(&self, EnableUser { name }: EnableUser) -> Prepared<'_, ChangedUser> {
        let draft = self.edit_user(
            "user enable",
            &name,
            UserEdit { is_disabled: Some(false), ..of(&name) },
            Reach::Grants,
        )?;
        Ok(draft.map(|mut changed| {
            if changed.user.as_ref().is_some_and(|user| user.ended) {
                changed.warnings.push(
                "its end date has come, so it is still refused; set another with quartet user change --until"
                    .to_owned(),
            );
            }
            changed
        }))
    }
}

impl Prepare<SetSecret> for Service {
    async fn prepare(&self, request: SetSecret) -> Prepared<'_, ChangedUser> {
        self.set_secret(request, Secrets::Compared).await
    }

    async fn prepare_dry_run(&self, request: SetSecret) -> Prepared<'_, ChangedUser> {
        unchecked(self.set_secret(request, Secrets::Unchecked).await)
    }

    fn audit_record_for_failure(&self, SetSecret { name, body }: &SetSecret) -> Option<Audited> {
        let names_secret = body.password.is_some() || body.secret.is_some();
        if names_secret { self.comparison("user passwd", [name.as_str()]) } else { None }
    }
}

impl Service {
    async fn set_secret(
        &self,
        SetSecret { name, body }: SetSecret,
        secrets: Secrets,
    ) -> Prepared<'_, ChangedUser> {
        let NewSecret { password, secret, scram, keep_old_until, replace } = body;
        let mut fields = UserFields { name: name.clone(), password, secret, scram, ..UserFields::default() };
        user_fields::check_values(&fields).map_err(Status::invalid_argument)?;
        let old_until = keep_old_until.as_deref().map(|until| self.clock().read_future_end(Some(until)));
        let old_until = old_until.transpose().map_err(Status::invalid_argument)?;
        self.check_scope(&[of(&name)])?;
        let present = self.replica().read(|broker| secrets_of(broker, &name));
        let beside = present.first().filter(|_| old_until.is_some()).and_then(secret::scram_keys);
        let secret = generate(&mut fields);
        let hash = self
            .hash(&fields, beside, secrets)
            .await?
            .ok_or_else(|| Status::internal("no secret was made"))?;
        // A dry run cannot know whether the secret is the newer of two.
        let may_be_refused = secrets == Secrets::Unchecked
            && secret.is_none()
            && old_until.is_some()
            && replace.is_none()
            && present.len() == 2;
        let changes = match old_until {
            Some(until) if may_be_refused => vec![SecretEdit::Rotate(hash, until)],
            Some(until) => rotation(hash, until, &present, replace)?,
            None => vec![SecretEdit::Replace(hash)],
        };
        let subject =
            keep_old_until.map_or_else(|| name.clone(), |until| format!("{name}; the old one until {until}"));
        let edits = changes.into_iter().map(|change| UserEdit {
            secret: Some(change),
            expects: Expects::Present,
            ..of(&name)
        });
        let mut draft = self.edit_users("user passwd", &subject, edits.collect(), Reach::Withdraws)?;
        if may_be_refused {
            draft
                .plan
                .warnings
                .push(format!("unless this is its newer secret, the change is refused: {TWO_SECRETS}"));
        }
        Ok(draft.map(move |_| ChangedUser { user: self.user(&name), secret, warnings: Vec::new() }))
    }
}

/// Returns the edits that add a new secret while an existing one stays valid. If the user already has two, `replace` must say which one
/// ends: only the operator knows which the devices use.
fn rotation(
    new: SecretHash,
    until: Option<Timestamp>,
    present: &[SecretHash],
    replace: Option<WhichSecret>,
) -> Result<Vec<SecretEdit>, Status> {
    match (present, replace) {
        ([newer, _], None) if *newer != new => Err(refused(TWO_SECRETS)),
        ([newer, older], Some(WhichSecret::Newer)) if *newer != new => {
            Ok(vec![SecretEdit::Replace(older.clone()), SecretEdit::Rotate(new, until)])
        }
        _ => Ok(vec![SecretEdit::Rotate(new, until)]),
    }
}

impl Prepare<EndSecret> for Service {
    async fn prepare(&self, EndSecret { name }: EndSecret) -> Prepared<'_, ChangedUser> {
        let edit = UserEdit { secret: Some(SecretEdit::EndOld), ..of(&name) };
        self.edit_user("user passwd --end-old", &name, edit, Reach::Withdraws)
    }
}

impl Prepare<RemoveUser> for Service {
    async fn prepare(&self, RemoveUser { name, end_sessions }: RemoveUser) -> Prepared<'_, ChangedUser> {
        // Check a removal as if it enabled the user, because whoever removes a disabled user can add it again as enabled.
        let change = match self.check_scope(&[UserEdit { is_disabled: Some(false), ..of(&name) }])? {
            Some(scope) => RegistryChange::RemoveUserInScope(scope.tenant, name.as_str().into()),
            None => RegistryChange::RemoveUser(name.as_str().into()),
        };
        let has_other_source = self.has_other_source(&name);
        let lines = Vec::from_iter(self.user(&name).map(|_| format!("- user {name:?}")));
        let asked = name.clone();
        let explain = move |Unchanged { why, .. }| {
            if why == RejectReason::OutOfScope { out_of_scope(&asked) } else { self.missing_user(&asked) }
        };
        let draft =
            self.draft_registry(lines, ("user remove", name.clone()), change, Reach::Withdraws, explain);
        let ending = self.replica().read(|broker| {
            membership::Moves::removal(
                broker
                    .registry()
                    .users()
                    .get(&name)
                    .filter(|_| end_sessions)
                    .map(|user| (name.clone(), user.tenant)),
            )
        });
        Ok(self.with_moves(draft, ending).await.map(move |_| ChangedUser {
            user: None,
            secret: None,
            warnings: self.removal_warnings(&name, has_other_source),
        }))
    }
}

impl Service {
    /// Removes users with one log entry and one audit record, so that removing a whole fleet does not flood the audit trail. Returns
    /// warnings.
    pub(super) async fn remove_users(&self, names: Vec<Box<str>>) -> Result<Vec<String>, Status> {
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let warnings = names
            .iter()
            .flat_map(|name| {
                self.removal_warnings(name, self.has_other_source(name))
                    .into_iter()
                    .map(move |warning| format!("the user {name:?}: {warning}"))
            })
            .collect();
        let subject = format!("{}: {}", words::count(names.len() as u64, "user"), names.join(", "));
        tracing::info!("an operator removes users: {subject}");
        let change = RegistryChange::RemoveUsers(names);
        self.change_registry("user remove", &subject, change, Reach::Withdraws, |_| {
            refused("the users cannot be removed")
        })
        .await?;
        Ok(warnings)
    }

    fn has_other_source(&self, name: &str) -> bool {
        let user = self.user(name);
        // A tenant's user needs no warning: the cluster itself prevents that name from logging in without a tenant.
        if user.as_ref().is_some_and(|user| user.tenant.is_some()) {
            return false;
        }
        user.is_some_and(|user| user.secrets.is_empty())
            || self.handle.context.authentication.has_file_user(name)
    }

    fn removal_warnings(&self, name: &str, has_other_source: bool) -> Vec<String> {
        let (sessions, _) = self.replica().read(|broker| broker.inspect().sessions_of(name));
        let warnings = [
            has_other_source.then(|| "a certificate, a JWT or a file may still prove this name; quartet ban add --user keeps it out".to_owned()),
            (sessions > 0).then(|| {
                format!(
                    "it has {}, for which messages are still kept, unless only its groups allowed them; quartet client delete ends one",
                    words::count(sessions, "session")
                )
            }),
        ];
        warnings.into_iter().flatten().collect()
    }

    /// The secret comes last, so that a token cannot time its comparison for a user that it does not manage.
    async fn edit_of(
        &self,
        fields: &UserFields,
        secrets: Secrets,
    ) -> Result<(UserEdit, membership::Moves), Status> {
        let with_hash =
            |hash| user_fields::edit(fields, hash, self.clock()).map_err(Status::invalid_argument);
        let mut edit = with_hash(None)?;
        let moves = self.assign_tenants(from_ref(fields), from_mut(&mut edit)).await?;
        self.check_scope(from_ref(&edit))?;
        let present = self.replica().read(|broker| secrets_of(broker, &fields.name));
        let beside = present.first().filter(|_| fields.keep_old.is_some()).and_then(secret::scram_keys);
        edit.secret = with_hash(self.hash(fields, beside, secrets).await?)?.secret;
        Ok((edit, moves))
    }

    async fn hash(
        &self,
        fields: &UserFields,
        beside: Option<ScramKeys>,
        secrets: Secrets,
    ) -> Result<Option<SecretHash>, Status> {
        if secrets == Secrets::Unchecked {
            return Ok(stand_in(fields));
        }
        if !user_fields::is_slow(fields) {
            return user_fields::hash(fields, None).map_err(Status::internal);
        }
        let fields = fields.clone();
        let present = self.replica().read(|broker| secrets_of(broker, &fields.name));
        let hash = self
            .handle
            .context
            .authentication
            .hash(present, move |present| {
                user_fields::same_secret(&fields, present).map_or_else(
                    || user_fields::hash(&fields, beside.as_ref()),
                    |same| Ok(Some(same.clone())),
                )
            })
            .await;
        hash.map_err(|_| Status::resource_exhausted("too many passwords wait for their hash; try again"))?
            .map_err(Status::internal)
    }

    fn edit_user(
        &self,
        action: &'static str,
        subject: &str,
        edit: UserEdit,
        reach: Reach,
    ) -> Prepared<'_, ChangedUser> {
        let name = edit.name.clone();
        let draft =
            self.edit_users(action, subject, vec![UserEdit { expects: Expects::Present, ..edit }], reach)?;
        Ok(draft.map(move |_| ChangedUser { user: self.user(&name), secret: None, warnings: Vec::new() }))
    }

    fn edit_users(
        &self,
        action: &'static str,
        subject: &str,
        edits: Vec<UserEdit>,
        reach: Reach,
    ) -> Prepared<'_, Changed> {
        let scope = self.check_scope(&edits)?;
        let new = self.replica().read(|broker| {
            edits.iter().filter(|edit| broker.registry().users().get(&edit.name).is_none()).count()
        });
        if !self.handle.context.memory.has_room_for_users(new) {
            return Err(Status::resource_exhausted(
                "no more users are added: this node is close to limits.memory_mark, and every node keeps all users in memory; give the \
                 nodes more memory",
            ));
        }
        let names: Vec<_> = edits.iter().map(|edit| edit.name.clone()).collect();
        let lines = self.differences_in_steps(&edits, differences_of);
        let explain = move |Unchanged { why, edit }| {
            let name = names.get(edit as usize).map_or("", |name| name);
            if why == RejectReason::Missing { self.missing_user(name) } else { rejection(name, why) }
        };
        let replaced = self.replica().read(|broker| declared_secrets::replaced_by(broker, &edits));
        let change = match scope {
            Some(scope) => RegistryChange::EditUsersInScope(scope.tenant, edits),
            None => RegistryChange::EditUsers(edits),
        };
        let Draft { plan, intent, commit, .. } =
            self.draft_registry(lines, (action, subject.to_owned()), change, reach, explain);
        Ok(Draft::new(plan.differences, intent, async {
            // A leaked secret has to end even if this note fails.
            if let Err(status) = self.annotate_each(replaced).await {
                tracing::warn!("quartet apply may bring a replaced secret back: {}", status.message());
            }
            commit.await
        }))
    }

    /// The shortened list of what the edits change. A present user takes long, so `apply` may run after a few.
    fn differences_in_steps(
        &self,
        edits: &[UserEdit],
        describe: fn(&Broker, &UserEdit) -> Vec<String>,
    ) -> Vec<String> {
        shortened_list(edits.chunks(EDITS_IN_A_STEP).flat_map(|some| {
            self.replica().read(|broker| Vec::from_iter(some.iter().flat_map(|edit| describe(broker, edit))))
        }))
    }

    /// Clients can have a name that is no user, and whoever wants to lock them out has to learn what works.
    fn missing_user(&self, name: &str) -> Status {
        // A token with a scope may learn nothing of other names.
        if scope::Scope::now().is_some() {
            return rejection(name, RejectReason::Missing);
        }
        let (sessions, _) = self.replica().read(|broker| broker.inspect().sessions_of(name));
        let others = match sessions {
            0 => "see quartet user list. If that name comes from a certificate, a JWT or a password file,"
                .to_owned(),
            _ => format!(
                "that name has {}. If it comes from a certificate, a JWT or a password file,",
                words::count(sessions, "session")
            ),
        };
        Status::not_found(format!(
            "there is no user {name:?}; {others} quartet ban add --user keeps it out, and quartet cert revoke ends a certificate"
        ))
    }

    /// Returns a warning if the cluster's first user is being added. Until then, listeners that allow anonymous clients ignore user names.
    fn first_user_warning(&self) -> Option<String> {
        let authentication = &self.handle.context.authentication;
        if authentication.knows_users() {
            return None;
        }
        if !authentication.closes_with_first_user() {
            return Some("this is the first user: from now on every user name is checked, also where anonymous clients are allowed".to_owned());
        }
        Some(format!(
            "this is the first user: from now on a listener with anonymous = \"until-first-user\" refuses anonymous clients. {}. To admit them, \
             write anonymous = \"allow\" there and run quartet reload. A client that gets a user instead is refused while its anonymous \
             session exists: end that with quartet client delete ID",
            self.replica().read(anonymous_clients)
        ))
    }
}

/// Names the sessions of a cluster that has no users, and so only anonymous clients.
fn anonymous_clients(broker: &Broker) -> String {
    let (first, all) = broker.inspect().first_anonymous_clients(NAMED_CLIENTS);
    let named =
        Vec::from_iter(first.iter().map(|id| format!("{:?}", words::shortened(id, LONGEST_NAMED_ID))));
    match all.saturating_sub(named.len()) {
        _ if named.is_empty() => "None has a session now".to_owned(),
        0 => format!("That locks out {}", named.join(", ")),
        more => {
            format!("That locks out {} and up to {more} more (quartet client list --all)", named.join(", "))
        }
    }
}

/// How many of the clients that the first user locks out are named, and with how many characters.
const NAMED_CLIENTS: usize = 20;
const LONGEST_NAMED_ID: usize = 60;

/// Says why the log refuses the edit of this user.
fn rejection(name: &str, why: RejectReason) -> Status {
    match why {
        RejectReason::Missing => {
            Status::not_found(format!("there is no user {name:?}; see quartet user list"))
        }
        RejectReason::OutOfScope => out_of_scope(name),
        RejectReason::Exists => {
            refused(format!("there is a user {name:?}; quartet user passwd gives it a new secret"))
        }
        RejectReason::NoTenant => {
            refused(format!("the tenant of {name:?} is being removed; see quartet tenant list"))
        }
        RejectReason::ClientIdTaken | RejectReason::InUse => refused(format!(
            "a client id of {name:?} belongs to another user; quartet user list --search ID finds it, unless it begins with a tenant's name"
        )),
        RejectReason::Full => {
            refused("the cluster has reached its limit of users; see maximum_users in quartet settings")
        }
        RejectReason::ShortOfDisk => {
            refused("a node is short of disk, so no user is added; see quartet status")
        }
    }
}

/// Only the log decides whether the user exists, since this node may lag. So a mismatch is no error here.
fn differences_of(broker: &Broker, edit: &UserEdit) -> Vec<String> {
    let title = format!("user {:?}", edit.name);
    let before = match (broker.registry().users().get(&edit.name), edit.expects) {
        (None, Expects::Present) => return vec![format!("! {title} does not exist")],
        (Some(_), Expects::Absent) => return vec![format!("! {title} exists already")],
        (None, _) => return vec![format!("+ {title}")],
        (Some(user), _) => &**user,
    };
    let after = edit.clone().applied_to(Some(before), broker.date());
    let [old, new] = [before, &after].map(|user| serde_json::json!(spec_of(broker, user)));
    let mut lines = differences(&title, &old, &new);
    let [had, has] = [before, &after].map(|user| Vec::from_iter(user.secrets(broker.date())));
    if has.iter().any(|secret| !had.contains(secret)) {
        lines.push(format!("~ {title}: a secret is set"));
    } else if has != had {
        lines.push(format!("~ {title}: its secrets change"));
    }
    lines
}

/// The hashes of a user's currently valid secrets, the newer one first.
pub(super) fn secrets_of(broker: &Broker, name: &str) -> Vec<SecretHash> {
    broker.registry().users().get(name).iter().flat_map(|user| user.secrets(broker.date())).cloned().collect()
}

fn out_of_scope(name: &str) -> Status {
    Status::permission_denied(format!(
        "this token cannot do that to {name:?}, whom somebody else has just added or changed"
    ))
}

fn of(name: &str) -> UserEdit {
    UserEdit { name: name.into(), ..UserEdit::default() }
}

/// Generates a secret, stores it in `fields` and returns it. Does nothing if `fields` already has a credential or `no_secret`.
fn generate(fields: &mut UserFields) -> Option<String> {
    if fields.names_secret() || fields.no_secret {
        return None;
    }
    (fields.secret, fields.scram) = (Some(secret::generate()), true);
    fields.secret.clone()
}
