//! Who gets a message: subscriptions, the ACL, and the fan-out to sessions and groups.

pub(crate) mod access;
pub(crate) mod access_history;
pub(crate) mod broadcasts;
pub(crate) mod fan_out;
pub(crate) mod routes;
pub(crate) mod subscriptions;
