//! The directory of a local cluster.
//!
//! ```text
//!   DIR/dev.toml              number of nodes and port, written once
//!   DIR/tokens                for the console and the API, written once
//!   DIR/lock                  held while `quartet dev` runs on it
//!   DIR/node-K/quartet.toml   written once, then yours to edit
//!   DIR/node-K/pid            of the running process, written by the node itself
//!   DIR/node-K/log            its output; log.old is the part before it grew too long
//!   DIR/node-K/data/          its disk
//! ```

use clap::ValueEnum;
use quartet_chaos::cluster::SiteLayout;
use quartet_cluster_port::key_connector::make_key_of_account;
use quartet_configuration::settings::STRICT_SECTION;
use quartet_replica::shared_key::{BESIDE_CONFIGURATION, SharedKey};

use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};

use super::plan::{ClusterPlan, NodePorts};
use crate::new_file::{self, PRIVATE};

/// The default directory of a local cluster. It is in the working directory, so that it is easy to find and remove.
pub(crate) const DEFAULT: &str = "quartet-dev";

/// The variable that names the directory for other commands. `quartet dev --temporary` sets it for its COMMAND.
pub(crate) const VARIABLE: &str = "QUARTET_DEV_DIR";

pub(crate) fn of_environment() -> Option<PathBuf> {
    std::env::var_os(VARIABLE).filter(|dir| !dir.is_empty()).map(PathBuf::from)
}

/// Size in bytes above which a node's log file is renamed to `log.old` at the next start.
const LONGEST_LOG: u64 = 64 << 20;

/// The mode of files without secrets, before the umask.
const SHARED: u32 = 0o666;

/// The directory of a local cluster, and the paths in it.
#[derive(Clone, Debug)]
pub(crate) struct ClusterDirectory {
    root: PathBuf,
}

impl ClusterDirectory {
    /// The directory at this path. It need not exist yet.
    pub(crate) fn new(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into() }
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(crate) fn node(&self, number: u16) -> PathBuf {
        self.root.join(format!("node-{number}"))
    }

    pub(crate) fn configuration(&self, number: u16) -> PathBuf {
        self.node(number).join("quartet.toml")
    }

    pub(crate) fn log(&self, number: u16) -> PathBuf {
        self.node(number).join("log")
    }

    /// Returns the paths of all nodes' configuration files, sorted by node number.
    pub(crate) fn configurations(&self) -> io::Result<Vec<PathBuf>> {
        let mut numbers: Vec<u16> = Vec::new();
        for entry in fs::read_dir(&self.root)? {
            let name = entry?.file_name();
            let number: Option<u16> =
                name.to_str().and_then(|name| name.strip_prefix("node-")).and_then(|n| n.parse().ok());
            numbers.extend(number);
        }
        numbers.sort_unstable();
        let files = numbers.into_iter().map(|number| self.configuration(number));
        Ok(files.filter(|file| file.exists()).collect())
    }

    /// Locks the directory against a second `quartet dev` until the returned file is dropped.
    pub(crate) fn lock(&self) -> anyhow::Result<File> {
        let root = self.root.display();
        fs::create_dir_all(&self.root).with_context(|| {
            format!("{root}: the directory cannot be made; choose another with --dir DIR")
        })?;
        let file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(self.root.join("lock"))
            .with_context(|| {
            format!("{root}: the directory cannot be written; choose another with --dir DIR")
        })?;
        match file.try_lock() {
            Ok(()) => Ok(file),
            Err(TryLockError::WouldBlock) => {
                bail!(
                    "{root}: another quartet dev runs on this directory; end it, or choose another with --dir DIR"
                )
            }
            Err(TryLockError::Error(error)) => {
                bail!("{root}/lock: {error}; choose another directory with --dir DIR")
            }
        }
    }

