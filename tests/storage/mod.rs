//! What nodes keep on disk: backlogs, streams, work queues and backups, also when a disk fills or fails.

mod backlog;
pub(crate) mod backlog_budget;
mod backlog_disk;
mod backlog_memory;
pub(crate) mod backlog_operator;
mod backup;
pub(crate) mod collectors;
mod damage;
mod disk_reserve;
mod erasure;
mod ledger;
mod whose_disk;
