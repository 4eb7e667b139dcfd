//! One MQTT client connection as a state machine without I/O. It takes received bytes, the time and the broker's packets, and outputs bytes
//! to write, log commands and timers.
//!
//! [`Connection`] has no socket, no clock and no task (`no_std` enforces that). The task that drives it is mostly this loop:
//!
//! ```text
//! loop {
//!     input = first of: bytes, if reading() allows it, with a permit for the commands in them
//!                       what the core sends or closes
//!                       the alarm, the node's stop
//!     connection.handle(now, input, &mut outputs)
//!     carry out every output, in order: propose, route, write, set the alarm, close
//! }
//! ```
//!
//! The *core* is the replicated state (`quartet-broker`), a *command* is a change that a packet asks of it, and an *answer* is a packet
//! that the core owes for it. Every answer but PINGRESP comes back through the log. A connection checks everything that concerns it alone:
//! CONNECT, keep alive, sizes, receive maximum, aliases and unsupported features. Sessions, the server's packet identifiers, routing and
//! takeover belong to the core.
//!
//! Sockets, TLS, WebSocket and the actual credential checks are in the node. This crate decides only which clients are checked
//! ([`AdmissionPolicy`], [`ClientCredentials`]) and in what sequence authentication runs ([`AuthenticationStep`],
//! [`AuthenticationResult`]).

#![no_std]
#![deny(clippy::wildcard_enum_match_arm, clippy::iter_over_hash_type, clippy::as_conversions)]

extern crate alloc;

mod acknowledgements;
mod answer_window;
mod authentication;
mod backed_up;
mod client;
mod collectors;
mod config;
mod connect;
mod connection;
mod disconnect_reason;
mod error;
mod freed_ids;
mod grants;
mod handshakes;
mod identity;
mod in_flight;
mod inbound_alias;
mod input;
mod keep_alive;
mod keys;
mod labels;
mod lag;
mod monotonic_time;
mod node_facts;
mod outbound_alias;
mod outbox;
mod output;
mod phase;
mod presence;
mod publish;
mod read_budget;
mod read_pause;
mod reader_window;
mod reading;
mod reason_string;
mod receive;
mod refusals;
mod reserved_topics;
mod response_information;
mod send;
mod superseded;
mod tenancy;
mod tenant_rate;
mod traffic;
mod waiting;
mod wind_down;

pub use authentication::{AuthenticationResult, AuthenticationStep};
pub use client::{REFUSE, WAIT, WHEN_FULL};
pub use collectors::read_start;
pub use config::{Config, MAX_OUTBOUND_ALIASES};
pub use connection::Connection;
pub use disconnect_reason::{DisconnectReason, reason_name};
pub use error::Error;
pub use handshakes::{Handshake, Handshakes};
pub use identity::{AdmissionPolicy, ClientCredentials, ClientIdentity};
pub use input::{ConnectRefusal, Input, StopReason};
pub use keys::{ONCE_PREFIX, without_key};
pub use monotonic_time::MonotonicTime;
pub use node_facts::NodeFacts;
pub use outbound_alias::LONGEST_ALIASED;
pub use output::{DropReason, Output};
pub use read_pause::{ExcessAction, PublishRate};
pub use reading::{CONNECT_PATIENCE, MAX_PIPELINED, Reading};
pub use reason_string::{why_filter_is_refused, why_key_is_refused, why_message_is_refused};
pub use refusals::{Refusal, RefusalOf};
pub use response_information::ResponseInformation;
pub use tenancy::Tenancy;
pub use tenant_rate::TenantRate;
pub use traffic::ConnectionTraffic;
pub use waiting::{
    HeldAccount, HeldBytes, HeldMessage, HeldMessages, HeldReport, MESSAGE_OVERHEAD, OnTheirWay, TurnSize,
};
