//! The configuration of one node.
//!
//! ```text
//! defaults  <  quartet.toml  <  QUARTET__SECTION__KEY  <  --set section.key=value
//! ```
//!
//! Each section has a file with its `Config`. The call that reads a key also describes it, and the reference is made of these
//! descriptions (`reference.rs`). Rules about several sections are in `check.rs`. All faults are reported at once, one a line: where it was
//! written, the key, what is wrong, what to write instead. The running node gets plain numbers (`for_node.rs`).
//!
//! A reload reads the file, the environment and the node's flags again (`operators/reload.rs`). If there is any fault, the reload changes
//! nothing: half a configuration would be worse than the old one.

pub(crate) mod access;
pub mod access_file;
pub mod acl_owner;
mod amount;
mod authentication;
pub mod changes;
mod check;
pub mod choice;
pub mod cluster;
mod field;
mod file_set;
pub mod for_node;
mod forward_proxy;
pub(crate) mod http;
mod key;
mod layers;
pub(crate) mod limits;
mod links;
pub(crate) mod listener;
pub mod log;
pub mod nearest;
pub mod next_start;
pub mod node;
mod oidc;
mod print;
mod problem;
mod reader;
pub mod reference;
mod section;
mod server_reference;
pub mod settings;
pub(crate) mod storage;
mod syntax;
mod sys;
pub mod tokens;
mod warnings;

use std::path::Path;

use quartet_broker::Settings;

use file_set::FileSet;
use key::Key;
use layers::{Layers, Origin};
use problem::Problem;
pub use problem::{Error, without_long_middle};
use quartet_text_file as text_file;
use reader::ConfigReader;

/// The maximum size of the file, in bytes. A configuration has a few hundred lines, so a larger file was named by mistake. Parsing
/// can take 500 times the size.
const MAXIMUM_FILE: u64 = 128 << 10;

/// A checked configuration: the settings of each section.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each section has its file")]
pub struct Config {
    pub node: node::Config,
    /// The sockets where clients connect. There is at least one, unless the node is a witness.
    pub listeners: Vec<listener::Config>,
    pub authentication: quartet_authentication::Config,
    pub cluster: cluster::Config,
    pub http: http::Config,
    pub limits: limits::Config,
    pub storage: storage::Config,
    /// The replicated settings that the cluster is formed with.
    pub(crate) settings: Settings,
    pub(crate) access: access::Config,
    pub(crate) sys: sys::Config,
    pub(crate) links: links::Config,
    pub(crate) forward_proxy: forward_proxy::Config,
    pub log: log::Config,
    keys: Vec<Key>,
    /// A warning for each retired name under `[settings]`.
    retired: Vec<String>,
}

/// Environment variables and `--set` flags, which override values of the configuration file.
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    /// The environment variables of the process. Only names that begin with `QUARTET__` are used.
    pub(crate) environment: Vec<(String, String)>,
    /// `--set` flags in the order given.
    pub(crate) flags: Vec<String>,
}

impl Overrides {
    /// Collects the `QUARTET__` environment variables of this process, together with the given `--set` flags.
    pub fn of_process(flags: &[String]) -> Self {
        let environment = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .filter(|(name, _)| name.starts_with(layers::PREFIX))
            .collect();
        Self { environment, flags: flags.to_vec() }
    }
}

impl Config {
    /// Reads the configuration file at `path`, and applies `overrides` on top of it.
    pub fn load(path: &Path, overrides: Overrides) -> Result<Self, Error> {
        let text = text_file::read(path, MAXIMUM_FILE).map_err(|fault| Error::File(fault.at(path)))?;
        Self::read(path, &text, overrides)
    }

    /// Reads `text`, the content of the file at `path`.
    pub fn read(path: &Path, text: &str, overrides: Overrides) -> Result<Self, Error> {
        match Self::read_despite_faults(path, text, overrides) {
            (Some(config), problems) if problems.is_empty() => Ok(config),
            (_, problems) => Err(Error::Wrong(problems)),
        }
    }

    /// Returns as much of the configuration at `path` as can be read, and all its faults. A faulty key gets its default, so the result is
    /// only good for further checks: no node may run with it.
    pub fn examine(path: &Path, overrides: Overrides) -> (Option<Self>, Vec<String>) {
        match text_file::read(path, MAXIMUM_FILE) {
            Ok(text) => {
                let (config, problems) = Self::read_despite_faults(path, &text, overrides);
                (config, problems.iter().map(Problem::to_string).collect())
            }
            Err(fault) => (None, vec![fault.at(path)]),
        }
    }

