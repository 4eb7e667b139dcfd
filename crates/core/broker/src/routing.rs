//! Who gets a message: subscriptions, the access list, and the fan-out to sessions and groups.

pub(crate) mod access;
pub(crate) mod fan_out;
pub(crate) mod routes;
pub(crate) mod subscriptions;
