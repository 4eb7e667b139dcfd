//! `quartet init --add-node`: adds nodes to a directory that `quartet init` has written.
//!
//! The plan of the first run is not stored, and people edit the files. So a new node is a copy of another one, changed key by key, and all
//! other files only gain lines. Each step can be run again, so the same command finishes an interrupted one.

mod lines;
mod node_file;
mod pods;
mod steps;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail, ensure};
use quartet_configuration::node::NodeRole;
use quartet_configuration::{Config, Overrides};
use serde_json::{Value, json};

use super::directory::{NODE_DAYS, READABLE, set_mode, write_installer};
use super::plan::{PlannedNode, TARGETS_FILE};
use super::written::{WrittenCluster, entries, read};
use crate::certificate::authority::{Authority, Holder};
use crate::certificate::files::{replace, rewrite};
use crate::commands::import::unwritable;
use node_file::NodeFile;

/// What the directory has gained, for the steps that the command prints.
struct Growth<'a> {
    root: &'a Path,
    old: Vec<NodeFile>,
    new: Vec<NodeFile>,
    balancers: Vec<PathBuf>,
    /// What the operator has to look at.
    notes: Vec<String>,
}

/// Adds the nodes of the flags, and returns the next steps.
pub(super) fn add_nodes(root: &Path, flags: &[String], package: Option<&Path>) -> anyhow::Result<String> {
    let cluster = WrittenCluster::open(root).context("--into names the directory of the cluster")?;
    let authority = cluster.authority()?;
    if root.join("kustomization.yaml").exists() {
        return pods::add_pods(root, &authority, flags);
    }
    let compose = Some(root.join("compose.yaml")).filter(|file| file.exists());
    let wanted =
        flags.iter().map(|flag| read_flag(flag, compose.is_some())).collect::<anyhow::Result<Vec<_>>>()?;
    let present = cluster
        .nodes
        .iter()
        .map(|directory| NodeFile::read(directory))
        .collect::<anyhow::Result<Vec<_>>>()?;
    check_distinct(root, &wanted, &present)?;
    let old = Vec::from_iter(
        present.into_iter().filter(|file| wanted.iter().all(|node| node.name != file.node.name)),
    );
    let models = wanted.iter().map(|node| model_for(node, &old)).collect::<anyhow::Result<Vec<_>>>()?;
    let balancers = Vec::from_iter(
        entries(root)?.into_iter().filter(|directory| directory.join("haproxy.cfg").is_file()),
    );

    let mut new = Vec::new();
    let mut notes = Vec::new();
    for (node, model) in wanted.iter().zip(models) {
        let directory = root.join(&node.name);
        if !directory.exists() {
            let unfinished = root.join("certs/node.unfinished");
            fs::remove_dir_all(&unfinished).ok();
            write_node(&unfinished, node, model, &authority)?;
            if compose.is_none() {
                write_installer(&unfinished, package)?;
            }
            fs::rename(unfinished, &directory).with_context(|| unwritable(&directory))?;
        }
        notes.extend(model.notes_for(node));
        for balancer in &balancers {
            notes.extend(edit(&balancer.join("haproxy.cfg"), node, |text| {
                lines::with_server(text, &model.node.name, node)
            })?);
        }
        if let Some(file) = &compose {
            notes.extend(edit(file, node, |text| lines::with_service(text, &node.name))?);
        }
        new.push(NodeFile::read(&directory)?);
    }
    for file in old.iter().chain(&new) {
        rewrite(&file.path, &file.with_seeds(&new))?;
    }
    let growth = Growth { root, old, new, balancers, notes };
    if let Some(file) = compose {
        return Ok(steps::for_compose(&growth, &file)?);
    }
    write_targets(&growth)?;
    Ok(steps::for_machines(&growth, package.is_some())?)
}

fn read_flag(flag: &str, is_container: bool) -> anyhow::Result<PlannedNode> {
    ensure!(
        !is_container || !flag.contains('='),
        "--add-node {flag}: a container has no address; write only its name"
    );
    let text = if is_container { format!("{flag}={flag}") } else { flag.to_owned() };
    PlannedNode::read(&text).map_err(|why| anyhow!("--add-node {flag}: {why}"))
}