    fn read_despite_faults(path: &Path, text: &str, overrides: Overrides) -> (Option<Self>, Vec<Problem>) {
        let mut layers = Layers::default();
        layers.file(path, text);
        if !layers.problems.is_empty() {
            // Stop at a fault of the file itself. Otherwise the keys that could not be parsed would also be reported as missing.
            return (None, layers.problems);
        }
        layers.environment(overrides.environment);
        for flag in &overrides.flags {
            layers.flag(flag);
        }
        let mut reader = ConfigReader::new(layers, path.parent().unwrap_or(Path::new("")));
        let config = Self::sections(&mut reader);
        if let Some(config) = &config {
            check::all(&mut reader, config);
        }
        let (keys, problems) = reader.finish();
        (config.map(|config| Self { keys, ..config }), problems)
    }

    /// Checks the files that the configuration names.
    ///
    /// # Errors
    /// Lists each file that is missing or invalid.
    pub fn check_files(&self) -> Result<(), Error> {
        self.faults(self.faults_of(|_| true).collect())
    }

    /// Checks the password files, JWT keys, operators' tokens and the ACL. Returns the configuration key and the message of each fault.
    pub fn faults_of_access_files(&self) -> impl Iterator<Item = (String, String)> {
        self.faults_of(|set| !set.is_tls())
    }

    /// The keys of `[settings]`, with the values that a new cluster begins with.
    pub fn first_settings(&self) -> Vec<Key> {
        settings::keys(&self.settings)
    }

    /// Whether the configuration names a file with the ACL.
    pub fn has_access_file(&self) -> bool {
        self.access.file.is_some()
    }

    /// The directory with the secrets that links (bridges to other systems) use, if one is configured.
    pub fn link_secrets(&self) -> Option<&Path> {
        self.links.secrets.as_deref()
    }

    /// The TLS certificate and key files of the listeners, the cluster port and the HTTP port.
    pub fn tls_identities(&self) -> impl Iterator<Item = quartet_edge::tls::Config> {
        let of_clients =
            self.listeners.iter().filter_map(|listener| Some(listener.tls.as_ref()?.config.clone()));
        let of_nodes = self.cluster.certificates.as_ref().map(|files| files.of_node(&self.node.name));
        of_clients.chain(of_nodes).chain(self.http.tls.clone())
    }

    /// Checks the files that a running node reads again by itself: the tokens, the ACL, and those of single sign-on.
    ///
    /// # Errors
    /// Lists each file that is missing or invalid.
    pub fn check_watched_files(&self) -> Result<(), Error> {
        self.faults(self.faults_of(FileSet::is_read_late).collect())
    }

    /// Checks the files that `is_chosen` selects. Returns the configuration key and the message of each fault.
    fn faults_of(&self, is_chosen: fn(&FileSet) -> bool) -> impl Iterator<Item = (String, String)> {
        self.file_sets().filter(is_chosen).flat_map(|set| set.faults()).map(|file| (file.setting, file.fault))
    }

    fn faults(&self, faults: Vec<(String, String)>) -> Result<(), Error> {
        if faults.is_empty() { Ok(()) } else { Err(self.file_faults(faults)) }
    }

    /// Builds one error from faults of files. Each fault is a pair of the configuration key that names the file, and a message.
    pub fn file_faults(&self, faults: Vec<(String, String)>) -> Error {
        let problem = |(setting, text)| {
            let value = self.keys.iter().find(|key| key.path() == setting).and_then(|key| key.value.as_ref());
            Problem::new(value.map_or(Origin::Default, |(_, origin)| origin.clone()), text)
        };
        Error::Wrong(faults.into_iter().map(problem).collect())
    }

    /// Reads all sections, in the order of the reference; `None` if a required key is missing.
    fn sections(reader: &mut ConfigReader) -> Option<Self> {
        let node = node::Config::read(reader);
        let listeners =
            listener::read(reader, node.as_ref().is_some_and(|node| node.role == node::NodeRole::Witness));
        let authentication = authentication::read(reader);
        let cluster = cluster::Config::read(reader);
        let mut config = Self {
            retired: settings::retired::take_out(reader),
            listeners,
            authentication,
            http: http::Config::read(reader),
            limits: limits::Config::read(reader),
            storage: storage::Config::read(reader),
            settings: settings::read_over(reader, &Settings::of_new_clusters()),
            access: access::Config::read(reader),
            sys: sys::Config::read(reader),
            links: links::Config::read(reader),
            forward_proxy: forward_proxy::Config::read(reader),
            log: log::Config::read(reader),
            node: node?,
            cluster: cluster?,
            keys: Vec::new(),
        };
        config.authentication.memory_mark = config.limits.memory_mark.map(|size| size.0);
        config.authentication.closes_with_first_user =
            config.listeners.iter().any(|listener| listener.anonymous == listener::Anonymous::UntilFirstUser);
        config.authentication.proxies = config.forward_proxy.proxies.clone();
        if let Some(oidc) = &mut config.http.oidc {
            oidc.proxies = config.forward_proxy.proxies.clone();
        }
        Some(config)
    }
}

#[cfg(test)]
mod tests;
