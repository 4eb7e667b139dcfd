//! The protocol of one node, without I/O. [`Member`] decides, and [`apply`] turns a committed entry into effects.
//!
//! ```text
//!   connections ─► Outbox ─► window ─► stream ─► leader ─► Output::Append ─► Raft
//!                              ▲        (of this node, or of a peer)          │
//!                              └──── Input::Applied ◄──── apply ◄─────────────┘
//! ```
//!
//! Raft, disks, sockets and the clock belong to the *driver*: the crate `replica` in the product, and `sim` in tests. A driver is mostly
//! this loop:
//!
//! ```text
//! loop {
//!     input = first of: commands, a Raft event, the result of an earlier output, the deadline member.due()
//!     member.handle(now, input, &mut outputs)
//!     carry out every output, in order
//! }
//! ```

#![cfg_attr(not(test), no_std)]

extern crate alloc;

pub mod apply;
pub mod backlog;
mod boot;
mod checkpoints;
mod cluster_queue;
mod config;
mod digests;
mod group_commit;
mod input;
mod leader;
mod member;
mod moment;
mod outbox;
mod output;
pub mod own_disk;
pub mod processes;
pub mod restores;
pub mod seeds;
mod serving;
pub mod sites;
mod slow_lines;
mod standby;
mod state_facts;
mod stream;
mod takeover_drain;
#[cfg(test)]
mod tests;
mod urgency;
mod vitals;
mod window;

pub use checkpoints::freed::Waiting;
pub use cluster_queue::CLUSTER_COMMANDS;
pub use config::Config;
pub use group_commit::Publishers;
pub use input::{AppliedEntry, FollowerReport, Input, MemberReport, Report};
pub use leader::date::MAX_CLOCK_SKEW;
pub use leader::duties::IDLE_ADVANCE;
pub use leader::overdue::Overdue;
pub use leader::queues::StreamId;
pub use leader::schedule::Spacing;
pub use leader::upgrade::next_cluster_version;
pub use leader::voters::{HandOverReason, LeadRank};
pub use member::Member;
pub use moment::{IDLE_TICK, Moment};
pub use outbox::outgoing::OutgoingCommand;
pub use outbox::pickup::Pickup;
pub use outbox::turns::WIDE;
pub use outbox::{Outbox, Parcel, Pushed, WindowCost};
pub use output::{CloseAllReason, Failure, Notice, Output};
pub use serving::Serving;
pub use serving::sickness::Sickness;
pub use slow_lines::LARGE_BYTES;
pub use stream::{EstimatedCommands, Proposals, StreamEnd};
pub use takeover_drain::{DRAIN_TIMEOUT, PeerAnswer, Ticket};
pub use urgency::{UNAWAITED_AT_NODE, Urgency};
pub use vitals::Vitals;
