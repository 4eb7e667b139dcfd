//! Admin operations that list, add and lift bans of client ids, users and addresses.

use super::prelude::*;
use crate::grammar;

operations! {
    ListBans => Bans: route(GET, "/bans", Reads);

    @planned
    AddBan => Ban: route(POST, "/bans", Urgent).takes_back::<Ban>().within(WITHDRAWAL_TIMEOUT).gives(201, "The ban is in force on all nodes").refuses(409);
    RemoveBan => Ban: route(DELETE, "/bans/{kind}/{value}", Harmless).within(WITHDRAWAL_TIMEOUT).or_in_query().refuses(404).refuses(409);
}

/// The bans in force
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ListBans {
    /// `next` of the page before
    pub from: String,
    /// Most bans on the page; 1,000 at most
    pub limit: u32,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Bans {
    pub bans: Vec<Ban>,
    /// `from` of the next page; null: this is the last
    pub next: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum BanKind {
    ClientId,
    User,
    Address,
}

/// Times are RFC 3339
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Ban {
    pub kind: BanKind,
    pub value: String,
    pub reason: String,
    /// The operator who made it
    pub by: String,
    pub since: String,
    pub until: Option<String>,
}

/// Ban clients, and disconnect those that are connected. The ban replaces an existing ban of the same kind and value
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AddBan {
    pub body: NewBan,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
pub struct NewBan {
    pub kind: BanKind,
    /// A client id, a user name, an address, or a range such as `10.0.0.0/8`
    #[schemars(length(min = 1))]
    pub value: String,
    #[serde(default)]
    pub reason: String,
    /// When the ban expires: a date, a time in RFC 3339, a duration from now such as `1h`, or `never`
    #[schemars(pattern(grammar::END))]
    pub until: Option<String>,
}

/// Lift a ban
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RemoveBan {
    pub kind: BanKind,
    pub value: String,
}
