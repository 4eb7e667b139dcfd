//! The table of operations, by subject. Each file begins with its rows, and their types follow.
//!
//! The names and comments of the types are public. A request gives its `operationId` and its summary to the OpenAPI description, an answer
//! the name of its schema. The fields of a request are the parameters of the path and the query; a field `body` is the body.
//!
//! Types with `#[prost]` belong to the calls of 0.3.0, which are protobuf: a tag never changes, and 1 and 2 are the header (`grpc.rs`).
//! New operations need none of that, since their calls carry JSON.

#![expect(missing_docs, reason = "a comment becomes a description in OpenAPI, where a plain name needs none")]

pub mod access;
pub mod alarms;
pub mod audit;
pub mod backlog;
pub mod bans;
pub mod delayed;
pub mod exchanges;
pub mod links;
pub mod membership;
pub mod nodes;
pub mod resources;
pub mod retained;
pub mod session_messages;
pub mod sessions;
pub mod settings;
pub mod sites;
pub mod streams;
pub mod tenants;
pub mod tokens;
pub mod traffic;
pub mod users;
pub mod why;
pub mod work_queues;

crate::table::subjects!(nodes sessions session_messages why traffic retained links streams work_queues delayed backlog access users tenants bans tokens audit settings membership sites resources);

/// What the file of a subject needs.
mod prelude {
    pub(super) use prost::{Enumeration, Message};
    pub(super) use schemars::JsonSchema;
    pub(super) use serde::{Deserialize, Serialize};
    pub(super) use tonic::codegen::http::Method;

    pub(super) use crate::fields::{Embedded, Named, is_zero, text};
    pub(super) use crate::row::Who::{Reader, Writer};
    pub(super) use crate::row::{
        ALL_TIMEOUT, LEADER_TIMEOUT, Parts, WITHDRAWAL_TIMEOUT, between_nodes, call, route, stream,
    };
    pub(super) use crate::table::operations;

    pub(super) const GET: Method = Method::GET;
    pub(super) const PUT: Method = Method::PUT;
    pub(super) const POST: Method = Method::POST;
    pub(super) const PATCH: Method = Method::PATCH;
    pub(super) const DELETE: Method = Method::DELETE;
}
