//! Runs one node: starts and stops the replica, the gRPC server of peers and operators, and the MQTT listeners, in order.
//!
//! ```text
//!   start   all ports bound ─► HTTP (probes) ─► replica ─► gRPC (peers, admin) ─► MQTT accepted
//!   stop    unready ─► balancers notice ─► no accepts ─► leadership handed over ─► open handshakes finished
//!           ─► DISCONNECT to clients (0x8B, or 0x9C with a server reference) ─► boot ended ─► gRPC closed
//! ```
//! Ports are bound first: a port that is in use is reported before the disk is touched. A node that stops stays a member of the cluster.
//!
//! A node is built from these crates, and each uses only those below it:
//!
//! ```text
//!   operators       admin service, HTTP, probes, reload, log lines, the console
//!   clients         a task for each connection and each link, mailboxes, QoS 0
//!   configuration   quartet.toml, the environment and flags, checked
//!   authentication  finds out who a client is
//!   edge            listeners, TLS, transports, limits, the cluster port
//!   metrics         the counters of all of them
//! ```

mod shutdown;
mod systemd;

use std::future::Future;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use futures::future::OptionFuture;
use quartet_broker::ConnectionId;
use quartet_replica::{Replica, Serving};
use systemd::Notification;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use quartet_authentication::{self as authentication, Authentication};
use quartet_clients::context::ClientContext;
use quartet_clients::links::RunningLinks;
use quartet_clients::links::supervisor::Supervisor;
use quartet_clients::listeners::{ListenerError, Listeners};
use quartet_clients::mailboxes::{Mailboxes, OrphanedSession};
use quartet_clients::qos0::Qos0Router;
use quartet_clients::replica_sink::ReplicaSink;
use quartet_clients::{connection_task, revoked};
use quartet_cluster_port::GrpcPort;
use quartet_cluster_port::connector::TlsDial;
use quartet_configuration::access_file::{self, AccessFile};
use quartet_configuration::for_node::NodeConfig;
use quartet_edge::limits::memory::MemoryMark;
use quartet_edge::listener::ListenError;
use quartet_edge::tls::{self, Certificates};
use quartet_metrics::Metrics;
use quartet_operators::admin::{Services, alarm_history, verified};
use quartet_operators::alarms::{self, Alarms};
pub use quartet_operators::handle::Handle;
use quartet_operators::http::{self, Http};
use quartet_operators::life::{Life, Phase};
use quartet_operators::probes::Probes;
use quartet_operators::sys_report::SysReport;

/// Why a node does not start, or stops by itself.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A plain or anonymous port would be reachable from other machines.
    #[error(
        "{what} {address} is not loopback, and accepts everybody who can reach it; use 127.0.0.1, or allow it with node.insecure = true"
    )]
    NotLoopback {
        /// What the port is for, such as "MQTT listener".
        what: &'static str,
        /// The address that other machines could reach.
        address: SocketAddr,
    },
    /// An address cannot be bound.
    #[error(transparent)]
    Listen(#[from] ListenError),
    /// A certificate, a key or a CA cannot be used.
    #[error(transparent)]
    Certificate(#[from] tls::TlsFileError),
    /// Files of `[authentication]` cannot be used.
    #[error("{}", lines(.0))]
    Authentication(Vec<authentication::AuthFileError>),
    /// There is no usable ACL. One line for each fault of the file.
    #[error("{0}")]
    AccessList(String),
    /// The replica did not start, or failed.
    #[error(transparent)]
    Replica(quartet_replica::Error),
    /// The data directory can no longer be trusted, so the node must be rebuilt from an empty one.
    #[error(
        "{why}; to rebuild it, save and empty {}, start the node, and run `quartet cluster replace {name}` (if it was the only node: \
         `quartet backup restore`)", .data_dir.display()
    )]
    LostDisk {
        /// The replica's error, which says what is wrong with the data.
        why: Box<quartet_replica::Error>,
        /// The node's name.
        name: String,
        /// The node's data directory.
        data_dir: PathBuf,
    },
}

impl From<ListenerError> for Error {
    fn from(error: ListenerError) -> Self {
        match error {
            ListenerError::Address(_, error) => error.into(),
            ListenerError::Certificate(error) => error.into(),
        }
    }
}

impl Error {
    fn of_replica(error: quartet_replica::Error, config: &quartet_replica::Config) -> Self {
        match error.is_lost_disk() {
            true => Self::LostDisk {
                why: Box::new(error),
                name: config.name.clone(),
                data_dir: config.data_dir.clone(),
            },
            false => Self::Replica(error),
        }
    }
}

fn lines(faults: &[authentication::AuthFileError]) -> String {
    faults.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
}

