//! Tests of the log as Raft uses it, with restarts, kills, and damaged disks.
#![allow(clippy::unwrap_used, reason = "a test that unwraps says where it stopped")]

mod boots;
mod damage;
mod group_commit;
mod kill;
mod payloads;
mod read;
mod read_only;
mod recycled;
mod refuse;
mod reopen;
mod setup;
mod suite;
mod torn_tail;