/// Refuses a name or a machine that another node has. A node that an earlier run has added with the same address is no other node.
fn check_distinct(root: &Path, wanted: &[PlannedNode], present: &[NodeFile]) -> anyhow::Result<()> {
    for (place, node) in wanted.iter().enumerate() {
        let is_same = |other: &&PlannedNode| other.name == node.name && other.host == node.host;
        let mut others =
            present.iter().map(|file| &file.node).filter(|other| !is_same(other)).chain(&wanted[..place]);
        if let Some(other) = others.find(|other| other.name == node.name || other.host == node.host) {
            bail!(
                "{other} and {node}: each node needs its own name and its own machine, and nothing is changed. If {0} has left the \
                 cluster, move its directory out of {1}",
                other.name,
                root.display()
            );
        }
        let directory = root.join(&node.name);
        let is_node = present.iter().any(|file| is_same(&&file.node));
        ensure!(
            is_node || !directory.exists(),
            "{} exists, and nothing is changed; choose another name",
            directory.display()
        );
    }
    Ok(())
}

/// The node whose files a new one gets: one of its site, so that a node in a standby site is a standby.
fn model_for<'a>(node: &PlannedNode, old: &'a [NodeFile]) -> anyhow::Result<&'a NodeFile> {
    let with_clients = || old.iter().filter(|file| file.node.role != NodeRole::Witness);
    let model = with_clients()
        .find(|file| file.node.site == node.site)
        .or_else(|| with_clients().find(|file| file.node.role == NodeRole::Broker))
        .context("the directory has no node that a new one could be a copy of")?;
    match (&model.node.site, &node.site) {
        (Some(site), None) => {
            bail!("the cluster has sites, and nothing is changed; write {node}@SITE, such as {node}@{site}")
        }
        (None, Some(_)) => bail!("the cluster has no sites, and nothing is changed; write {node}"),
        (Some(_), Some(_)) | (None, None) => Ok(model),
    }
}

/// Writes the directory of a new node, and checks it as the node will.
fn write_node(
    directory: &Path,
    node: &PlannedNode,
    model: &NodeFile,
    authority: &Authority,
) -> anyhow::Result<()> {
    let own = &model.identity;
    let installer = ["install", "quartet.deb"].map(|name| model.directory().join(name));
    copy(model.directory(), directory, &[&own.certificate, &own.key, &installer[0], &installer[1]])?;

    let (holder, _) = authority.examine(&own.certificate)?;
    // The model's own address stays among the names, because it may be the one to which clients connect.
    let mut hosts = holder.hosts;
    hosts.push(node.host.clone());
    let issued = authority.issue(
        directory,
        &Holder { role: holder.role, name: node.name.clone(), hosts },
        NODE_DAYS,
    )?;
    // A container reads them as another user.
    fs::set_permissions(issued.key, fs::metadata(&own.key)?.permissions())?;
    set_mode(&issued.certificate, READABLE)?;

    let file = directory.join("quartet.toml");
    rewrite(&file, &model.copy_for(node))?;
    Config::load(&file, Overrides::default())?;
    Ok(())
}

/// Copies a file, or a directory with all that is in it, and keeps the modes.
fn copy(from: &Path, to: &Path, left_out: &[&PathBuf]) -> anyhow::Result<()> {
    if !from.is_dir() {
        return fs::copy(from, to).map(drop).with_context(|| format!("{} cannot be copied", from.display()));
    }
    fs::create_dir(to).with_context(|| unwritable(to))?;
    fs::set_permissions(to, fs::metadata(from)?.permissions())?;
    for entry in entries(from)?.iter().filter(|entry| !left_out.contains(entry)) {
        copy(entry, &to.join(entry.file_name().unwrap_or_default()), left_out)?;
    }
    Ok(())
}

/// Adds a node to a file. Returns a note if the file was edited so much that `change` finds no place for it.
fn edit(
    file: &Path,
    node: &PlannedNode,
    change: impl Fn(&str) -> Option<String>,
) -> anyhow::Result<Option<String>> {
    let Some(text) = change(&read(file)?) else {
        return Ok(Some(format!(
            "{} is edited, and does not name {} yet; add it there",
            file.display(),
            node.name
        )));
    };
    rewrite(file, &text)?;
    Ok(None)
}

/// Adds the new nodes to the targets of Prometheus. A directory without that file gets it, with all nodes.
fn write_targets(growth: &Growth<'_>) -> anyhow::Result<()> {
    let file = growth.root.join(TARGETS_FILE);
    let mut groups =
        json!([{ "targets": Vec::from_iter(growth.old.iter().filter_map(NodeFile::http_address)) }]);
    if file.exists() {
        groups = serde_json::from_str(&read(&file)?).with_context(|| file.display().to_string())?;
    }
    let targets = groups.pointer_mut("/0/targets").and_then(Value::as_array_mut);
    let targets = targets.with_context(|| {
        format!("{} has no list of targets; delete it, and run the command again", file.display())
    })?;
    for address in growth.new.iter().filter_map(NodeFile::http_address).map(Value::from) {
        if !targets.contains(&address) {
            targets.push(address);
        }
    }
    replace(&file, &format!("{groups:#}\n"))
}
