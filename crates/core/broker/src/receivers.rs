//! Floor 3: everything that has filters and a queue. That is sessions, shared subscriptions, links, streams and work queues.
//!
//! The modules up to `all` hold the data. `ledger` and `disk_reads` answer questions about it. `queues`, `sharing` and `jobs` move
//! messages; each borrows only the parts of the state that it needs.

pub(crate) mod all;
pub(crate) mod broadcasts;
pub(crate) mod collectors;
pub(crate) mod disk_reads;
pub(crate) mod groups;
pub(crate) mod inspector;
pub(crate) mod jobs;
pub(crate) mod ledger;
pub(crate) mod link;
pub(crate) mod queue;
pub(crate) mod queues;
pub(crate) mod reading;
pub(crate) mod routes;
pub(crate) mod session;
pub(crate) mod sessions;
pub(crate) mod sharing;
pub(crate) mod stream;
pub(crate) mod subscriptions;
pub(crate) mod work_queue;
