//! Admin operations on the cluster's users. A change is answered only after all nodes have applied it and closed the connections whose
//! access it revokes.

use super::prelude::*;
use crate::grammar;
use crate::plan::Plan;

operations! {
    ListUsers => Users: route(GET, "/users", Reads).for_users().refuses(404);
    GetUser => User: route(GET, "/users/{name}", Reads).for_users().or_in_query().refuses(404);
    AwaitEntry => Done: between_nodes("awaitEntry", Reads);
    TellVerified => Done: between_nodes("tellVerified", Harmless);
    CheckImport => ImportCheck: between_nodes("checkImport", Reads).within(WITHDRAWAL_TIMEOUT);

    @planned
    AddUser => ChangedUser: route(POST, "/users", Costly).takes_back::<User>().for_users().within(WITHDRAWAL_TIMEOUT).gives(201, "The user is added").refuses(409);
    ImportUsers => ImportedUsers: route(PUT, "/users", Costly).takes_back::<Users>().for_users().within(WITHDRAWAL_TIMEOUT).refuses(409);
    ChangeUser => ChangedUser: of_one(route(PATCH, "/users/{name}", Costly).takes_back::<User>());
    RemoveUser => ChangedUser: of_one(route(DELETE, "/users/{name}", Costly));
    DisableUser => ChangedUser: of_one(route(POST, "/users/{name}/disable", Urgent));
    EnableUser => ChangedUser: of_one(route(POST, "/users/{name}/enable", Harmless));
    SetSecret => ChangedUser: of_one(route(POST, "/users/{name}/secret", Urgent));
    EndSecret => ChangedUser: of_one(route(DELETE, "/users/{name}/secret", Urgent));
}

fn of_one<Q, A>(row: crate::row::Row<Q, A>) -> crate::row::Row<Q, A> {
    row.for_users().or_in_query().within(WITHDRAWAL_TIMEOUT).refuses(404).refuses(409)
}

/// Users, by name
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ListUsers {
    /// Only users with this text in their name, their note or a client id, ignoring case
    pub search: String,
    /// Only users in this group
    pub group: String,
    /// Only the users of this tenant
    #[serde(skip_serializing_if = "String::is_empty")]
    pub tenant: String,
    /// Only disabled users
    pub disabled: bool,
    /// Only users with two secrets, and with a session that has last logged in with the older one
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub old_secret: bool,
    /// `next` of the page before
    pub from: String,
    /// Most users on the page; 1,000 at most
    pub limit: u32,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Users {
    pub users: Vec<User>,
    /// All users of the cluster; for a token that is limited to groups or a tenant, all of theirs
    pub total: u64,
    /// `from` of the next page; null: this is the last
    pub next: Option<String>,
}

/// A person or a device. Times are RFC 3339
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct User {
    pub name: String,
    pub disabled: bool,
    /// Whether `until` has come
    pub ended: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    pub groups: Vec<String>,
    pub client_ids: Vec<String>,
    pub only_own_client_ids: bool,
    pub until: Option<String>,
    pub note: String,
    pub added: String,
    /// The secrets that count, the newer one first
    pub secrets: Vec<Secret>,
    pub sessions: u64,
    pub connections: u64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Secret {
    /// Whether the secret was generated. Otherwise it is a password
    pub generated: bool,
    /// Whether the secret works with SCRAM-SHA-256
    pub scram: bool,
    pub until: Option<String>,
    /// For the older of two secrets: whether a session has last logged in with it. A client with a clean session counts only while it is
    /// connected
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_use: Option<bool>,
}

/// What is left out stays as it is. At most one of password, secret, hash and no_secret
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct UserFields {
    /// The user name in CONNECT, or the name in a certificate or a JWT
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// A password of a person. It is stored with Argon2id
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// A random secret of 128 bits or more that was generated elsewhere. It is stored as a fast digest
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// The hash of a password, as in a password file
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash: Option<String>,
    /// The user has no secret, and connects with a certificate or a JWT
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub no_secret: bool,
    /// A user that has a secret keeps it
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keep_secret: bool,
    /// A new secret leaves the present one valid until then: a date, or never
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_old: Option<String>,
    /// A new user gets the sessions that a removed user of its name has left. Otherwise they are a reason to refuse it
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keep_sessions: bool,
    /// Store keys for SCRAM-SHA-256. For a password they replace Argon2id. A secret that the node generates always has them
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub scram: bool,
    /// The tenant of the user's clients. Empty: none, so that they see all tenants
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// End the sessions that the user has outside its new tenant. Otherwise they are a reason to refuse the change
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub end_sessions: bool,
    /// The user's groups in the ACL
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<String>>,
    /// Client ids that no other user may use
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_ids: Option<Vec<String>>,
    /// Whether the user is restricted to its own client ids
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only_own_client_ids: Option<bool>,
    /// When the user expires: a date, a time in RFC 3339, a duration from now such as `30d`, or `never`
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(grammar::END))]
    pub until: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
}

