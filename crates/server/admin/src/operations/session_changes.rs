//! Admin operations that change the session of one client: its queue, and its subscriptions.

use super::prelude::*;
use crate::grammar;

operations! {
    @planned
    WithdrawMessages => Withdrawn: of_one(route(DELETE, "/sessions/{client_id}/queue", Costly));
    AddSubscription => ChangedSubscription: of_one(route(POST, "/sessions/{client_id}/subscriptions", Harmless));
    RemoveSubscription => ChangedSubscription: of_one(route(DELETE, "/sessions/{client_id}/subscriptions", Costly));
}

fn of_one<Q, A>(row: crate::row::Row<Q, A>) -> crate::row::Row<Q, A> {
    row.or_in_query().for_tenants().within(WITHDRAWAL_TIMEOUT).refuses(404).refuses(409)
}

/// Delete messages from the queue of a session, so that its client never gets them. A message that has been sent cannot be withdrawn
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct WithdrawMessages {
    pub client_id: String,
    /// The position of the first message, as the queue lists it
    #[serde(default)]
    pub position: Option<u64>,
    /// The position of the last message; without it, only the first
    #[serde(default)]
    pub last_position: Option<u64>,
    /// All messages that wait now, in place of positions
    #[serde(default)]
    pub all: bool,
    /// `seen` of the page that has listed them. A later message at one of these positions then stays
    #[serde(default)]
    pub seen: Option<u64>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Withdrawn {
    /// The messages that are deleted
    pub withdrawn: u64,
    /// Those that were chosen, but were sent or dropped meanwhile
    pub too_late: u64,
    /// The messages to the client whose handshakes are open. They are not withdrawn
    pub in_flight: u64,
}

/// Subscribe a client as if it had asked, within its rights and limits. It gets the matching retained messages. A Clean Start undoes it
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AddSubscription {
    pub client_id: String,
    pub body: NewSubscription,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
pub struct NewSubscription {
    #[schemars(pattern(grammar::FILTER), length(min = 1))]
    pub filter: String,
    /// A subscription that exists keeps its other options
    #[schemars(range(max = 2))]
    pub qos: u8,
}

/// Remove a subscription of a client. Its queue stays. The client is not told, and can subscribe again
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RemoveSubscription {
    pub client_id: String,
    /// The filter as the session lists it
    #[schemars(pattern(grammar::FILTER), length(min = 1))]
    pub filter: String,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangedSubscription {
    pub client_id: String,
    pub filter: String,
}
