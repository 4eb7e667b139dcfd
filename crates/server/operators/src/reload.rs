//! Reads the configuration again, on SIGHUP or by `quartet reload`. Changes that need no restart take effect, and the others are listed.
//!
//! ```text
//!   SIGHUP ────────────┐              ┌─► log level
//!                      ├─► Reload ────┼─► clients: listeners, settings of new connections, limits
//!   `quartet reload` ──┘   (checks    ├─► certificates, passwords, keys, ACL: read now
//!                           all of it)└─► the list of changes, and of those that need a restart
//! ```
//! An invalid configuration changes nothing, and its faults are reported as at startup. Settings that are hard to change in a running
//! process (the ports of peers and of HTTP, directories, Raft timeouts) need a restart, which sessions survive.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use quartet_admin::Address;
use quartet_host::thread::spawn_blocking;

use crate::admin::address;
use crate::handle::Handle;
use crate::logging::SetLevel;
use quartet_authentication::{self as authentication, AuthenticationRules};
use quartet_clients::listeners::{ListenerError, PreparedListeners};
use quartet_cluster_port::connector::{ClientTls, Connector};
use quartet_cluster_port::key_connector::KeyConnector;
use quartet_configuration::changes::{Change, changes};
use quartet_configuration::for_node::NodeConfig;
use quartet_configuration::next_start::NextStart;
use quartet_configuration::reference::Applies;
use quartet_configuration::{Config, Error, Overrides};
use quartet_edge::listener::OpenListener;
use quartet_edge::tls::{self, Renewal};

/// The interval at which the configuration files are checked for changes. It equals the interval for certificates, so that an idle node
/// wakes once for both.
const LOOK: Duration = Duration::from_secs(5);

const SEEDS: &str = "cluster.seeds";

/// Holds the configuration of a running node, and reloads it.
pub struct Reload {
    path: PathBuf,
    flags: Vec<String>,
    /// The configuration at startup, which stays in force for keys that need a restart. Every reload lists the changes to those keys until
    /// the node restarts.
    started: Config,
    /// The configuration from the last successful reload. It is in force for keys that need no restart.
    read: Mutex<Config>,
    set_level: SetLevel,
    next_start: Option<Mutex<NextStart>>,
    node: OnceLock<Handle>,
}

/// What a reload has done.
#[derive(Debug)]
pub struct Reloaded {
    pub(crate) changes: Vec<Change>,
    /// Descriptions of the authentication files that were read. Their content may have changed even if no configuration key has.
    pub(crate) files_read: Vec<String>,
    /// What the open connections of changed and removed listeners keep.
    pub(crate) kept: Vec<String>,
}

/// A new configuration, with everything that could fail already done.
struct Checked {
    config: Config,
    for_node: NodeConfig,
    rules: AuthenticationRules,
    listeners: PreparedListeners,
    renewed: Vec<Change>,
}

impl Reload {
    /// Creates the reloader for a node that starts with `config`, which was read from `path` with these `--set` flags.
    pub fn new(path: PathBuf, flags: Vec<String>, config: &Config, set_level: SetLevel) -> Self {
        let read = Mutex::new(config.clone());
        let next_start = NextStart::new(&path, Overrides::of_process(&flags), config).map(Mutex::new);
        Self { path, flags, started: config.clone(), read, set_level, next_start, node: OnceLock::new() }
    }

    /// Sets the running node to which reloads are applied.
    pub fn attach(&self, node: Handle) {
        // A process runs only one node, so this is set only once.
        let _first = self.node.set(node);
    }

    /// Whenever the node's files change, checks that it could still start with them. Runs until the future is dropped.
    pub async fn watch(self: Arc<Self>) {
        loop {
            quartet_replica::tick(LOOK).await;
            let reload = Arc::clone(&self);
            let look = move || {
                if let (Some(next_start), Some(node)) = (&reload.next_start, reload.node.get()) {
                    next_start.lock().look(&node.alarms.next_start, &reload.read.lock());
                }
            };
            // Read on a blocking thread, so that a hanging disk delays only the next check.
            spawn_blocking(look).await.ok();
        }
    }

    /// The address of this node for operators, with its certificate or its shared key.
    ///
    /// # Errors
    /// The first problem found in the node's certificate files.
    pub fn address(&self) -> Result<Address, tls::TlsFileError> {
        // Prefer what is already loaded: it works even while the files on disk are invalid.
        let own = Address::plain(self.started.cluster.address.to_string());
        if let Some(identity) = self.node.get().and_then(|node| node.certificates.of_cluster()) {
            return Ok(own.with_dial(Connector::to_any(ClientTls::Followed(identity))));
        }
        match self.node.get().and_then(|node| node.replica.shared_key()) {
            Some(key) => Ok(own.with_dial(KeyConnector::of_node(key))),
            None => address::of(&self.started),
        }
    }

    /// Reads the configuration again, and logs and returns every change, by path.
    ///
    /// # Errors
    /// The faults of the configuration or of the files that it names, one a line. Then nothing has changed.
    pub fn now(&self) -> Result<Reloaded, Error> {
        let reloaded = self.reload();
        if let (Some(next_start), Some(node)) = (&self.next_start, self.node.get()) {
            next_start.lock().check(&node.alarms.next_start, &self.read.lock());
        }
        reloaded
    }

