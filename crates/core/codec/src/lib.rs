//! The binary encoding of commands, log entries and the stored state. It is written by hand, so that no library update can change the bytes
//! in the log.
//!
//! Every format begins with a version number, and golden tests pin its bytes. A tag or field never changes its meaning. A node stops when
//! it meets an unknown version, because skipping what it cannot read would make its state diverge.
//!
//! ```text
//!   command   one command of a connection or of the cluster          [`command`]
//!   batch     the content of one log entry: time and segments        [`batch`]
//!   message   an Application Message, in commands, rows and QoS 0    [`message`]
//!   rows      the rows of a stored `Broker`                          [`rows`]
//!   backlog   the items of queues that are on disk                   [`backlog`]
//! ```
//!
//! Integers are LEB128 varints: seven bits in each byte, least significant first, and the highest bit says that more follow. Lengths come
//! before their content. A decoder never panics and never allocates more than its input justifies. It returns slices of its input
//! (`Bytes`), so a long-lived value must be copied with `detach`, or it keeps the whole input in memory.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

pub mod backlog;
pub mod batch;
mod collector;
pub mod command;
mod grants;
mod limits;
mod link;
mod mark;
pub mod message;
mod node_report;
mod queue_name;
mod reader;
mod registry;
pub mod rows;
mod settings;
mod sites;
mod subscription;
mod tenant;
mod waiting;
mod writer;

pub use reader::Malformed;
