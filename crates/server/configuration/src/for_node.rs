//! Converts the parsed configuration into the types that the running node uses.

use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quartet_connection::{AdmissionPolicy, ExcessAction, PublishRate, ResponseInformation};
use quartet_replica::Placement;
use quartet_replica::shared_key::{KeyPlaces, NodeKey};
use quartet_units::Span;

use super::Config;
use super::node::NodeRole;
use crate::node::usual_peer_threads;
use quartet_authentication as authentication;
use quartet_cluster_port::key_connector::{KeyConnector, own_home};
use quartet_edge::limits::{Limits, connects, memory};
use quartet_edge::listener::Listener;
use quartet_edge::system::usable_cores;
use quartet_edge::tls;
use quartet_egress::proxy::Proxies;

/// The validated configuration of a running node. The part that a reload replaces is copied into `ReloadableConfig` of the `clients` crate.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The MQTT listeners. There is at least one, unless the node is a witness, which votes but serves no clients.
    pub listeners: Vec<Listener>,
    /// How clients prove who they are.
    pub authentication: authentication::Config,
    /// Whether ports may be open to other machines without protection.
    pub insecure: bool,
    /// Where MQTT 5.0 clients are sent when this node stops (MQTT 5.0, 4.11).
    pub server_reference: Option<String>,
    /// The address for peers and operators (gRPC).
    pub cluster: SocketAddr,
    /// The HTTP port, if there is one.
    pub http: Option<HttpConfig>,
    /// How long a stopping node keeps serving clients, so that load balancers can notice the stop.
    pub drain_wait: Duration,
    /// The certificates of the cluster's port. Without them callers prove the shared key of `replica`.
    pub cluster_certificates: Option<tls::Config>,
    /// Limits of each client connection.
    pub connection: Arc<quartet_connection::Config>,
    /// Limits of all client connections of this node together.
    pub limits: Limits,
    /// The node's name.
    pub name: String,
    /// The interval at which `$SYS` statistics are reported. Zero disables them.
    pub system: Duration,
    /// An ACL that the node watches and loads for the cluster.
    pub access_file: Option<PathBuf>,
    /// The directory with the secrets of links.
    pub link_secrets: Option<PathBuf>,
    /// The proxies through which links reach HTTP servers.
    pub proxies: Proxies,
    /// The Raft member: identity, directories, seeds, timeouts.
    pub replica: quartet_replica::Config,
}

/// The settings of the HTTP port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpConfig {
    /// The address to listen on.
    pub address: SocketAddr,
    /// An additional loopback address for local API access, if `address` does not cover loopback.
    pub on_loopback: Option<SocketAddr>,
    /// The certificate and key for HTTPS, if configured.
    pub tls: Option<tls::Config>,
    /// Who may use the API and the console on this port.
    pub api: ApiConfig,
}

/// The settings of the API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiConfig {
    /// The file of operators and their tokens.
    pub tokens: Option<PathBuf>,
    /// The OpenID Connect provider for signing in to the console, if any.
    pub oidc: Option<quartet_authentication::oidc::Config>,
    /// Whether other machines may use the API.
    pub from_anywhere: bool,
    /// Whether the port speaks TLS, which other machines then have to use.
    pub has_tls: bool,
    /// The file with the token that opens only `/metrics`.
    pub metrics_token: Option<PathBuf>,
}

impl Config {
    /// Converts the parsed configuration into the form that the running node uses.
    pub fn for_node(&self) -> NodeConfig {
        let limits = &self.limits;
        if limits.maximum_packet_size.0 > u64::from(limits.packet_size()) {
            tracing::warn!(
                "limits.maximum_packet_size = \"{}\" is more than an MQTT packet can have; the limit is {} B",
                limits.maximum_packet_size,
                limits.packet_size()
            );
        }
        for warning in &self.retired {
            tracing::warn!("{warning}");
        }
        NodeConfig {
            listeners: self.listeners.iter().map(super::listener::Config::listener).collect(),
            authentication: self.authentication.clone(),
            insecure: self.node.insecure,
            server_reference: self.node.server_reference.as_ref().map(|text| text.0.clone()),
            cluster: self.cluster.address,
            http: self.http.for_node(self.node.insecure),
            cluster_certificates: self
                .cluster
                .certificates
                .as_ref()
                .map(|files| files.of_node(&self.node.name)),
            connection: Arc::new(quartet_connection::Config {
                connect_timeout: limits.connect_timeout.0,
                write_timeout: limits.write_timeout.0,
                maximum_packet_size: limits.packet_size(),
                throttles_bursts: limits.receive_excess == ExcessAction::Slow,
                receive_maximum: NonZeroU16::new(limits.receive_maximum).unwrap_or(NonZeroU16::MIN),
                topic_alias_maximum: limits.topic_alias_maximum,
                outbound_alias_maximum: limits.outbound_alias_maximum,
                payload_format_check: limits.payload_format_check,
                // The text was validated when it was read, so this fails, giving `None`, only if it is empty.
                response_information: ResponseInformation::new(&limits.response_information).ok(),
                authentication_methods: authentication::methods(),
                // A placeholder: `ReloadableConfig` sets the real admission policy for each listener.
                admission: AdmissionPolicy::Everyone,
                mutants: quartet_broker::Mutants::default(),
                publish_rate: PublishRate {
                    messages: limits.publishes_per_second,
                    // Reading the configuration has checked that the rate fits in a `u32`.
                    bytes: u32::try_from(limits.publish_bytes_per_second.0).unwrap_or(u32::MAX),
                    excess: limits.publish_excess,
                },
                maximum_properties_size: u32::try_from(limits.maximum_properties_size.0).unwrap_or(u32::MAX),
                // The next three fields are placeholders, which `ClusterOverrides` sets from the cluster's settings.
                drops_reserved_wills: false,
                control_characters_in_properties: false,
                events: false,
                system_topics: true,
                user_as_client_id: false,
                maximum_keep_alive: whole_seconds(limits.maximum_keep_alive),
            }),
            limits: Limits {
                capacity: limits.capacity(),
                maximum_half_open: count(limits.maximum_half_open.into()),
                memory_mark: limits.memory_mark.map(|size| size.0),
                disk_reserve: self.storage.disk_reserve.0,
                connects: connects::ConnectLimits {
                    of_client: (limits.connects_per_second, limits.connect_burst),
                    takeovers: (limits.takeovers_per_second, limits.takeover_burst),
                    of_address: (limits.address_connects_per_second, limits.address_connect_burst),
                    connections_of_address: limits.maximum_connections_per_address,
                },
                tcp_keepalive: limits.tcp_keepalive.0,
                write_timeout: limits.write_timeout.0,
                shutdown_timeout: limits.shutdown_timeout.0,
            },
            drain_wait: self.node.drain_wait.0,
            name: self.node.name.clone(),
            system: self.sys.interval.0,
            access_file: self.access.file.clone(),
            link_secrets: self.links.secrets.clone(),
            proxies: self.forward_proxy.proxies.clone(),
            replica: self.replica(),
        }
    }

