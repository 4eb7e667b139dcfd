//! A node's process, started as `quartet server` starts it: from a configuration file.

pub mod addresses;
pub(crate) mod configuration;
mod preparation;

use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use futures::FutureExt;
use quartet_configuration::{Config, Overrides};
use quartet_node::{Error, Handle};
use quartet_operators::admin;
use quartet_operators::reload::Reload;
use tokio::sync::oneshot;

use crate::history;
use crate::process::fail;
use crate::world::machine::Machine;
use crate::world::{disk, network, now, threads};
pub use configuration::Configuration;
pub use preparation::Preparation;

/// The port for clients that connect directly.
pub const MQTT_PORT: u16 = 1883;
/// The port for the balancer, which sends a PROXY header.
pub const PROXIED_PORT: u16 = 1884;
/// The port for clients with WebSockets.
pub const WEBSOCKET_PORT: u16 = 8083;

/// A machine with a node installed.
pub struct Node {
    /// The machine, which also names the node.
    pub machine: Machine,
    /// What the operator has configured.
    pub configuration: Configuration,
    /// Whether the disk is the one that the cluster expects. It is not if it was wiped or set back, or the node is no member.
    pub has_own_disk: bool,
    /// Why the last process has ended by itself.
    pub failure: Option<Error>,
    /// The next process does not apply messages to this topic, as if its memory had failed.
    pub diverges_on: Option<String>,
    process: Option<Process>,
}

struct Process {
    /// Set once the node has opened its disk.
    handle: Arc<OnceLock<Handle>>,
    /// Dropping it is SIGTERM.
    keep_running: Option<oneshot::Sender<()>>,
    exit: oneshot::Receiver<Result<(), Error>>,
}

impl Node {
    /// Writes the configuration, and makes an empty data directory.
    pub(crate) fn install(machine: Machine, configuration: Configuration) -> Self {
        let node = Self {
            machine,
            has_own_disk: configuration.seeds.contains(&machine),
            configuration,
            failure: None,
            diverges_on: None,
            process: None,
        };
        fs::create_dir_all(node.path("data")).expect("a temporary directory");
        node.write_configuration();
        node
    }

    /// Writes the file with the present addresses. The next process reads it.
    pub fn write_configuration(&self) {
        fs::write(self.path("quartet.toml"), self.configuration.text(self.machine))
            .expect("a temporary directory");
    }

    /// A file or directory on this machine. The node's disk is `data`.
    pub fn path(&self, name: &str) -> PathBuf {
        PathBuf::from(self.machine.to_string()).join(name)
    }

    /// Starts the process, unless it runs.
    pub fn start(&mut self) {
        self.start_after(None);
    }

    /// The same, after a change to the disk.
    pub fn start_after(&mut self, preparation: Option<Preparation>) {
        if self.runs() {
            return;
        }
        let (machine, file) = (self.machine, self.path("quartet.toml"));
        let ((keep_running, stop), (exited, exit)) = (oneshot::channel(), oneshot::channel());
        let handle = Arc::<OnceLock<Handle>>::default();
        (self.failure, self.process) =
            (None, Some(Process { handle: Arc::clone(&handle), keep_running: Some(keep_running), exit }));
        machine.change(|hardware| (hardware.has_power, hardware.started) = (true, now()));
        let diverges_on = self.diverges_on.take();
        let first_cluster_version = self.configuration.first_cluster_version;
        machine.enter(threads::start_runtime).1.spawn(async move {
            let config = Config::load(&file, Overrides::default()).unwrap_or_else(|error| panic!("{error}"));
            let reload = Arc::new(Reload::new(file, Vec::new(), &config, Box::new(drop)));
            let services = |node: Handle| {
                reload.attach(handle.get_or_init(|| node.clone()).clone());
                tokio::spawn(note_breaks_in_service(machine, node.clone()));
                admin::services(node, reload)
            };
            let mut config = config.for_node();
            config.replica.diverge_on_topic = diverges_on;
            config.replica.first_cluster_version = first_cluster_version;
            if let Some(preparation) = preparation
                && let Err(error) = preparation.run(&config.replica).await
            {
                fail("the manual's steps succeed", format!("{machine}: {error}"));
            }
            exited.send(quartet_node::run(config, services, stop.map(drop)).await).ok();
        });
    }

