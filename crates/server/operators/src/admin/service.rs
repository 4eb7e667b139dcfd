//! The admin `Service`, and the helpers that all its handlers share.

use std::fmt::Display;
use std::sync::{Arc, LazyLock};

use quartet_admin::Table;
use quartet_broker::Capability;
use quartet_packet::{Topic, TopicFilter};
use quartet_replica::Replica;
use tonic::Status;
use tonic::codegen::InterceptedService;
use tonic::service::Routes;

use super::Services;
use super::grpc::Server;
use super::publish::groups::PublishGroups;
use super::publish::rounds::PublishWindow;
use super::users::secrets::LastComparison;
use crate::handle::Handle;
use crate::reload::Reload;
use quartet_cluster_port::caller::operators;

/// All operations, with their handlers.
pub(crate) static TABLE: LazyLock<Table<Service>> = LazyLock::new(Table::default);

/// The admin service of a running node, for its gRPC port and for HTTP.
pub fn services(handle: Handle, reload: Arc<Reload>) -> Services {
    let service = Arc::new(Service {
        handle,
        reload,
        changes: tokio::sync::Mutex::default(),
        publish_window: PublishWindow::default(),
        publish_groups: PublishGroups::default(),
        last_comparison: LastComparison::default(),
    });
    let known = InterceptedService::new(Server(Arc::clone(&service)), operators);
    Services { routes: Routes::new(known), admin: Some(service) }
}

/// Handles operators' requests, from gRPC and from HTTP.
pub struct Service {
    pub(crate) handle: Handle,
    pub(super) reload: Arc<Reload>,
    /// A lock that allows only one change of the cluster settings at a time.
    pub(super) changes: tokio::sync::Mutex<()>,
    pub(super) publish_window: PublishWindow,
    pub(super) publish_groups: PublishGroups,
    pub(super) last_comparison: LastComparison,
}

impl Service {
    pub(super) fn replica(&self) -> &Replica {
        &self.handle.replica
    }

    /// Fails if this node has no leader or lags behind, because a change would then be based on stale state.
    pub(super) fn check_serving(&self) -> Result<(), Status> {
        self.handle
            .context
            .serves()
            .then_some(())
            .ok_or_else(|| refused("this node has no leader or lags behind; see quartet cluster status"))
    }

    /// Fails until the cluster has `capability`. `what` names the change, as in "a rate".
    pub(super) fn check_capability(&self, capability: Capability, what: &str) -> Result<(), Status> {
        if capability.is_in(self.replica().cluster_version()) {
            return Ok(());
        }
        Err(refused(format!(
            "{what} needs behaviour {}; finish the upgrade first, and see quartet cluster upgrade",
            capability.first_version()
        )))
    }

    /// The cluster's id as 32 hex digits. Empty while the cluster is forming.
    pub(super) fn cluster_id(&self) -> String {
        self.replica().status().cluster_id.map(|id| format!("{id:032x}")).unwrap_or_default()
    }
}

/// Builds the FAILED_PRECONDITION status for a request that the cluster's state does not allow. `error` is one line that says why and what
/// to do.
pub(super) fn refused(error: impl Display) -> Status {
    Status::failed_precondition(error.to_string())
}

/// Parses a topic name from a request. An invalid one gives INVALID_ARGUMENT.
pub(super) fn topic_name(text: &str) -> Result<Topic, Status> {
    Topic::try_from(text).map_err(|error| Status::invalid_argument(format!("{text:?} is no topic: {error}")))
}

/// Parses a topic filter from a request. An invalid one gives INVALID_ARGUMENT.
pub(super) fn topic_filter(text: &str) -> Result<TopicFilter, Status> {
    TopicFilter::try_from(text)
        .map_err(|error| Status::invalid_argument(format!("{text:?} is no topic filter: {error}")))
}