    /// Where the node has the shared key of a cluster port without TLS.
    pub fn key_places(&self) -> KeyPlaces {
        KeyPlaces {
            named: self.cluster.shared_key.clone(),
            configuration_dir: self.cluster.configuration_dir.clone(),
            data_dir: self.node.data_dir.clone(),
            home: own_home(),
        }
    }

    fn replica(&self) -> quartet_replica::Config {
        let cluster = &self.cluster;
        // Prefer a listener without WebSocket: other nodes pass this address on to clients, most of which use plain MQTT.
        let plain = self.listeners.iter().find(|listener| listener.websocket.is_none());
        let own_client_address =
            plain.or(self.listeners.first()).map(|listener| listener.address.to_string());
        let seeds = cluster
            .seeds
            .iter()
            .map(|seed| quartet_replica::Seed {
                name: seed.name.clone(),
                peer_address: seed.address.clone(),
                client_address: match seed.name == self.node.name {
                    true => own_client_address.clone().unwrap_or_default(),
                    false => String::new(),
                },
            })
            .collect();
        let mut replica = quartet_replica::Config::new(&self.node.name, &self.node.data_dir, seeds);
        if cluster.certificates.is_none() {
            let key = Arc::new(NodeKey::new(self.key_places()));
            replica.dial = Arc::new(KeyConnector::of_node(Arc::clone(&key)));
            replica.shared_key = Some(key);
        }
        let own_seed = cluster.seeds.iter().find(|seed| seed.name == self.node.name);
        let own_address = cluster.advertised_address.as_ref().or(own_seed.map(|seed| &seed.address));
        replica.peer_address = own_address.cloned().unwrap_or_default();
        replica.client_address = own_client_address.unwrap_or_default();
        replica.placement = Placement {
            site: self.node.site.clone(),
            is_witness: self.node.role == NodeRole::Witness,
            is_standby: self.node.role == NodeRole::Standby,
            ..Placement::default()
        };
        replica.peer_threads =
            self.node.peer_threads.map_or_else(|| usual_peer_threads(usable_cores()), usize::from);
        replica.settings = self.settings.clone();
        replica.access_list = self.access.file.is_some();
        // Keep a batch and its headers within `maximum_message_size`.
        let gathered =
            cluster.maximum_batch_size.0.min(cluster.maximum_message_size.0.saturating_sub(HEADERS));
        replica.limits.batch_bytes = count(gathered);
        replica.limits.window = count(cluster.proposal_window.0);
        replica.limits.message_memory = self.storage.message_memory.0;
        replica.limits.memory = memory::mark_or_usual(self.limits.memory_mark.map(|size| size.0));
        // Cap the QoS 0 queue for peers at a sixteenth of the memory limit, but keep it large enough for the largest packet.
        let packet = count(u64::from(self.limits.packet_size()).saturating_add(2 * HEADERS));
        replica.limits.qos0_queue =
            replica.limits.qos0_queue.min(count(replica.limits.memory / 16)).max(packet);
        replica.checkpoint_bytes = self.storage.checkpoint_after.0;
        replica.log_kept = self.storage.log_kept.0;
        replica.timing.heartbeat = cluster.heartbeat_interval.0;
        replica.timing.commit_interval = cluster.commit_interval.map(|span| span.0);
        replica.timing.election_min = cluster.election_timeout_minimum.0;
        replica.timing.election_max = cluster.election_timeout_maximum.0;
        replica.timing.leaderless = cluster.no_leader_after.0;
        replica.timing.silence = cluster.node_down_after.0;
        replica.timing.upgrade_after = cluster.upgrade_after.0;
        replica.timing.system = self.sys.interval.0;
        replica
    }
}

/// Maximum bytes that the headers of segments, log entries and peer messages add to their content.
const HEADERS: u64 = 64 << 10;

/// Converts to `usize`, saturating at its maximum.
fn count(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

fn whole_seconds(span: Span) -> u16 {
    u16::try_from(span.0.as_secs()).unwrap_or(u16::MAX)
}
