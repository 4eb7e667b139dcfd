//! The bytes of commands, log entries and stored states. They are written by hand, so that no library's release can change what is in the
//! log.
//!
//! Everything begins with a format version. Golden bytes in the tests hold the formats: a kind or field never gets another meaning, and a
//! reader that meets an unknown version stops, since a node that skips what it cannot read diverges.
//!
//! ```text
//!   command   one command of a connection or of the cluster          [`command`]
//!   batch     the content of one log entry: time and segments        [`batch`]
//!   message   an Application Message, in commands, rows and QoS 0    [`message`]
//!   rows      the rows of a stored `Broker`                          [`rows`]
//!   backlog   the items of queues that are on disk                   [`backlog`]
//! ```
//!
//! Integers have a variable length, seven bits in each byte, least significant first (LEB128); the highest bit says that more follow.
//! Lengths come before their content. A decoder never panics and never allocates more than its input justifies. It returns slices of its
//! input (`Bytes`); a value that is kept for long must be detached.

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
mod writer;

pub use reader::Malformed;