/// Runs a node until `stop` resolves (SIGTERM, Ctrl-C), then shuts it down gracefully. `services` gets the handle of the running node, and
/// builds the admin service, which shares the gRPC port with the peer service.
///
/// # Errors
/// Why the node could not start (a port in use, a refused address, the directory of another node), or why it stopped by itself (a disk that
/// cannot be trusted). One line each, with what to do.
pub async fn run(
    config: NodeConfig,
    services: impl FnOnce(Handle) -> Services,
    stop: impl Future<Output = ()>,
) -> Result<(), Error> {
    check_addresses(&config)?;
    let grpc = GrpcPort::bind(config.cluster)?;
    let metrics = Arc::new(Metrics::default());
    let certificates = Arc::new(Certificates::new(Arc::clone(&metrics)));
    let listeners = Arc::new(Listeners::new(Arc::clone(&certificates)));
    listeners.commit(listeners.prepare(&config.listeners)?);
    let life = Arc::new(Life::default());
    let probes = Arc::new(Probes::new(Arc::clone(&life)));
    let https = config.http.as_ref().and_then(|http| http.tls.clone()).map(|files| certificates.load(files));
    let asked = Arc::new(http::Sources::new(Arc::clone(&probes), https.transpose()?));
    // The HTTP server runs until `_http` is dropped, so probes are answered until the node has stopped.
    let http = config.http.as_ref().map(|http| Http::bind(http)?.start(Arc::clone(&asked)));
    let _http = http.transpose()?;

    let authentication = Authentication::load(&config.authentication, metrics.authentication.clone());
    let authentication = Arc::new(authentication.map_err(Error::Authentication)?);
    let memory = Arc::new(MemoryMark::new(config.limits.memory_mark, Arc::clone(&metrics)));
    let (mailboxes, orphaned) = Mailboxes::new(Arc::clone(&metrics));
    let mailboxes = Arc::new(mailboxes);
    let qos0 = Arc::new(Qos0Router::new(Arc::clone(&mailboxes), Arc::clone(&memory), Arc::clone(&metrics)));
    let sink = Arc::new(ReplicaSink::new(Arc::clone(&mailboxes), Arc::clone(&qos0)));
    let identity = config.cluster_certificates.clone().map(|files| certificates.load(files)).transpose()?;
    let mut replica_config = config.replica.clone();
    if let Some(identity) = &identity {
        replica_config.dial = Arc::new(TlsDial::new(Arc::clone(identity)));
    }
    let replica = quartet_host::thread::block_in_place(|| Replica::start(replica_config, sink));
    let replica = replica.map_err(|error| Error::of_replica(error, &config.replica))?;
    qos0.start(&replica);
    authentication.attach(&replica);
    let context = ClientContext::new(
        replica.clone(),
        mailboxes,
        qos0,
        Arc::clone(&metrics),
        &config,
        Arc::clone(&memory),
        Arc::clone(&authentication),
    );
    let context = Arc::new(context);
    // Operators' calls and the checks behind the alarms can take milliseconds, for which neither Raft nor a client should wait.
    let operator_thread = quartet_host::Runtime::start("operators", 1)
        .map_err(|error| Error::Replica(quartet_replica::Error::Threads { why: error.to_string() }))?;
    let operators = operator_thread.handle();
    let handle = Handle {
        operator_runtime: operators.clone(),
        replica: replica.clone(),
        metrics,
        started: Instant::now(),
        context: Arc::clone(&context),
        certificates: Arc::clone(&certificates),
        life: Arc::clone(&life),
        probes: Arc::clone(&probes),
        links: Arc::new(RunningLinks::new(&config)),
        backlog: Arc::default(),
        rates: Arc::default(),
        http: config.http.as_ref().map(|http| http.address),
        listeners: Arc::clone(&listeners),
        alarms: Arc::new(Alarms::new(config.name.clone(), config.replica.settings.clone())),
    };
    let links = Supervisor::new(Arc::clone(&context), Arc::clone(&handle.links), &config);
    probes.attach(&context, &certificates, &listeners);
    let Services { routes, admin } = services(handle.clone());
    asked.attach(handle.clone(), config.http.map(|http| http.api).zip(admin.clone()));
    let grpc = grpc.start(&replica, routes, identity, Arc::clone(&context.metrics))?;

    let mut tasks = JoinSet::new();
    tasks.spawn(release_orphaned(Arc::clone(&context), orphaned));
    tasks.spawn(links.run());
    if let Some(admin) = admin.clone() {
        tasks.spawn_on(alarm_history::keep(Arc::clone(&admin)), operators);
        tasks.spawn(verified::tell(admin));
    }
    tasks.spawn_on(Arc::clone(&handle.backlog).watch(replica.clone()), operators);
    tasks.spawn_on(Arc::clone(&handle.rates).watch(replica.clone()), operators);
    let access_state = Arc::clone(&handle.alarms.access_file);
    tasks.spawn_on(alarms::watch(handle), operators);
    tasks.spawn(Arc::clone(&memory).watch());
    tasks.spawn(revoked::watch(Arc::clone(&context), Arc::clone(&certificates)));
    tasks.spawn(certificates.follow());
    tasks.spawn(Arc::clone(&authentication).follow_keys());
    tasks.spawn(authentication.follow());
    tasks.spawn(Arc::clone(&context.disk).watch(replica.clone(), memory));
    tasks.spawn(report_serving(replica.clone()));
    if config.listeners.iter().any(|listener| !listener.admits_someone()) {
        tasks.spawn(report_no_users(Arc::clone(&context)));
    }
    if config.access_file.is_none() {
        tasks.spawn(access_file::note_absence(replica.clone()));
    }
    let access_file = config.access_file.clone().zip(admin).map(|(path, admin)| {
        let check: access_file::PlanCheck = Box::new(move |list| {
            Box::pin(quartet_operators::admin::check_and_log_acl_file_losses(Arc::clone(&admin), list))
        });
        AccessFile::new(path, replica.clone(), access_state, check).watch()
    });
    let without_list = OptionFuture::from(access_file);
    tasks.spawn(probes.follow(replica.clone(), config.replica.is_made_for_new_cluster));
    if !config.system.is_zero() {
        let (metrics, replica, name) = (Arc::clone(&context.metrics), replica.clone(), config.name.clone());
        let report = SysReport { replica, metrics, name, started: Instant::now() };
        tasks.spawn(report.run(config.system));
    }

    let opening = async {
        life.wait_for_release().await;
        listeners.open(&context);
        life.enter(Phase::Open);
        std::future::pending().await
    };
    let stopping = async {
        tokio::select! {
            biased;
            () = opening => {}
            () = stop => {}
            () = life.asked_to_end() => {}
        }
        shutdown::let_balancers_notice(&context, &life).await;
    };
    let failure = tokio::select! {
        () = stopping => None,
        error = replica.failed() => Some(Error::of_replica(error, &config.replica)),
        Some(faults) = without_list => Some(Error::AccessList(faults)),
    };
    listeners.close().await;
    tasks.shutdown().await;
    match failure {
        None => {
            shutdown::in_order(&context, grpc).await;
            Ok(())
        }
        Some(error) => {
            shutdown::after_failure(&context).await;
            Err(error)
        }
    }
}