    /// Whether it has a process.
    pub fn runs(&self) -> bool {
        self.process.is_some()
    }

    /// Whether its process runs, and was not told to stop.
    pub fn stays(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.keep_running.is_some())
    }

    /// Asks the running node what its HTTP server would answer. A paused node answers nothing.
    pub fn ask<T>(&self, question: impl FnOnce(&Handle) -> T) -> Option<T> {
        let handle = self.process.as_ref()?.handle.get()?;
        (!threads::is_held(self.machine)).then(|| self.machine.enter(|| question(handle)))
    }

    /// Whether `/readyz` succeeds.
    pub fn is_ready(&self) -> bool {
        self.ask(|node| node.probes.is_ready()) == Some(true)
    }

    /// The sum of the samples of `/metrics` whose line begins with `name`.
    pub fn metric(&self, name: &str) -> u64 {
        let text = self.ask(|node| node.metrics_text(&node.replica.status())).unwrap_or_default();
        text.lines()
            .filter(|line| line.starts_with(name))
            .filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok())
            .sum()
    }

    /// Sends SIGTERM.
    pub fn stop(&mut self) {
        if let Some(process) = &mut self.process {
            // The node reports this itself only after it has closed its clients, and a pause can come between the two.
            history::note_break_in_service(self.machine);
            process.keep_running = None;
        }
    }

    /// Sends SIGKILL. The kernel closes the sockets, and keeps what was written.
    pub fn kill(&mut self) {
        let Some(process) = self.process.take() else { return };
        history::note_break_in_service(self.machine);
        threads::kill(self.machine, move || {
            // The parts of a node hold each other, and so the locks of its databases. The first step of `abort` lets go of them.
            if let Some(node) = process.handle.get() {
                let runtime = node.replica.runtime();
                let _entered = runtime.enter();
                node.replica.abort().now_or_never();
            }
        });
    }

    /// Cuts the power. Peers hear nothing, and the disk loses what was not synced.
    pub fn cut_power(&mut self) {
        self.kill();
        self.machine.change(|hardware| hardware.has_power = false);
        network::forget_sockets(self.machine);
        disk::lose_unsynced(&self.path("data")).expect("a temporary directory");
    }

    /// Kills the process, and empties its disk.
    pub fn wipe(&mut self) {
        self.kill();
        self.has_own_disk = false;
        disk::wipe(&self.path("data")).expect("a temporary directory");
    }

    /// Takes a snapshot of the disk.
    pub fn take_snapshot(&self) {
        disk::snapshot(&self.path("data"), &self.path("snapshot")).expect("a temporary directory");
    }

    /// Kills the process, and sets its disk back to the snapshot.
    pub fn set_back(&mut self) {
        self.wipe();
        disk::snapshot(&self.path("snapshot"), &self.path("data")).expect("a snapshot");
    }

    /// The files of the backlogs.
    pub(crate) fn message_files(&self) -> Vec<PathBuf> {
        let all = disk::tree(&self.path("data/checkpoints")).unwrap_or_default().into_keys();
        all.filter(|path| {
            path.parent().is_some_and(|parent| parent.ends_with("backlog"))
                && path.extension().is_some_and(|ending| ending != "part")
        })
        .collect()
    }

    /// Notices if the process has ended by itself.
    pub(crate) fn reap(&mut self) {
        if let Some(Ok(result)) = self.process.as_mut().map(|process| process.exit.try_recv()) {
            self.failure = result.err();
            tracing::info!(
                error = self.failure.as_ref().map(ToString::to_string),
                "{} has exited",
                self.machine
            );
            self.kill();
            if let Some(Error::Replica(error)) = &self.failure
                && let Some(preparation) = Preparation::after(error)
            {
                self.start_after(Some(preparation));
            }
        }
    }
}

async fn note_breaks_in_service(machine: Machine, node: Handle) {
    let mut serving = node.replica.serving();
    while serving.changed().await.is_ok() {
        history::note_break_in_service(machine);
    }
}