    /// Reads the cluster's size, port and site layout from `dev.toml`. `None` if that file does not exist yet.
    pub(crate) fn plan(&self) -> anyhow::Result<Option<ClusterPlan>> {
        let path = self.root.join("dev.toml");
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => bail!("{}: {error}", path.display()),
        };
        let number = |table: &toml::Table, key: &str| {
            table.get(key).and_then(toml::Value::as_integer).and_then(|number| u16::try_from(number).ok())
        };
        let table: Option<toml::Table> = text.parse().ok();
        let plan = table.and_then(|table| {
            let sites = table.get("sites").and_then(|name| SiteLayout::from_str(name.as_str()?, false).ok());
            Some(ClusterPlan { sites, nodes: number(&table, "nodes")?, port: number(&table, "port")? })
        });
        match plan {
            Some(plan) => Ok(Some(plan)),
            None => bail!(
                "{}: it should have `nodes = …` and `port = …`; correct it, or choose another directory with --dir DIR",
                path.display()
            ),
        }
    }

    /// Creates the files that are missing for this plan. Existing ones stay as they are.
    pub(crate) fn prepare(&self, plan: ClusterPlan, is_strict: bool) -> anyhow::Result<()> {
        let ClusterPlan { nodes, port, sites } = plan;
        let sites = sites
            .and_then(|layout| Some(format!("sites = {:?}\n", layout.to_possible_value()?.get_name())))
            .unwrap_or_default();
        let about = "# Made by `quartet dev`: size and port of this cluster. Do not change them: its data depends on them.";
        write_if_missing(
            &self.root.join("dev.toml"),
            &format!("{about}\nnodes = {nodes}\nport = {port}\n{sites}"),
            SHARED,
        )?;
        self.prepare_nodes(&plan.node_ports(), plan.sites, is_strict)
    }

    /// Creates the missing files of nodes with these ports.
    pub(crate) fn prepare_nodes(
        &self,
        nodes: &[NodePorts],
        sites: Option<SiteLayout>,
        is_strict: bool,
    ) -> anyhow::Result<()> {
        write_if_missing(
            &self.root.join("tokens"),
            &format!("dev {:032x}\n", rand::random::<u128>()),
            PRIVATE,
        )?;
        for number in (1..).take(nodes.len()) {
            let directory = self.node(number);
            fs::create_dir_all(&directory).with_context(|| directory.display().to_string())?;
            let text = configuration(nodes, sites, number)? + if is_strict { STRICT_SECTION } else { "" };
            write_if_missing(&self.configuration(number), &text, SHARED)?;
            rename_long_log(&self.log(number))?;
        }
        Ok(())
    }

    /// Gives all nodes one shared key. That is the account's, which commands with `--address` find too. An account without a home directory
    /// gets one beside each configuration.
    pub(crate) fn share_key(&self, nodes: u16) -> anyhow::Result<()> {
        if !self.node(1).join(BESIDE_CONFIGURATION).exists() && make_key_of_account().is_some() {
            return Ok(());
        }
        self.share_own_key(nodes)
    }

    /// Gives all nodes one shared key, beside each configuration.
    pub(crate) fn share_own_key(&self, nodes: u16) -> anyhow::Result<()> {
        let mut key = SharedKey::random();
        for number in 1..=nodes {
            key = key.store_unless_present(&self.node(number).join(BESIDE_CONFIGURATION))?;
        }
        Ok(())
    }

    /// The last line of a node's log that is not empty.
    pub(crate) fn last_log_line(&self, number: u16) -> Option<String> {
        let text = read_end(&self.log(number)).ok()?;
        text.lines().rev().map(str::trim).find(|line| !line.is_empty()).map(str::to_owned)
    }
}

/// Number of bytes read from the end of a log file to find its last line.
const LOG_END: u64 = 4096;

fn read_end(path: &Path) -> io::Result<String> {
    use std::io::{Read, Seek, SeekFrom};
    let mut file = File::open(path)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(LOG_END)))?;
    let mut bytes = Vec::new();
    file.take(LOG_END).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Writes a file, completely or not at all, unless it exists.
fn write_if_missing(path: &Path, text: &str, mode: u32) -> anyhow::Result<()> {
    if path.exists() {
        return Ok(());
    }
    new_file::replace(path, text, mode)
        .with_context(|| format!("{}: it cannot be written; is the disk full?", path.display()))
}

fn rename_long_log(log: &Path) -> anyhow::Result<()> {
    match fs::metadata(log) {
        Ok(about) if about.len() > LONGEST_LOG => {
            fs::rename(log, log.with_extension("old")).with_context(|| log.display().to_string())
        }
        _ => Ok(()),
    }
}

