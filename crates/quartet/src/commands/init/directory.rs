//! Writes the files of the cluster that `quartet init` has planned, and validates them as a starting node would.
//!
//! ```text
//!   DIR/certs/      the CA with its key, and an operator's certificate
//!   DIR/NODE/       quartet.toml, access-list, link-secrets/, the node's certificate; for a machine also install and the package
//!   DIR/balancer/   haproxy.cfg; for a machine also install
//!   DIR/prometheus-targets.json   for machines
//! ```
//! Only its owner may enter DIR. For containers the files in it are readable, since the nodes run as another user.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::Context;
use quartet_configuration::{Config, Overrides};
use quartet_edge::tls::holder::HolderRole;

use super::plan::{HTTP_PORT, InitPlan, PlannedNode, Platform, TARGETS_FILE};
use super::{kubernetes, texts};
use crate::certificate::authority::{Authority, Holder};
use crate::commands::import::unwritable;
use crate::new_file;

/// The validity of the CA in days. It is long, because devices keep the CA certificate for their whole life.
pub(super) const AUTHORITY_DAYS: u32 = 30 * 365;

/// The validity of node and operator certificates in days. Apple's systems refuse a server certificate that is valid for more than 825
/// days.
pub(super) const NODE_DAYS: u32 = 820;

pub(super) const READABLE: u32 = 0o644;
const OPEN: u32 = 0o755;
const CLOSED: u32 = 0o700;

pub(super) fn write(plan: &InitPlan, into: &Path, package: Option<&Path>) -> anyhow::Result<()> {
    make_directory(into, CLOSED)?;
    let certs = into.join("certs");
    Authority::make(&certs, AUTHORITY_DAYS)?;
    let authority = Authority::open(&certs)?;
    if plan.platform == Platform::Kubernetes {
        return write_kubernetes(plan, into, &authority);
    }
    let is_compose = plan.platform == Platform::Compose;
    for node in &plan.nodes {
        let own = into.join(&node.name);
        make_directory(&own, if is_compose { OPEN } else { CLOSED })?;
        let issued = authority.issue(&own, &holder(plan, node), NODE_DAYS)?;
        write_file(&own.join("authority.pem"), &fs::read_to_string(authority.certificate())?, READABLE)?;
        make_directory(&own.join("link-secrets"), OPEN)?;
        plan.public.iter().try_for_each(|public| {
            public.write(&own, if is_compose { READABLE } else { new_file::PRIVATE })
        })?;
        write_file(&own.join("access-list"), texts::ACCESS_LIST, READABLE)?;
        write_file(&own.join("quartet.toml"), &texts::node(plan, node), READABLE)?;
        Config::load(&own.join("quartet.toml"), Overrides::default())?.check_files()?;
        if is_compose {
            [issued.key, issued.certificate].iter().try_for_each(|path| set_mode(path, READABLE))?;
            continue;
        }
        write_installer(&own, package)?;
    }
    for (name, address) in plan.balancers() {
        let balancer = into.join(name);
        make_directory(&balancer, OPEN)?;
        write_file(&balancer.join("haproxy.cfg"), &texts::haproxy(plan, address), READABLE)?;
    }
    if is_compose {
        return write_file(&into.join("compose.yaml"), &texts::compose(plan), READABLE);
    }
    let targets = Vec::from_iter(plan.nodes.iter().map(|node| node.at(HTTP_PORT)));
    write_file(
        &into.join(TARGETS_FILE),
        &format!("{:#}\n", serde_json::json!([{ "targets": targets }])),
        READABLE,
    )?;
    let operator = Holder { role: HolderRole::Operator, name: "admin".to_owned(), hosts: Vec::new() };
    authority.issue(&certs, &operator, NODE_DAYS)?;
    super::written::WrittenCluster::open(into)?.hand_out()?;
    plan.balancers()
        .try_for_each(|(name, _)| write_file(&into.join(name).join("install"), texts::INSTALL_BALANCER, OPEN))
}

/// Writes what installs the node of the directory `own` on its machine.
pub(super) fn write_installer(own: &Path, package: Option<&Path>) -> anyhow::Result<()> {
    write_file(&own.join("install"), texts::INSTALL_NODE, OPEN)?;
    if let Some(package) = package {
        fs::copy(package, own.join("quartet.deb"))
            .with_context(|| format!("{} cannot be copied", package.display()))?;
    }
    Ok(())
}

fn write_kubernetes(plan: &InitPlan, into: &Path, authority: &Authority) -> anyhow::Result<()> {
    for node in &plan.nodes {
        authority.issue(&into.join("certs"), &holder(plan, node), NODE_DAYS)?;
    }
    plan.public.iter().try_for_each(|public| public.write(&into.join("certs"), new_file::PRIVATE))?;
    for (name, text) in kubernetes::MANIFESTS {
        let path = into.join("manifests").join(name);
        make_directory(path.parent().unwrap_or(into), OPEN)?;
        write_file(&path, text, READABLE)?;
    }
    write_file(&into.join("kustomization.yaml"), &kubernetes::kustomization(plan), READABLE)?;
    write_file(&into.join("namespace.yaml"), &kubernetes::namespace(), READABLE)?;
    write_file(&into.join("quartet.toml"), &kubernetes::configuration(), READABLE)?;
    write_file(&into.join("access-list"), texts::ACCESS_LIST, READABLE)
}

/// The names for a node's certificate: the cluster's host names for MQTT clients, and the node's own host and `localhost` for browsers,
/// which reach the console directly or through a forwarded port.
fn holder(plan: &InitPlan, node: &PlannedNode) -> Holder {
    let mut hosts = vec![plan.host.clone(), node.host.clone(), "localhost".to_owned()];
    hosts.extend_from_slice(&plan.further_hosts);
    hosts.sort_unstable();
    hosts.dedup();
    Holder { role: HolderRole::Node, name: node.name.clone(), hosts }
}

fn make_directory(path: &Path, mode: u32) -> anyhow::Result<()> {
    fs::create_dir_all(path).with_context(|| unwritable(path))?;
    set_mode(path, mode)
}

pub(super) fn write_file(path: &Path, text: &str, mode: u32) -> anyhow::Result<()> {
    new_file::write(path, text, mode).with_context(|| unwritable(path))?;
    // Set the mode again, because the umask may have removed bits.
    set_mode(path, mode)
}

pub(super) fn set_mode(path: &Path, mode: u32) -> anyhow::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode)).with_context(|| unwritable(path))
}
