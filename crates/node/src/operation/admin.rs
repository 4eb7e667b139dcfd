//! The handlers of the operations that the crate `admin` describes, a file for each subject, and their server for gRPC.

mod access;
pub mod address;
mod backup;
mod cluster;
mod connections;
mod grpc;
mod links;
mod members;
mod publish;
mod reload;
mod retained;
mod scan;
mod service;
mod session;
mod sessions;
mod settings;
mod status;
mod trace;

pub(crate) use service::TABLE;
pub use service::{Service, services};
pub use session::session;

/// The admin service, in two forms.
#[derive(Default)]
pub struct Services {
    /// For the cluster's port (gRPC).
    pub(crate) routes: tonic::service::Routes,
    /// For HTTP.
    pub(crate) admin: Option<std::sync::Arc<Service>>,
}
