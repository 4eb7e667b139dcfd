//! Writes the result of an import, and checks it as a node would.
//!
//! ```text
//!   one node:   DIR/quartet.toml, passwords, access-list, tls/, link-secrets/, state.backup
//!   with hosts: DIR/node-1/ … each the same with its certificate; state.backup in the first; DIR/certs/ has their CA
//! ```

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};

use anyhow::Context;
use quartet_authentication::password_hash::PasswordHash;
use quartet_broker::{SecretEdit, SecretHash};
use quartet_configuration::{Config, Overrides};
use quartet_edge::tls::holder::HolderRole;
use quartet_import::{CLUSTER_AUTHORITY, Installation, Node, Note};
use quartet_replica::BackupContents;

use super::readers;
use crate::certificate::authority::{Authority, Holder};
use crate::commands::backup;
use crate::new_file::{self, PRIVATE};
use crate::system::port_holder;

/// Maximum number of unusable password hashes that the report lists.
const MOST_USER_FAULTS: usize = 20;

pub(super) const CONFIGURATION: &str = "quartet.toml";
pub(crate) const STATE: &str = "state.backup";

/// The data directory of a node that is installed from the Debian package.
const INSTALLED_DATA: &str = "/var/lib/quartet";

/// The directory of the configuration in the container image.
const IMAGE_CONFIGURATION: &str = "/etc/quartet/config";

/// Days that the certificates of the nodes and their CA are valid.
const DAYS: u32 = 3650;

/// What an import has written.
pub(super) struct Written {
    pub(super) directory: PathBuf,
    /// Each node with its directory.
    pub(super) nodes: Vec<(Node, PathBuf)>,
    /// The addresses of the first node's listeners.
    pub(super) listeners: Vec<String>,
    /// Whether the nodes use the paths of the Debian package, and so run as its service.
    pub(super) is_for_package: bool,
    /// Whether any users or ACL rules were imported.
    pub(super) has_users_or_rights: bool,
    /// The old broker's certificate and key files that are not copied: the nodes keep reading them in place.
    pub(super) followed: BTreeSet<PathBuf>,
    pub(super) notes: Vec<Note>,
    /// A summary of the imported state in `state.backup`, if there was any state to import.
    pub(super) state: Option<BackupContents>,
    pub(super) links: Vec<String>,
    /// A port of the old broker that is in use, which suggests that the old broker still runs.
    pub(super) taken_port: Option<u16>,
    /// The errors in the imported files that would keep a node from starting.
    pub(super) faults: Vec<String>,
    pub(super) warnings: Vec<String>,
}

pub(super) fn write(
    directory: &Path,
    installation: Installation,
    nodes: &[Node],
    data_dir: Option<&str>,
) -> anyhow::Result<Written> {
    let data_dir =
        data_dir.unwrap_or(if nodes.iter().any(Node::shares_machine) { "data" } else { INSTALLED_DATA });
    let own =
        |node: &Node| if node.host.is_some() { directory.join(&node.name) } else { directory.to_owned() };
    let mut written = Written {
        directory: directory.to_owned(),
        nodes: nodes.iter().map(|node| (node.clone(), own(node))).collect(),
        is_for_package: data_dir == INSTALLED_DATA && directory != IMAGE_CONFIGURATION,
        has_users_or_rights: installation.has_users_or_rights(),
        followed: installation.followed.clone(),
        listeners: Vec::new(),
        notes: Vec::new(),
        state: None,
        links: installation.state.links.iter().map(|link| link.name.as_str().to_owned()).collect(),
        taken_port: installation
            .addresses()
            .find(|address| port_holder::is_taken(*address))
            .map(|address| address.port()),
        faults: Vec::new(),
        warnings: Vec::new(),
    };
    for (node, own) in &written.nodes {
        write_file(&own.join(CONFIGURATION), installation.configuration(node, nodes, data_dir).as_bytes())?;
        installation.files.iter().try_for_each(|(name, bytes)| write_file(&own.join(name), bytes))?;
        for (name, target) in &installation.symbolic_links {
            let path = own.join(name);
            make_parent(&path).and_then(|()| symlink(target, &path)).with_context(|| unwritable(&path))?;
        }
    }
    certify(&written)?;
    let mut first = None;
    for (_, own) in &written.nodes {
        let checked = Config::load(&own.join(CONFIGURATION), Overrides::default());
        match checked.and_then(|config| config.check_files().map(|()| config)) {
            Ok(config) => drop(first.get_or_insert((config, own.join(STATE)))),
            // Stop at the first node with an error: the other nodes have the same files.
            Err(error) => {
                return Ok(Written { notes: installation.notes, faults: vec![error.to_string()], ..written });
            }
        }
    }
    if let Some((config, path)) = first {
        written.warnings = config.warnings();
        written.warnings.extend(readers::hidden(&written.followed).filter(|_| written.is_for_package).map(|file| {
            format!("the package's service cannot see {}; have it renewed under /etc, and write that path into {CONFIGURATION}", file.display())
        }));
        written.listeners = config.listeners.iter().map(|listener| listener.address.to_string()).collect();
        written.faults.extend(
            installation
                .state
                .users
                .iter()
                .filter_map(|user| {
                    let Some(SecretEdit::Replace(SecretHash::Text(hash))) = &user.secret else { return None };
                    let fault = PasswordHash::read(hash).err()?;
                    Some(format!("user {:?}: {}", user.name, fault.split(';').next().unwrap_or_default()))
                })
                .take(MOST_USER_FAULTS),
        );
        if !installation.state.is_empty() {
            let (settings, file) = (config.for_node().replica.settings, create(&path)?);
            quartet_replica::write_first_state(installation.state, settings, BufWriter::new(&file))
                .and_then(|()| file.sync_all())
                .with_context(|| unwritable(&path))?;
            written.state = Some(backup::examine(&path)?);
        }
    }
    Ok(Written { notes: installation.notes, ..written })
}

/// Makes a CA, and a certificate for each node that other machines reach.
fn certify(written: &Written) -> anyhow::Result<()> {
    if written.nodes.iter().all(|(node, _)| node.host.is_none()) {
        return Ok(());
    }
    let certs = written.directory.join("certs");
    Authority::make(&certs, DAYS)?;
    let authority = Authority::open(&certs)?;
    for (node, own) in &written.nodes {
        let holder = Holder { role: HolderRole::Node, name: node.name.clone(), hosts: Vec::new() };
        authority.issue(own, &holder, DAYS)?;
        write_file(&own.join(CLUSTER_AUTHORITY), &fs::read(authority.certificate())?)?;
    }
    Ok(())
}

pub(super) fn write_file(path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    create(path)?.write_all(bytes).with_context(|| unwritable(path))
}

/// Creates a file that only its owner may read, because most imported files hold secrets or messages.
fn create(path: &Path) -> anyhow::Result<File> {
    make_parent(path).and_then(|()| new_file::create(path, PRIVATE)).with_context(|| unwritable(path))
}

fn make_parent(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path.parent().unwrap_or(Path::new("")))
}

pub(crate) fn unwritable(path: &Path) -> String {
    format!("{}: it cannot be written; name another directory with --into DIR", path.display())
}
