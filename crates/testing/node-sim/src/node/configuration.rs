//! The file `quartet.toml` of a node.

use super::addresses::{cluster_port, has_moved, peer_address};
use super::{MQTT_PORT, PROXIED_PORT, WEBSOCKET_PORT};
use crate::world::machine::Machine;

/// The file of the key that all nodes and the operator share. The first node that starts makes it.
pub(crate) const SHARED_KEY: &str = "shared.key";

/// What the operator writes into the file. The addresses are those of the moment when it is written.
#[derive(Clone, Debug)]
pub struct Configuration {
    /// The machine whose name the node has. That is its own, unless it is a clone.
    pub name: Machine,
    /// The machine whose address it advertises. That is its own, unless it is an unchanged clone.
    pub advertises: Machine,
    /// `cluster.seeds`
    pub seeds: Vec<Machine>,
    /// Further lines, such as `storage.log_kept = "1MiB"`.
    pub keys: String,
    /// The highest cluster version with which the node forms a cluster. No file can say that.
    pub first_cluster_version: u16,
}

impl Configuration {
    /// The text of the file on `machine`.
    pub(super) fn text(&self, machine: Machine) -> String {
        let Self { name, advertises, seeds, keys, first_cluster_version: _ } = self;
        let seeds = Vec::from_iter(seeds.iter().map(|seed| format!("{seed}={}", peer_address(*seed))));
        let [cluster, direct, proxied, websocket] =
            [cluster_port(machine), MQTT_PORT, PROXIED_PORT, WEBSOCKET_PORT]
                .map(|port| machine.address(port));
        let balancer = Machine::CLIENTS.address(0).ip();
        let mut text = format!(
            r#"node.name = "{name}"
            node.data_dir = "data"
            node.insecure = true
            listener = [
                {{ address = "{direct}", anonymous = "allow" }},
                {{ address = "{proxied}", anonymous = "allow", proxy_protocol = "required", trusted_proxies = ["{balancer}"] }},
                {{ address = "{websocket}", anonymous = "allow", protocol = "websocket" }},
            ]
            cluster.address = "{cluster}"
            cluster.seeds = {seeds:?}
            cluster.join = true
            cluster.shared_key = "../{SHARED_KEY}"
            {keys}"#
        );
        if advertises != name || (has_moved(*name) && !self.seeds.contains(name)) {
            text += &format!("\ncluster.advertised_address = '{}'", peer_address(*advertises));
        }
        text
    }
}
