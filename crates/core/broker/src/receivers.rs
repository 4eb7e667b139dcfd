//! The *receivers*: everything that has topic filters and a queue. They are sessions, shared subscriptions, links (bridges to other
//! systems), streams and work queues. This is the third of the crate's five layers.
//!
//! Most modules hold data, and `all` combines that data in one struct. `ledger`, `disk_reads` and `inspector` only read it. `queues`,
//! `sharing` and `jobs` move messages. Each of these three borrows only the parts of the state that it needs.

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
pub(crate) mod waiters;
pub(crate) mod work_queue;
