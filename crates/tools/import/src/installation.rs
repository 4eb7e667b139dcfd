//! [`Installation`]: everything that takes the place of another broker, and the configuration file of each node.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use quartet_broker::{ImportedState, SecretEdit, SecretHash, UserEdit};
use toml::Value;

use crate::Note;

/// The names of the files that the import writes next to `quartet.toml`.
const PASSWORDS: &str = "passwords";
pub(crate) const ACCESS_LIST: &str = "access-list";
pub(crate) const LINK_SECRETS: &str = "link-secrets";

/// The file name of the cluster CA's certificate, next to `quartet.toml`. A node's own certificate and key are named after the node.
pub const CLUSTER_AUTHORITY: &str = "authority.pem";

const PEER_PORT: u16 = 2883;
const HTTP_PORT: u16 = 9884;

/// The keys and values of one section of `quartet.toml`, in order.
pub(crate) type Keys = Vec<(&'static str, Value)>;

/// The result of an import: configuration, files, initial cluster state and report notes.
#[derive(Debug, Default)]
pub struct Installation {
    pub(crate) listeners: Vec<Listener>,
    pub(crate) sections: BTreeMap<&'static str, Keys>,
    /// The files that each node needs beside its configuration, by their relative paths.
    pub files: BTreeMap<String, Vec<u8>>,
    /// Certificate and key files that are used in place rather than copied, so that renewals take effect. A node must be able to read them.
    pub followed: BTreeSet<PathBuf>,
    /// Symbolic links to create: maps each link's path, relative to the configuration, to a file in `followed`.
    pub symbolic_links: BTreeMap<String, PathBuf>,
    /// The initial state of the new cluster, such as users, sessions and retained messages.
    pub state: ImportedState,
    /// The notes for the import report, which say how each configuration line and record was translated.
    pub notes: Vec<Note>,
}

/// One `[[listener]]` section of the generated `quartet.toml`.
#[derive(Clone, Debug)]
pub(crate) struct Listener {
    pub(crate) address: SocketAddr,
    pub(crate) keys: Keys,
    /// Whether the listener asks clients for no credentials.
    pub(crate) is_open: bool,
}

/// A node of the new cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The node's name.
    pub name: String,
    /// The host name or address of the node's machine. `None` for a single node that replaces the old broker on the same machine.
    pub host: Option<String>,
}

impl Node {
    fn ip(&self) -> Option<IpAddr> {
        self.host.as_ref().map_or(Some(Ipv4Addr::LOCALHOST.into()), |host| host.parse().ok())
    }

    /// Whether the node is one of several nodes on this machine, which differ by their loopback addresses.
    #[must_use]
    pub fn shares_machine(&self) -> bool {
        self.host.is_some() && self.is_here()
    }

    /// Whether the node runs on the old broker's machine for certain.
    #[must_use]
    pub fn is_here(&self) -> bool {
        self.ip().is_some_and(|ip| ip.is_loopback())
    }

    fn own(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.ip().unwrap_or(Ipv4Addr::UNSPECIFIED.into()), port)
    }

    fn seed(&self, port: u16) -> String {
        match (&self.host, self.ip()) {
            (Some(host), None) => format!("{}={host}:{port}", self.name),
            _ => format!("{}={}", self.name, self.own(port)),
        }
    }

    /// Maps the old broker's listener address `old` to this node's. A specific IP address of the old machine is replaced by the node's
    /// address, and loopback stays loopback.
    fn listens(&self, old: SocketAddr) -> SocketAddr {
        let stays = self.host.is_none() || old.ip().is_loopback() || old.ip().is_unspecified();
        if stays && !self.shares_machine() { old } else { self.own(old.port()) }
    }
}

impl Installation {
    /// Sets a configuration key, and returns the text `section.key = value` for the import report.
    pub(crate) fn set(
        &mut self,
        section: &'static str,
        key: &'static str,
        value: impl Into<Value>,
    ) -> String {
        let (keys, value) = (self.sections.entry(section).or_default(), value.into());
        let shown = format!("{section}.{key} = {value}");
        keys.retain(|(other, _)| *other != key);
        keys.push((key, value));
        shown
    }

