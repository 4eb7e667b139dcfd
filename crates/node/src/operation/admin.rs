//! The handlers of the operations that the crate `admin` describes, a file for each subject, and their server for gRPC.

mod access;
pub mod address;
mod backlog;
mod backup;
mod cluster;
mod connections;
mod grpc;
mod link_test;
mod links;
mod members;
mod publish;
mod refused;
mod reload;
mod retained;
mod scan;
mod service;
mod session;
mod sessions;
mod settings;
mod status;
mod trace;

pub use backlog::shown as queue_rule;
pub(crate) use service::TABLE;
pub use service::{Service, services};
pub use session::session;
pub(crate) use status::node_name;

/// The admin service, in two forms.
#[derive(Default)]
pub struct Services {
    /// For the cluster's port (gRPC).
    pub(crate) routes: tonic::service::Routes,
    /// For HTTP.
    pub(crate) admin: Option<std::sync::Arc<Service>>,
}
