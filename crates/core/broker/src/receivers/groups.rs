//! Shared subscriptions: each message of a *group* goes to one of its *consumers*, the sessions that have subscribed.

pub(crate) mod consumers;
pub(crate) mod group;
pub(crate) mod table;
