//! The call Hello, which asks who runs at an address. It needs no identity, so every node answers it.

use std::time::Duration;

use quartet_broker::NodeId;
use quartet_host::net::wait_for_name;
use tonic::transport::Channel;

use super::connect::client;
use super::proto::peer_client::PeerClient;
use super::proto::{HelloRequest, HelloResponse};
use super::release::Release;
use crate::config::Config;

/// A node that does not answer within this time counts as silent.
pub(crate) const ANSWER: Duration = Duration::from_secs(2);

/// Sends Hello on a new connection to an address where the node `name` should be.
pub(crate) async fn ask(config: &Config, name: &str, address: &str) -> Result<HelloResponse, String> {
    wait_for_name(address).await;
    ask_at_once(config, name, address).await
}

/// The same, but a slow DNS look-up counts as silence.
pub(crate) async fn ask_at_once(config: &Config, name: &str, address: &str) -> Result<HelloResponse, String> {
    let client = client(config, name, address).map_err(|status| status.message().to_owned())?;
    ask_on(config, client).await
}

/// Sends Hello on the connection of `client`.
pub(super) async fn ask_on(
    config: &Config,
    mut client: PeerClient<Channel>,
) -> Result<HelloResponse, String> {
    match tokio::time::timeout(ANSWER, client.hello(HelloRequest { name: config.name.clone() })).await {
        Ok(Ok(answer)) => Ok(answer.into_inner()),
        Ok(Err(status)) => Err(status.message().to_owned()),
        Err(_) => Err(format!("no answer within {} s", ANSWER.as_secs())),
    }
}

impl HelloResponse {
    /// The release of the node that has answered.
    pub(crate) fn release(&self) -> Release {
        Release::reported(&self.release, u16::try_from(self.cluster_version).unwrap_or_default())
    }

    /// Whether the disk of the node that has answered belongs to this cluster.
    pub(crate) fn is_of_cluster(&self, cluster_id: u128) -> bool {
        self.cluster_id[..] == cluster_id.to_be_bytes()
    }

    /// Whether the node that has answered has the disk of this very member, or a copy of it.
    pub(crate) fn is_from(&self, cluster_id: u128, node: NodeId) -> bool {
        self.is_of_cluster(cluster_id) && self.node_id == node.0
    }
}
