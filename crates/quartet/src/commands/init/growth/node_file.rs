//! The `quartet.toml` of a node in the directory of `quartet init`, and the changes that keep its comments and all other keys.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::Context;
use quartet_configuration::{Config, Overrides};
use quartet_replica::MAXIMUM_SEEDS;
use toml_edit::visit_mut::{VisitMut, visit_table_like_kv_mut};
use toml_edit::{DocumentMut, Item, KeyMut, value};

use crate::certificate::files::CertificateFiles;
use crate::commands::init::plan::PlannedNode;
use crate::commands::init::written::read;

pub(super) struct NodeFile {
    pub(super) path: PathBuf,
    pub(super) node: PlannedNode,
    /// The files of the certificate that only this node may have.
    pub(super) identity: CertificateFiles,
    config: Config,
    document: DocumentMut,
}

impl NodeFile {
    pub(super) fn read(directory: &Path) -> anyhow::Result<Self> {
        let path = directory.join("quartet.toml");
        let config = Config::load(&path, Overrides::default())?;
        let document: DocumentMut = read(&path)?
            .trim_start_matches('\u{feff}')
            .parse()
            .with_context(|| path.display().to_string())?;
        let text = |key: &str| document.get("cluster")?.get(key)?.as_str();
        let file =
            |key| text(key).map(|name| directory.join(Path::new(name).file_name().unwrap_or_default()));
        let (certificate, key) = file("certificate").zip(file("key")).with_context(|| {
            format!("{} has no cluster.certificate, so quartet init has not written it", path.display())
        })?;
        let seed = config.cluster.seeds.iter().find(|seed| seed.name == config.node.name);
        let address = seed.map(|seed| seed.address.clone()).or(text("advertised_address").map(str::to_owned));
        let address = address.unwrap_or_else(|| config.cluster.address.to_string());
        let node = PlannedNode {
            name: config.node.name.clone(),
            host: address.rsplit_once(':').map_or("", |(host, _)| host.trim_matches(['[', ']'])).to_owned(),
            site: Some(config.node.site.clone()).filter(|site| !site.is_empty()),
            role: config.node.role,
        };
        Ok(Self { path, node, identity: CertificateFiles { certificate, key }, config, document })
    }

    pub(super) fn directory(&self) -> &Path {
        self.path.parent().unwrap_or(&self.path)
    }

    /// Where the other nodes reach this one.
    pub(super) fn cluster_address(&self) -> String {
        self.node.at(self.config.cluster.address.port())
    }

    pub(super) fn http_address(&self) -> Option<String> {
        self.config.http.address.map(|address| self.node.at(address.port()))
    }

    /// This file as that of another node.
    pub(super) fn copy_for(&self, node: &PlannedNode) -> String {
        let mut document = self.document.clone();
        set(&mut document["node"]["name"], &node.name);
        if let Some(site) = &node.site {
            set(&mut document["node"]["site"], site);
        }
        // Other sections name other machines, and one of those may be the model's.
        for section in ["listener", "cluster", "http"] {
            if let Some(item) = document.get_mut(section) {
                Mover { model: self, node }.visit_item_mut(item);
            }
        }
        // The seeds may be full, or be none. A node that they name ignores this key.
        document["cluster"]["join"] = value(true);
        document["cluster"]["advertised_address"] = value(node.at(self.config.cluster.address.port()));
        document.to_string()
    }

    /// This file with the `new` nodes as its last seeds, as far as there is room. All nodes so get the same list.
    pub(super) fn with_seeds(&self, new: &[Self]) -> String {
        let mut document = self.document.clone();
        let known = &self.config.cluster.seeds;
        let missing = new.iter().filter(|file| known.iter().all(|seed| seed.name != file.node.name));
        if let Some(seeds) = seeds(&mut document) {
            for file in missing.take(MAXIMUM_SEEDS.saturating_sub(known.len())) {
                seeds.push(format!("{}={}", file.node.name, file.cluster_address()));
            }
        }
        document.to_string()
    }

    /// Names the addresses of this machine that a copy for `node` still has, because its own are not known.
    pub(super) fn notes_for(&self, node: &PlannedNode) -> Vec<String> {
        let addresses = self.config.listeners.iter().map(|listener| listener.address);
        let addresses = addresses.chain(self.config.http.address).chain([self.config.cluster.address]);
        let is_foreign = |ip: IpAddr| !self.is_main(ip) && !ip.is_loopback() && !ip.is_unspecified();
        addresses
            .filter(|address| is_foreign(address.ip()))
            .map(|address| {
                format!(
                    "{0}/quartet.toml has the address {address} of {1}; write that of {0} there",
                    node.name, self.node.name
                )
            })
            .collect()
    }

    /// Whether `quartet init` would have written this address to listen on.
    fn is_main(&self, ip: IpAddr) -> bool {
        ip == self.node.bound(0).ip()
    }
}

fn seeds(document: &mut DocumentMut) -> Option<&mut toml_edit::Array> {
    document
        .get_mut("cluster")?
        .as_table_like_mut()?
        .get_mut("seeds")?
        .as_array_mut()
        .filter(|seeds| !seeds.is_empty())
}

/// Sets a text, and keeps the comment behind it.
fn set(item: &mut Item, text: &str) {
    let mut new = toml_edit::Value::from(text);
    if let Some(old) = item.as_value() {
        *new.decor_mut() = old.decor().clone();
    }
    *item = Item::Value(new);
}

/// Changes the keys that belong to the model's machine or identity into those of a new node.
struct Mover<'a> {
    model: &'a NodeFile,
    node: &'a PlannedNode,
}

impl Mover<'_> {
    fn moved(&self, key: &str, text: &str) -> Option<String> {
        let Self { model, node } = self;
        let is_file = |own: &Path| Path::new(text).file_name() == own.file_name();
        match key {
            "address" => {
                let address =
                    text.parse::<SocketAddr>().ok().filter(|address| model.is_main(address.ip()))?;
                Some(node.bound(address.port()).to_string())
            }
            "certificate" if is_file(&model.identity.certificate) => Some(format!("{}.pem", node.name)),
            "key" if is_file(&model.identity.key) => Some(format!("{}.key", node.name)),
            _ => None,
        }
    }
}

impl VisitMut for Mover<'_> {
    fn visit_table_like_kv_mut(&mut self, key: KeyMut<'_>, item: &mut Item) {
        if let Some(text) = item.as_str().and_then(|text| self.moved(key.get(), text)) {
            set(item, &text);
        }
        visit_table_like_kv_mut(self, key, item);
    }
}