    fn reload(&self) -> Result<Reloaded, Error> {
        let mut read = self.read.lock();
        let Some(node) = self.node.get() else {
            return Err(read.file_faults(vec![(
                "node".to_owned(),
                "the node is still starting; reload it again".to_owned(),
            )]));
        };
        let Checked { config, for_node, rules, listeners, renewed } =
            self.check(node).inspect_err(|error| {
                tracing::error!("the configuration is not reloaded, and nothing changes: {error}")
            })?;
        let only_adds_seeds = node.replica.note_reloaded_seeds(&for_node.replica.seeds);
        let is_done = |change: &Change| {
            matches!(change.applies, Applies::AtOnce | Applies::NextConnection)
                || only_adds_seeds && change.path == SEEDS
        };
        let mut found = changes(&read, &config);
        found.retain(is_done);
        for change in found.iter_mut().filter(|change| change.path == SEEDS) {
            change.applies = Applies::AtOnce;
        }
        let kept = kept_by_connections(&node.listeners.all(), &config, &found);
        found.extend(changes(&self.started, &config).into_iter().filter(|change| !is_done(change)));
        found.extend(renewed);
        found.sort_by(|one, other| one.path.cmp(&other.path));

        (self.set_level)(config.log.level);
        node.context.renew(&for_node);
        let files_read = rules.files_read();
        node.context.authentication.put_in_force(rules);
        node.listeners.commit(listeners);

        tracing::info!(changes = found.len(), "the configuration is reloaded");
        for change in &found {
            match change.applies {
                Applies::AtOnce | Applies::NextConnection => tracing::info!("{change}"),
                Applies::Restart | Applies::Formation => tracing::warn!("{change}"),
            }
        }
        for line in &kept {
            tracing::warn!("{line}");
        }
        if found.iter().any(|change| change.path.starts_with("listener.")) {
            for warning in for_node.listeners.iter().filter_map(|listener| listener.exposed_passwords()) {
                tracing::warn!("{warning}");
            }
        }
        for file in &files_read {
            tracing::info!("this node has read {file}");
        }
        *read = config;
        Ok(Reloaded { changes: found, files_read, kept })
    }

    /// Reads the configuration and its files, and binds the addresses of new listeners.
    fn check(&self, node: &Handle) -> Result<Checked, Error> {
        let config = Config::load(&self.path, Overrides::of_process(&self.flags))?;
        config.check_watched_files()?;
        if config.listeners.is_empty() != self.started.listeners.is_empty() {
            let text = "a node becomes a witness, or ceases to be one, only with a restart".to_owned();
            return Err(config.file_faults(vec![("node.role".to_owned(), text)]));
        }
        let of_login_file =
            |fault: &authentication::AuthFileError| (fault.setting.to_owned(), fault.to_string());
        let rules = node.context.authentication.read(&config.authentication);
        let rules = rules.map_err(|faults| config.file_faults(faults.iter().map(of_login_file).collect()))?;
        let of_tls_file = |fault: &tls::TlsFileError| (fault.setting.clone(), fault.to_string());
        let for_node = config.for_node();
        let listeners = node.listeners.prepare(&for_node.listeners).map_err(|error| {
            config.file_faults(vec![match error {
                ListenerError::Address(place, error) => {
                    (format!("listener.{place}.address"), error.to_string())
                }
                ListenerError::Certificate(fault) => of_tls_file(&fault),
            }])
        })?;
        // The certificates come last, because they take effect as soon as they are read.
        let renewals = node.certificates.reload(&listeners.leaving_identities);
        let renewals =
            renewals.map_err(|faults| config.file_faults(faults.iter().map(of_tls_file).collect()))?;
        let change = |renewal: Renewal| Change {
            path: renewal.setting,
            from: Some(renewal.from),
            to: Some(renewal.to),
            applies: Applies::NextConnection,
        };
        Ok(Checked {
            config,
            for_node,
            rules,
            listeners,
            renewed: renewals.into_iter().map(change).collect(),
        })
    }
}

/// Says what the open connections of the `present` listeners keep, where `config` changes or removes their listener.
fn kept_by_connections(present: &[Arc<OpenListener>], config: &Config, found: &[Change]) -> Vec<String> {
    let mut lines = Vec::new();
    for open in present.iter().filter(|open| open.refusals.connections() > 0) {
        let address = open.listener.address;
        let what = match config.listeners.iter().position(|listener| listener.address == address) {
            None => "is closed",
            Some(place) if has_changed(place, found) => "has new rules",
            Some(_) => continue,
        };
        lines.push(format!(
            "the listener {address} {what}. Open connections keep the login and the rights that it gave them ({} now); quartet client \
             kick ends one, and a restart all",
            open.refusals.connections()
        ));
    }
    lines
}

/// Whether a change belongs to the listener at this place. A removed listener may have had the same number.
fn has_changed(place: usize, found: &[Change]) -> bool {
    let section = format!("listener.{place}.");
    found.iter().any(|change| change.path.strip_prefix(&section).is_some_and(|key| key != "address"))
}
