//! What the state tells about itself: listings and views for operators, `$SYS` and `$events` for clients.

pub(crate) mod dead_letters;
pub(crate) mod links;
pub(crate) mod listing;
pub(crate) mod statistics;
pub(crate) mod tenant_usage;
mod tenants;
pub(crate) mod users;
pub(crate) mod view;
pub(crate) mod work_queues;
