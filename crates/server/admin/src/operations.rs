//! The table of admin operations, with one file per subject. Each file starts with its table rows, followed by their request and answer
//! types.
//!
//! The names and doc comments of these types are published in the OpenAPI document: a request type provides the `operationId` and the
//! summary, and an answer type the schema name. A request's fields are the path and query parameters, except that a field named `body` is
//! the HTTP body.
//!
//! Types with `#[prost]` belong to the protobuf calls that 0.8.0 makes and answers. Their tags must never change, and tags 1 and 2 are used by the
//! header (`grpc.rs`). Newer operations need no tags, because their calls carry JSON.

#![expect(missing_docs, reason = "a comment becomes a description in OpenAPI, where a plain name needs none")]

pub mod access;
pub mod alarms;
pub mod audit;
pub mod backlog;
pub mod bans;
pub mod dead_letters;
pub mod delayed;
pub mod erasure;
pub mod exchanges;
pub mod links;
pub mod membership;
pub mod nodes;
pub mod resources;
pub mod retained;
pub mod session_changes;
pub mod session_messages;
pub mod sessions;
pub mod settings;
pub mod sites;
pub mod streams;
pub mod tenants;
pub mod tokens;
pub mod traffic;
pub mod users;
pub mod waiting;
pub mod why;
pub mod work_queues;

crate::table::subjects!(nodes alarms sessions session_messages session_changes why traffic retained links streams work_queues delayed dead_letters backlog access users tenants erasure bans tokens audit settings membership sites resources);

/// What the file of a subject needs.
mod prelude {
    pub(super) use prost::{Enumeration, Message};
    pub(super) use schemars::JsonSchema;
    pub(super) use serde::{Deserialize, Serialize};
    pub(super) use tonic::codegen::http::Method;

    pub(super) use crate::fields::{Embedded, Named, is_zero, text};
    pub(super) use crate::plan::Consent;
    pub(super) use crate::row::Effect::{Costly, CostlyStep, Harmless, Reads, Urgent};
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