/// The configuration of node `number`. Paths are relative to the file, so that the directory can be moved.
fn configuration(nodes: &[NodePorts], sites: Option<SiteLayout>, number: u16) -> anyhow::Result<String> {
    let own = nodes[usize::from(number) - 1];
    let listeners = format!(
        "\n\
         # Where MQTT clients connect. They need no password.\n\
         [[listener]]\n\
         address = \"{}\"\n\
         anonymous = \"allow\"\n\
         \n\
         # The same for web pages on this machine, at ws://HOST:PORT/mqtt.\n\
         [[listener]]\n\
         address = \"{}\"\n\
         protocol = \"websocket\"\n\
         anonymous = \"allow\"\n",
        own.mqtt, own.websocket
    );
    let mut text = String::new();
    writeln!(
        text,
        "# Node {number} of {} of a local cluster. Made by `quartet dev`, which does not change it any more: edit it\n\
         # as you like. Start this node by hand with: quartet server --config FILE\n\
         \n\
         [node]\n\
         name = \"node-{number}\"\n\
         data_dir = \"data\"\n\
         pid_file = \"pid\"\n\
         {}\n\
         # For probes and Prometheus: /readyz?verbose, /metrics.\n\
         [http]\n\
         address = \"{}\"\n\
         \n\
         # Who may use the console and the API on that port.\n\
         [http.api]\n\
         tokens = \"../tokens\"\n\
         \n\
         # A file for each password or certificate that links name.\n\
         [links]\n\
         secrets = \"../link-secrets\"\n\
         \n\
         # Where the other nodes and `quartet cluster` connect (gRPC), and the first members, the same on all nodes.\n\
         [cluster]\n\
         address = \"{}\"\n\
         seeds = [",
        nodes.len(),
        SiteLayout::configuration(sites, number.into(), nodes.len(), &listeners),
        own.http,
        own.cluster,
    )?;
    for (seed, ports) in (1..).zip(nodes) {
        writeln!(text, "  \"node-{seed}={}\",", ports.cluster)?;
    }
    writeln!(text, "]")?;
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quartet_configuration::{Config, Overrides};

    const PLAN: ClusterPlan = ClusterPlan { nodes: 3, port: 1883, sites: None };

    #[test]
    fn generated_node_configurations_load_and_have_the_planned_ports() {
        let root = tempfile::tempdir().expect("a directory");
        let directory = ClusterDirectory::new(root.path());
        assert_eq!(directory.plan().expect("none yet"), None);
        directory.prepare(PLAN, false).expect("made");
        assert_eq!(directory.plan().expect("there now"), Some(PLAN));
        let files = directory.configurations().expect("readable");
        assert_eq!(files.len(), 3);
        for (number, file) in (1..).zip(&files) {
            let config = Config::load(file, Overrides::default()).expect("good");
            assert_eq!(config.node.name, format!("node-{number}"));
            assert_eq!(config.node.data_dir, directory.node(number).join("data"));
            assert_eq!(config.node.pid_file, Some(directory.node(number).join("pid")));
            assert_eq!(config.listeners[0].address, PLAN.listener(number));
            assert_eq!(config.listeners[1].address, PLAN.websocket(number));
            assert!(config.listeners[1].websocket.is_some());
            assert_eq!(config.cluster.address, PLAN.cluster(number));
            assert_eq!(config.http.address, Some(PLAN.http(number)));
            assert_eq!(config.cluster.seeds.len(), 3);
        }
    }

    #[test]
    fn edited_configuration_is_not_overwritten() {
        let root = tempfile::tempdir().expect("a directory");
        let directory = ClusterDirectory::new(root.path());
        directory.prepare(PLAN, false).expect("made");
        fs::write(directory.configuration(2), "mine").expect("written");
        directory.prepare(PLAN, false).expect("again");
        assert_eq!(fs::read_to_string(directory.configuration(2)).expect("there"), "mine");
    }

    #[test]
    fn directory_can_be_locked_by_only_one_quartet_dev_at_a_time() {
        let root = tempfile::tempdir().expect("a directory");
        let held = ClusterDirectory::new(root.path()).lock().expect("free");
        let said = ClusterDirectory::new(root.path()).lock().expect_err("held").to_string();
        assert!(said.contains("another quartet dev runs on this directory"), "{said}");
        drop(held);
        ClusterDirectory::new(root.path()).lock().expect("free again");
    }

    #[test]
    fn last_log_line_is_the_last_non_empty_line() {
        let root = tempfile::tempdir().expect("a directory");
        let directory = ClusterDirectory::new(root.path());
        directory.prepare(PLAN, false).expect("made");
        assert_eq!(directory.last_log_line(1), None);
        let long = "x".repeat(10_000);
        fs::write(directory.log(1), format!("{long}\nerror: disk full\n\n")).expect("written");
        assert_eq!(directory.last_log_line(1), Some("error: disk full".into()));
    }
}
