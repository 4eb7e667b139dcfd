//! The handlers of the operations that the `admin` crate defines, with one file per subject, and their gRPC server.

mod access;
pub(crate) mod actor;
pub mod address;
pub mod alarm_history;
mod audit;
mod backlog;
mod backup;
mod bans;
mod caller;
mod clock;
mod cluster;
mod cluster_letters;
mod collectors;
mod connections;
mod dead_letters;
mod decisions;
mod delayed;
mod erasure;
mod grpc;
mod jobs;
mod link_test;
pub(crate) mod links;
mod members;
mod plan;
pub(super) mod publish;
mod queue_items;
mod registry;
mod reload;
mod resources;
mod retained;
mod saved_messages;
pub(crate) mod scan;
mod service;
mod session;
mod session_changes;
mod session_messages;
mod sessions;
mod settings;
mod short_queues;
mod sites;
mod sparkplug;
mod status;
mod stream_purge;
mod streams;
pub(crate) mod tenants;
mod tokens;
mod topic_details;
mod topic_tree;
mod trace;
mod traffic;
pub mod user_fields;
mod users;
pub mod verified;
mod viewer;
mod waits;
pub(crate) mod why;
mod work_queues;

pub use backlog::shown as queue_rule;
pub use plan::check_and_log_acl_file_losses;
pub(crate) use service::TABLE;
pub use service::{Service, services};
pub use session::session;
pub(crate) use status::node_name;
pub use users::MAXIMUM_SLOW;

/// The admin service, in the forms that the gRPC and HTTP servers need.
#[derive(Default)]
pub struct Services {
    /// The gRPC routes to serve on the cluster port.
    pub routes: tonic::service::Routes,
    /// The service that the HTTP API calls.
    pub admin: Option<std::sync::Arc<Service>>,
}