/// Refuses listeners without protection on addresses that other machines can reach.
fn check_addresses(config: &NodeConfig) -> Result<(), Error> {
    for warning in config.listeners.iter().filter_map(|listener| listener.exposed_passwords()) {
        tracing::warn!("{warning}");
    }
    if config.insecure {
        return Ok(());
    }
    for listener in &config.listeners {
        let (what, address) = (listener.protocol.what(), listener.address);
        if listener.is_open() {
            return Err(Error::NotLoopback { what, address });
        }
    }
    match config.cluster_certificates.is_some() || config.cluster.ip().is_loopback() {
        true => Ok(()),
        false => Err(Error::NotLoopback { what: "cluster address", address: config.cluster }),
    }
}

/// Disconnects sessions that a snapshot gave to connections which no longer exist.
async fn release_orphaned(context: Arc<ClientContext>, mut orphaned: mpsc::Receiver<OrphanedSession>) {
    while let Some(OrphanedSession { serial, session }) = orphaned.recv().await {
        if let Some(origin) = context.origin() {
            let connection = ConnectionId { node: origin.node, boot: origin.boot, serial };
            connection_task::disconnect(&context, connection, session);
        }
    }
}

/// Logs a warning if there are no users yet, because a listener that refuses every client would look broken.
async fn report_no_users(context: Arc<ClientContext>) {
    let serves = context.replica.serving().wait_for(|serving| serving.is_yes()).await.is_ok();
    let has_users = context.replica.read(|broker| !broker.registry().users().is_empty());
    if serves && !has_users && !context.authentication.has_other_sources() {
        tracing::warn!(
            "a listener refuses every client, since there are no users yet; add one with `quartet user add NAME`, or write \
             anonymous = \"allow\" under that [[listener]]"
        );
    }
}

/// Tells systemd that the start is complete, and then each time this node begins or stops serving clients.
async fn report_serving(replica: Replica) {
    systemd::notify(Notification::Ready);
    let mut serving = replica.serving();
    let mut last = Serving::Forming;
    loop {
        let now = *serving.borrow_and_update();
        if now != last {
            let word = if now.is_yes() { "serving clients" } else { now.reason() };
            systemd::notify(Notification::Status(word));
            last = now;
        }
        if serving.changed().await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests;