/// Add a user. If the request has none of the fields password, secret, hash and no_secret, the user gets a generated secret
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct AddUser {
    pub body: UserFields,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct ChangedUser {
    /// The user after the change; null: the user was deleted
    pub user: Option<User>,
    /// The secret that was generated. It is shown this once
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    pub warnings: Vec<String>,
}

/// Add or change up to 2,000 users atomically. At most 100 of them may have the field password or scram
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct ImportUsers {
    pub body: UserBatch,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
pub struct UserBatch {
    pub users: Vec<UserFields>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ImportedUsers {
    /// How many are new
    pub added: u64,
    /// The users with keep_secret that have another secret than the given one
    pub kept: Vec<String>,
    /// How many have no secret
    pub without_secret: u64,
    pub warnings: Vec<String>,
}

/// Check one page of an import, and change nothing. Secrets are not compared
#[derive(Serialize, Deserialize)]
pub struct CheckImport {
    pub body: UserBatch,
}

/// The plan of a page, and what has to be checked across all pages
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ImportCheck {
    /// Its differences leave out new users and new secrets
    pub plan: Plan,
    /// How many users are new
    pub added: u64,
    /// How many more users the cluster takes
    pub room: u64,
    /// How many present users are given a secret
    pub secrets: u64,
    /// The client ids that users get
    pub claims: Vec<ClientIdClaim>,
    /// The client ids that users give up
    pub released: Vec<ClientId>,
}

#[derive(Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ClientId {
    /// Empty outside tenants
    pub tenant: String,
    pub id: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ClientIdClaim {
    pub user: String,
    pub id: ClientId,
    /// The user that has it now
    pub owner: Option<String>,
}

/// One user
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GetUser {
    pub name: String,
}

/// Change a user
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct ChangeUser {
    pub name: String,
    pub body: UserFields,
}

/// Remove a user, and close its connections
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RemoveUser {
    pub name: String,
    /// Delete its sessions too, with their messages
    #[serde(default)]
    pub end_sessions: bool,
}

/// Disable a user, and close its connections. Its sessions are kept
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DisableUser {
    pub name: String,
}

/// Enable a disabled user again
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct EnableUser {
    pub name: String,
}

/// Give a user a new secret. If this revokes an old secret, the connections that logged in with that secret are closed
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct SetSecret {
    pub name: String,
    pub body: NewSecret,
}

/// Without password and secret one is generated
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(inline)]
pub struct NewSecret {
    pub password: Option<String>,
    /// A random secret of 128 bits or more that was generated elsewhere
    pub secret: Option<String>,
    /// Store keys for SCRAM-SHA-256
    pub scram: bool,
    /// The present secret still counts until then: a date, a time, a span such as `7d`, or `never`. Without it, it ends now
    #[schemars(pattern(grammar::END))]
    pub keep_old_until: Option<String>,
    /// With keep_old_until: which secret ends, if the user has two already
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "WhichSecret")]
    pub replace: Option<WhichSecret>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum WhichSecret {
    Older,
    Newer,
}

/// Revoke the older of a user's two secrets, and close the connections that have used it
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct EndSecret {
    pub name: String,
}

/// Answers when this node has performed an entry
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AwaitEntry {
    pub index: u64,
    /// The entry bans addresses. Only 0.8.0 reads this, and requires it
    pub bans_addresses: bool,
}

/// Passwords that a node has verified
#[derive(Serialize, Deserialize)]
pub struct TellVerified {
    /// The salted digests of the passwords, in base64
    pub body: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Done {}

impl UserFields {
    /// Whether it has a password, a secret or a hash.
    #[must_use]
    pub fn names_secret(&self) -> bool {
        self.password.is_some() || self.secret.is_some() || self.hash.is_some()
    }

    /// Whether the JSON of a user has a field with this name.
    pub fn has(field: &str) -> bool {
        static SCHEMA: std::sync::LazyLock<serde_json::Value> =
            std::sync::LazyLock::new(|| crate::openapi::Shape::of::<UserFields>().whole());
        SCHEMA["properties"].get(field).is_some()
    }
}
