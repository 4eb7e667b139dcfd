//! The admin operations, each defined once for HTTP, gRPC and the command line.
//!
//! An operation consists of a request type, an answer type, and a row in the table of operations (`operations/`, one file per subject). A
//! node executes an operation by implementing [`Perform`], or [`plan::Prepare`] if it has a plan. Everything else is derived from the
//! types and the row:
//!
//! ```text
//!                    ┌─► routing    its HTTP route, its parameters and their errors
//!   types and row ───┼─► openapi    its description, from the comments of the types
//!                    ├─► grpc       its call on the cluster's port
//!                    └─► client     `address.ask(request)`, for commands and for other nodes
//! ```
//! The modules `members` and `everywhere` combine the answers of several nodes.

mod client;
mod described;
pub mod everywhere;
mod fields;
mod grammar;
pub mod grpc;
pub mod members;
mod openapi;
mod operations;
pub mod plan;
pub mod routing;
mod row;
mod sent_back;
mod table;

pub use client::{Address, Dial, Error};
pub use fields::name_of;
pub use operations::*;
pub use row::{ANSWER_TIMEOUT, About, Audited, Effect, PLAN_TIME, Parts, Who};
pub use table::{Audit, Entry, Forward, Operation, Perform, Table, Work, audit_of, carry_out};