    /// Makes `users` the users of the cluster. Also configures a password file without users, for operators who prefer to add users to a
    /// file. With that file, logins are checked even if there is no user at all.
    pub(crate) fn set_users(&mut self, users: impl IntoIterator<Item = UserEdit>) {
        self.state.users = users.into_iter().collect();
        let text = "# Imported users are in the cluster: see `quartet user list`. `quartet passwd FILE NAME` adds others here.\n";
        self.files.insert(PASSWORDS.to_owned(), text.into());
        self.set("authentication.password_file", "path", PASSWORDS);
    }

    pub(crate) fn set_access_list(&mut self, file: Vec<u8>) -> String {
        self.files.insert(ACCESS_LIST.to_owned(), file);
        self.set("access", "file", ACCESS_LIST)
    }

    /// Whether any users or an ACL were imported.
    #[must_use]
    pub fn has_users_or_rights(&self) -> bool {
        !self.state.users.is_empty() || self.files.contains_key(ACCESS_LIST)
    }

    /// Where the old broker listens.
    pub fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.listeners.iter().map(|listener| listener.address)
    }

    /// Generates `quartet.toml` for `node`, which is one of `nodes`. If the node has a host, the text refers to the certificate files that
    /// `quartet cert` creates.
    #[must_use]
    pub fn configuration(&self, node: &Node, nodes: &[Node], data_dir: &str) -> String {
        let free = |usual| {
            (usual..).find(|port| self.addresses().all(|taken| taken.port() != *port)).unwrap_or(usual)
        };
        let mut listeners: Vec<Listener> = Vec::new();
        for listener in &self.listeners {
            let address = node.listens(listener.address);
            if listeners.iter().all(|other| other.address != address) {
                listeners.push(Listener { address, ..listener.clone() });
            }
        }
        let mut text = "# Written by `quartet import`. Paths begin at this file's directory. Check an edit with `quartet config check`.\n"
            .to_owned();
        let mut keys = vec![("name", node.name.as_str().into()), ("data_dir", data_dir.into())];
        if listeners.iter().any(|listener| listener.is_open && !listener.address.ip().is_loopback()) {
            keys.push(("insecure", true.into()));
        }
        section(&mut text, "[node]", &keys);
        for Listener { address, mut keys, .. } in listeners {
            keys.insert(0, ("address", address.to_string().into()));
            section(&mut text, "[[listener]]", &keys);
        }
        let port = free(PEER_PORT);
        let seeds: Vec<String> = nodes.iter().map(|node| node.seed(port)).collect();
        let mut keys = vec![("address", node.own(port).to_string().into()), ("seeds", seeds.into())];
        if node.host.is_some() {
            keys.push(("certificate", format!("{}.pem", node.name).into()));
            keys.push(("key", format!("{}.key", node.name).into()));
            keys.push(("authority", CLUSTER_AUTHORITY.into()));
        }
        section(&mut text, "[cluster]", &keys);
        section(&mut text, "[http]", &[("address", node.own(free(HTTP_PORT)).to_string().into())]);
        for (name, keys) in &self.sections {
            let comment = match *name {
                "settings" => "# The cluster begins with these. Change them with `quartet settings set`.\n",
                _ => "",
            };
            section(&mut text, &format!("{comment}[{name}]"), keys);
        }
        text
    }
}

/// Builds the edit that creates a user. `hash` is the password hash in the format of a password file.
pub(crate) fn user(name: &str, hash: Option<&str>) -> UserEdit {
    UserEdit {
        name: name.into(),
        secret: hash.map(|hash| SecretEdit::Replace(SecretHash::Text(hash.into()))),
        ..UserEdit::default()
    }
}

fn section(text: &mut String, heading: &str, keys: &[(&str, Value)]) {
    text.extend(["\n", heading, "\n"]);
    for (key, value) in keys {
        writeln!(text, "{key} = {value}").expect("a string takes any text");
    }
}
