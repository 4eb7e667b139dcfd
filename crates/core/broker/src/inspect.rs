//! Read-only queries for operators: listings, details and statistics.

pub(crate) mod absence;
pub(crate) mod copies;
pub(crate) mod dead_letters;
pub(crate) mod device;
pub(crate) mod filled_by_tenants;
pub(crate) mod full_queues;
pub(crate) mod links;
pub(crate) mod listing;
pub(crate) mod look_ahead;
pub(crate) mod queue;
pub(crate) mod reader_rights;
pub(crate) mod shared_limits;
pub(crate) mod statistics;
pub(crate) mod tenant_usage;
pub(crate) mod tenants;
pub(crate) mod users;
pub(crate) mod view;
pub(crate) mod waiting;
pub(crate) mod work_queues;
