//! The `[cluster]` section of the configuration: the other nodes, and the timeouts and size limits of replication.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

use quartet_replica::MAXIMUM_SEEDS;
use quartet_units::{ByteSize, Span};

use super::field::{Field, FieldError, text};
use super::key::Applies::Restart;
use super::layers::Value;
use super::node::valid_name;
use super::reader::ConfigReader;
use quartet_edge::tls::ClusterFiles;

/// One of the nodes that form the cluster, as every node's configuration lists them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seed {
    /// The node's name.
    pub name: String,
    /// The `host:port` at which peers reach the node.
    pub address: String,
}

/// Settings of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each key is described where it is read")]
pub struct Config {
    pub address: SocketAddr,
    pub certificates: Option<ClusterFiles>,
    pub(crate) shared_key: Option<PathBuf>,
    /// The directory of the configuration file, where the shared key may stand.
    pub(crate) configuration_dir: PathBuf,
    pub(crate) advertised_address: Option<String>,
    pub(crate) join: bool,
    pub seeds: Vec<Seed>,
    pub(crate) heartbeat_interval: Span,
    pub(crate) commit_interval: Option<Span>,
    pub(crate) election_timeout_minimum: Span,
    pub(crate) election_timeout_maximum: Span,
    pub(crate) no_leader_after: Span,
    pub(crate) node_down_after: Span,
    pub(crate) upgrade_after: Span,
    pub(crate) maximum_batch_size: ByteSize,
    pub(crate) maximum_message_size: ByteSize,
    pub(crate) proposal_window: ByteSize,
}

impl Config {
    /// Reads the `[cluster]` section. Returns `None` if the required `address` is missing.
    #[rustfmt::skip]
    pub(super) fn read(reader: &mut ConfigReader) -> Option<Self> {
        let configuration_dir = reader.base.clone();
        let mut section = reader.section("cluster");
        let address = section.key("address", Restart,
            "Where this node listens for its peers, and for commands such as `quartet cluster` and `quartet session` (gRPC).")
            .required("address = \"127.0.0.1:2884\"");
        let certificate = section.key("certificate", Restart,
            "Certificate (PEM) that proves to peers and operators which node this is: its alternative names include `quartet:node:NAME`. \
             If this key is set, the port uses TLS, and accepts only certificates that a CA in `authority` has signed. A renewed file is \
             read without a restart. `quartet cert` creates the files for `certificate`, `key` and `authority`.").file();
        let key = section.key("key", Restart, "Private key of the node's certificate (PEM). A renewed file is read without a \
                 restart.").file();
        let authority = section.key("authority", Restart,
            "CAs (PEM) that sign the certificates of nodes and operators. It is best to use these CAs for this cluster only. A renewed \
             file is read without a restart.").file();
        let shared_key = section.key("shared_key", Restart,
            "Without `certificate`: the file with the key that nodes and commands prove to each other. It is the same on all nodes, and \
             only its owner and its group may read it. The node makes it if it is missing, and reads a changed file without a restart. If \
             this key is not set, the node takes `cluster-port.key` beside this file, else `.quartet.key` in its data directory or in its \
             user's home directory.").file();
        let advertised_address = section.key("advertised_address", Restart,
            "Where peers reach this node, if not at the address that `seeds` has for it. The node tells them when the address has changed \
             since its last start.")
            .optional_if(|address: &String| match is_host_and_port(address) {
                true => Ok(()),
                false => Err("write host:port, as peers reach this node".to_owned()),
            });
        let join = section.key("join", Restart,
            "Whether this node, if it is not listed in `seeds`, waits until `quartet cluster add` adds it to a running cluster. A node \
             that is listed in `seeds` ignores this key and forms the cluster with the other seeds. So one file can serve all pods of a \
             StatefulSet.").or(false);
        let seeds = section.key("seeds", Restart,
            "The first members of the cluster: the same list in the same order on every node. A node that joins a running cluster needs no \
             seeds. When the cluster has grown, the seeds should still be a majority of its voting nodes.");
        let seeds = match join {
            true => seeds.or(Vec::new()),
            false => seeds.required("seeds = [\"node-1=127.0.0.1:2884\", …]").unwrap_or_default(),
        };
        let config = Self {
            address: address.unwrap_or(SocketAddr::from(([127, 0, 0, 1], 0))),
            certificates: None,
            shared_key,
            configuration_dir,
            advertised_address,
            join,
            seeds,
            heartbeat_interval: section.key("heartbeat_interval", Restart, "How often the leader sends heartbeats.")
                .or(Span::milliseconds(250)),
            election_timeout_minimum: section.key("election_timeout_minimum", Restart,
                "The shortest election timeout. A follower that hears nothing from the leader starts an election after a random timeout.")
                .or(Span::milliseconds(500)),
            // A new election must wait for the dead leader's lease to expire. With 750 ms, a failover still takes well under 3 s.
            election_timeout_maximum: section.key("election_timeout_maximum", Restart,
                "The longest election timeout. A dead leader is replaced after this time plus one random election timeout.")
                .or(Span::milliseconds(750)),
            no_leader_after: section.key("no_leader_after", Restart,
                "After this long without a leader, a node disconnects its clients and refuses CONNECT.").or(Span::seconds(5)),
            node_down_after: section.key("node_down_after", Restart,
                "A node that is silent for this long is declared down, and the connections of its clients end.").or(Span::seconds(10)),
            upgrade_after: section.key("upgrade_after", Restart,
                "How long the leader waits, after the last node has been upgraded, before it raises the cluster version. Until then any \
                 node can be rolled back to the previous release. `quartet cluster upgrade` raises the version at once. Only the value on \
                 the current leader is used.")
                .or(Span::seconds(600)),
            commit_interval: section.key("commit_interval", Restart,
                "Minimum time between two small log entries, up to 50ms; set it on all nodes. Under light load it saves CPU time and disk \
                 syncs, and delays each acknowledgement by about this long. Any value, even 0, turns group commit off.")
                .optional_if(|span: &Span| match *span <= Span::milliseconds(50) {
                    true => Ok(()),
                    false => Err("more than 50 ms: every client would wait for it, and little more is saved; 8ms is usual".to_owned()),
                }),
            maximum_batch_size: section.key("maximum_batch_size", Restart,
                "Maximum bytes of commands in one entry of the log. A larger command has an entry of its own.").or(ByteSize::mib(2)),
            maximum_message_size: section.key("maximum_message_size", Restart,
                "A second cap on `maximum_batch_size`, which counts the entry's headers too. A single MQTT packet that is larger than \
                 this can still be sent.").or(ByteSize::mib(16)),
            proposal_window: section.key("proposal_window", Restart,
                "Maximum bytes that this node has submitted to the replicated log and has not yet applied. Above this limit, the node \
                 stops reading from its clients. The limit is capped at an eighth of the memory high watermark (`limits.memory_mark`).")
                .or(ByteSize::mib(64)),
        };
        config.check(reader);
        let certificates = certificates(reader, certificate, key, authority);
        address.map(|_| Self { certificates, ..config })
    }

