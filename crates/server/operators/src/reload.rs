//! Reads the configuration again, on SIGHUP or by `quartet reload`. Changes that need no restart take effect, and the others are listed.
//!
//! ```text
//!   SIGHUP ────────────┐              ┌─► log level
//!                      ├─► Reload ────┼─► clients: settings of new connections, limits
//!   `quartet reload` ──┘   (checks    ├─► certificates, passwords, keys, ACL: read now
//!                           all of it)└─► the list of changes, and of those that need a restart
//! ```
//! An invalid configuration changes nothing, and its faults are reported as at startup. Settings that are hard to change in a running
//! process (sockets, directories, Raft timeouts) need a restart, which sessions survive.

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
use quartet_cluster_port::connector::{ClientTls, Connector};
use quartet_cluster_port::key_connector::KeyConnector;
use quartet_configuration::changes::{Change, changes};
use quartet_configuration::next_start::NextStart;
use quartet_configuration::reference::Applies;
use quartet_configuration::{Config, Error, Overrides};
use quartet_edge::tls::{self, Renewal};

/// The interval at which the configuration files are checked for changes. It equals the interval for certificates, so that an idle node
/// wakes once for both.
const LOOK: Duration = Duration::from_secs(5);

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
        let config = Config::load(&self.path, Overrides::of_process(&self.flags));
        // Reload the certificates last, because they take effect as soon as they are read, and an earlier error must change nothing.
        let files = config.and_then(|config| {
            config.check_watched_files()?;
            let rules = self.rules(&config)?;
            Ok((rules, self.renewed(&config)?, config))
        });
        let (config, rules, renewed) = match files {
            Ok((rules, renewed, config)) => (config, rules, renewed),
            Err(error) => {
                tracing::error!("the configuration is not reloaded, and nothing changes: {error}");
                return Err(error);
            }
        };
        let mut found = changes(&read, &config);
        found.retain(|change| matches!(change.applies, Applies::AtOnce | Applies::NextConnection));
        let started = changes(&self.started, &config).into_iter();
        found
            .extend(started.filter(|change| matches!(change.applies, Applies::Restart | Applies::Formation)));
        found.extend(renewed);
        found.sort_by(|a, b| a.path.cmp(&b.path));
        (self.set_level)(config.log.level);
        if let Some(Handle { context, .. }) = self.node.get() {
            context.renew(&config.for_node());
        }
        let files_read = rules.as_ref().map(AuthenticationRules::files_read).unwrap_or_default();
        if let (Some(Handle { context, .. }), Some(rules)) = (self.node.get(), rules) {
            context.authentication.put_in_force(rules);
        }
        tracing::info!(changes = found.len(), "the configuration is reloaded");
        for change in &found {
            match change.applies {
                Applies::AtOnce | Applies::NextConnection => tracing::info!("{change}"),
                Applies::Restart | Applies::Formation => tracing::warn!("{change}"),
            }
        }
        for file in &files_read {
            tracing::info!("this node has read {file}");
        }
        *read = config;
        Ok(Reloaded { changes: found, files_read })
    }

    /// Reloads the certificate files, and returns one `Change` for each replaced certificate or revocation list.
    fn renewed(&self, config: &Config) -> Result<Vec<Change>, Error> {
        let Some(Handle { certificates, .. }) = self.node.get() else { return Ok(Vec::new()) };
        let text = |fault: &tls::TlsFileError| (fault.setting.clone(), fault.to_string());
        let renewals = certificates.reload();
        let renewals = renewals.map_err(|faults| config.file_faults(faults.iter().map(text).collect()))?;
        let change = |renewal: Renewal| Change {
            path: renewal.setting,
            from: Some(renewal.from),
            to: Some(renewal.to),
            applies: Applies::NextConnection,
        };
        Ok(renewals.into_iter().map(change).collect())
    }

    /// Reads the files for authentication again.
    fn rules(&self, config: &Config) -> Result<Option<AuthenticationRules>, Error> {
        let Some(Handle { context, .. }) = self.node.get() else { return Ok(None) };
        let text = |fault: &authentication::AuthFileError| (fault.setting.to_owned(), fault.to_string());
        let rules = context.authentication.read(&config.authentication);
        rules.map(Some).map_err(|faults| config.file_faults(faults.iter().map(text).collect()))
    }
}
