//! Shared subscriptions: each message of a *group* goes to one of its *consumers*, the sessions that have subscribed.

pub(crate) mod consumers;
pub(crate) mod group;
pub(crate) mod passing_on;
pub(crate) mod table;
pub(crate) mod work;
