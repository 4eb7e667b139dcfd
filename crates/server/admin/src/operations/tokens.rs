//! Admin operations on the cluster's access tokens for the HTTP API and the console.

use super::prelude::*;
use crate::grammar;

operations! {
    ListTokens => Tokens: route(GET, "/tokens", Reads);
    AddToken => AddedToken: route(POST, "/tokens", Harmless).takes_back::<Token>().within(WITHDRAWAL_TIMEOUT).gives(201, "The token is made").refuses(409);
    RemoveToken => Token: route(DELETE, "/tokens/{name}", Harmless).within(WITHDRAWAL_TIMEOUT).or_in_query().refuses(404).refuses(409);
}

/// The tokens of the cluster, except those in a node's token file (http.api.tokens)
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListTokens {}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Tokens {
    pub tokens: Vec<Token>,
}

/// `read` changes nothing, `write` may do everything, `users` may only manage users
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum TokenRole {
    Read,
    Write,
    Users,
}

/// Times are RFC 3339
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Token {
    pub name: String,
    pub role: TokenRole,
    pub since: String,
    pub until: Option<String>,
    /// With the role `users`: it manages only users that are in some of these groups, and in no others
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    /// With groups or a tenant: the names and client ids that it hands out must begin with this
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub prefix: String,
    /// With the role `users`: it manages only the users of this tenant
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
}

/// Make a token
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AddToken {
    pub body: NewToken,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
pub struct NewToken {
    /// The name of its operator, as the audit trail has it
    #[schemars(length(min = 1))]
    pub name: String,
    pub role: TokenRole,
    /// When the token expires: a date, a time in RFC 3339, a duration from now such as `90d`, or `never`
    #[schemars(pattern(grammar::END))]
    pub until: Option<String>,
    /// With the role `users`: it manages only users that are in some of these groups, and in no others
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    /// With groups or a tenant: the names and client ids that it hands out must begin with this
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub prefix: String,
    /// With the role `users`: it manages only the users of this tenant
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct AddedToken {
    #[serde(flatten)]
    pub token: Token,
    /// The token's secret. It is shown only in this response
    pub secret: String,
}

/// Remove a token. Whoever has signed in with it is signed out
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RemoveToken {
    pub name: String,
}