    fn check(&self, reader: &mut ConfigReader) {
        if self.seeds.len() > MAXIMUM_SEEDS {
            let text = format!(
                "cluster.seeds lists {} nodes; more than {MAXIMUM_SEEDS} voters slow every commit: list the first \
                 members only",
                self.seeds.len()
            );
            reader.problem("cluster.seeds", text);
        }
        for (index, seed) in self.seeds.iter().enumerate() {
            for other in &self.seeds[..index] {
                if other.name == seed.name || other.address == seed.address {
                    let same = if other.name == seed.name { &seed.name } else { &seed.address };
                    let text =
                        format!("cluster.seeds has {same} twice; each node has its own name and address");
                    reader.problem("cluster.seeds", text);
                }
            }
        }
        let (heartbeat, silence) = (self.heartbeat_interval, self.no_leader_after);
        let (shortest, longest) = (self.election_timeout_minimum, self.election_timeout_maximum);
        let mut wrong = |key: &str, value: Span, why: String| {
            let key = format!("cluster.{key}");
            reader.problem(&key, format!("{key} = \"{value}\" is {why}"));
        };
        if heartbeat < Span::milliseconds(10) {
            let why = "less than 10 ms: heartbeats alone would keep a node busy; 250ms is usual";
            wrong("heartbeat_interval", heartbeat, why.to_owned());
        }
        if shortest.0 < heartbeat.0 * 2 {
            let why = format!(
                "less than two heartbeats ({heartbeat}): one late heartbeat would start an election; raise it or lower \
                 heartbeat_interval"
            );
            wrong("election_timeout_minimum", shortest, why);
        }
        if longest <= shortest {
            let why = "candidates would stand at the same time; raise it";
            wrong(
                "election_timeout_maximum",
                longest,
                format!("not above election_timeout_minimum ({shortest}): {why}"),
            );
        }
        if silence <= longest {
            let why = "every election would close all clients; raise it";
            wrong(
                "no_leader_after",
                silence,
                format!("not above election_timeout_maximum ({longest}): {why}"),
            );
        }
        if self.node_down_after < Span::seconds(10) {
            let why = "less than 10 s: a stalled disk would count as a dead node; raise it";
            wrong("node_down_after", self.node_down_after, why.to_owned());
        } else if self.node_down_after <= silence {
            let why = "a node would be declared down while it still serves; raise it";
            wrong(
                "node_down_after",
                self.node_down_after,
                format!("not above no_leader_after ({silence}): {why}"),
            );
        }
    }
}

/// Combines the three TLS files of `[cluster]`, and reports a problem if only some of them are set.
fn certificates(
    reader: &mut ConfigReader,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    authority: Option<PathBuf>,
) -> Option<ClusterFiles> {
    let files = [("certificate", &certificate), ("key", &key), ("authority", &authority)];
    let (there, missing): (Vec<_>, Vec<_>) = files.into_iter().partition(|(_, file)| file.is_some());
    if let (Some((there, _)), false) = (there.first(), missing.is_empty()) {
        let missing: Vec<&str> = missing.into_iter().map(|(key, _)| key).collect();
        let text = format!(
            "cluster.{there} needs cluster.{} beside it: nodes show each other certificates of one CA; \
             `quartet cert node NAME` makes what is missing",
            missing.join(" and cluster.")
        );
        reader.problem(&format!("cluster.{there}"), text);
    }
    Some(ClusterFiles { certificate: certificate?, key: key?, authority: authority? })
}

fn is_host_and_port(address: &str) -> bool {
    let port = address.rsplit_once(':').filter(|(host, _)| !host.is_empty());
    port.is_some_and(|(_, port)| matches!(port.parse(), Ok(1_u16..)))
}

impl Field for Seed {
    const EXPECTED: &'static str = "write each node as \"name=host:port\"";

    fn read(value: &Value) -> Result<Self, FieldError> {
        let (name, address) = text(value)?.split_once('=').ok_or(FieldError::WrongKind)?;
        let (name, address) = (name.trim().to_owned(), address.trim().to_owned());
        match (valid_name(&name), is_host_and_port(&address)) {
            (false, _) => Err(FieldError::Invalid(format!("{name:?} is no node name"))),
            (true, false) => Err(FieldError::Invalid(format!("{address:?} is no host and port"))),
            (true, true) => Ok(Self { name, address }),
        }
    }

    fn toml(&self) -> String {
        format!("{:?}", self.to_string())
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.address)
    }
}
