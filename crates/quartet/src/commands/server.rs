//! `quartet server`: runs one broker node, and handles its signals and its shutdown.

mod pid_file;
mod preparation;

use std::future::pending;
use std::io::{ErrorKind, Read, stdin};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use clap::Args;
use quartet_configuration::{Config, Overrides};
use quartet_edge::limits::capacity::Capacity;
use quartet_edge::limits::open_files;
use quartet_edge::listener::ListenError;
use quartet_node as server;
use quartet_operators::reload::Reload;
use quartet_operators::{admin, logging};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;
use tracing::{info, warn};

use self::pid_file::PidFile;
use self::preparation::Preparation;
use super::config_file::ConfigFile;
use super::{import, ownership};
use crate::system::{self, port_holder};
use crate::test_aids;

/// Run one node
///
/// The settings come from four places, and a later one overrides those before it: defaults, FILE, the
/// environment (QUARTET__SECTION__KEY), and --set section.key=value. `quartet config print` shows the
/// result.
///
/// SIGTERM, Ctrl-C and `quartet drain` stop the node gracefully: it reports that it is not ready, hands
/// over the leadership, disconnects its clients, and stays a member. A second signal ends it at once.
/// After SIGHUP it reads its configuration again; the log says what has changed, and what needs a
/// restart.
///
/// Exit codes: 0 it was stopped; 1 it could not start, or stopped because of an error, with one line that
/// says why. If the disk delays the shutdown beyond limits.shutdown_timeout, the node kills itself, as after
/// a second signal (137 in a shell).
///
/// Examples:
///   quartet server --config /etc/quartet/quartet.toml
///   QUARTET__LOG__LEVEL=debug quartet server --config n1.toml --set limits.receive_maximum=100
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(flatten)]
    config: ConfigFile,

    /// Accept connections from other machines even if that lets anybody read or change data
    #[arg(long)]
    insecure: bool,

    /// Override a setting of the file and the environment, such as limits.receive_maximum=100
    #[arg(long, value_name = "SECTION.KEY=VALUE")]
    set: Vec<String>,

    /// Stop when standard input is closed: `quartet dev` holds the other end, and may be killed
    #[arg(long, hide = true)]
    until_stdin_closes: bool,

    /// Serve only operators until a byte arrives on standard input: `quartet dev` applies its file first
    #[arg(long, hide = true, requires = "until_stdin_closes")]
    hold_clients: bool,

    /// Do not wait for calls from an earlier cluster: `quartet dev` has just made this node's directory
    #[arg(long, hide = true, requires = "until_stdin_closes")]
    new_cluster: bool,
}

/// How long the runtime waits for remaining tasks after the node has stopped. They have nothing left to save.
const LAST_TASKS: Duration = Duration::from_secs(1);

/// The process kills itself this long after the node has stopped, so that a slow disk cannot delay the exit without limit. This includes
/// `LAST_TASKS`, and is less than the five seconds that operators are told to allow beyond `limits.shutdown_timeout`.
const LAST_WRITES: Duration = Duration::from_secs(4);

pub(crate) fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let mut set = arguments.set;
    if arguments.insecure {
        set.push("node.insecure=true".to_owned());
    }
    let file = arguments.config.path()?;
    let config = Config::load(&file, Overrides::of_process(&set))?;
    config.check_watched_files()?;
    if let Some((found, remedy)) = ownership::obstacle(&config.node.data_dir) {
        bail!("node.data_dir: {found}; {remedy}");
    }
    if arguments.config.config.is_none() {
        // `sudo quartet server` would leave files that the installed service cannot open.
        ownership::check(&config.node.data_dir)?;
    }
    let set_level = logging::start(&config.log);
    if let Some(switches) = test_aids::switches() {
        warn!("{switches}; {}", test_aids::REMEDY);
    }
    if let Some((caveat, remedy)) = system::CAVEAT {
        warn!("{caveat}; {remedy}");
    }
    let first_state = file.with_file_name(import::STATE);
    let reload = Arc::new(Reload::new(file, set, &config, set_level));
    let files = open_files::raise_limit();
    let wanted = u64::from(config.limits.capacity().or(Capacity::FIXED).connections);
    let connections = open_files::connections(files, wanted);
    if connections < wanted {
        warn!(
            "{files} open files are allowed, so this node accepts {connections} client connections and not {wanted} \
             (limits.maximum_connections); allow {} with LimitNOFILE (systemd) or ulimit -n",
            open_files::needed(wanted)
        );
    }
    let pid_file = config.node.pid_file.as_deref().map(PidFile::create).transpose()?;
    let runtime = client_runtime().context("the runtime")?;
    let result = runtime.block_on(async {
        let (first_byte, closed) = arguments.until_stdin_closes.then(watch_stdin).unzip();
        let stop = stop(closed)?;
        info!(node = config.node.name, version = env!("CARGO_PKG_VERSION"), "starting");
        reload_on_hangup(Arc::clone(&reload))?;
        #[cfg(target_os = "linux")]
        tokio::spawn(system::return_freed_memory());
        let services = |handle: server::Handle| {
            if let Some(Err(error)) = pid_file.as_ref().map(PidFile::take_over) {
                warn!("{error:#}");
            }
            if let Some(first_byte) = first_byte.filter(|_| arguments.hold_clients) {
                let life = Arc::clone(&handle.life);
                life.hold_clients();
                tokio::spawn(async move {
                    if first_byte.await.is_ok() {
                        life.release_clients();
                    }
                });
            }
            reload.attach(handle.clone());
            tokio::spawn(Arc::clone(&reload).watch());
            admin::services(handle, reload)
        };
        if let Some(preparation) = Preparation::due() {
            preparation.run(&config, &first_state).await?;
        }
        let site = &config.node.site;
        let mut config = config.for_node();
        config.replica.is_made_for_new_cluster = arguments.new_cluster;
        config.replica.first_state = Some(first_state);
        server::run(config, services, stop).await.map_err(|error| {
            let next = match &error {
                server::Error::Replica(error) => Preparation::after(error, site),
                _ => None,
            };
            next.map_or_else(|| with_holder(error), Preparation::start_anew)
        })?;
        info!("stopped");
        Ok(ExitCode::SUCCESS)
    });
    std::thread::spawn(|| {
        std::thread::sleep(LAST_WRITES);
        end_at_once();
    });
    runtime.shutdown_timeout(LAST_TASKS);
    result
}

/// Builds the Tokio runtime for client connections. It leaves one core to Raft's thread, because more threads than cores only add wake-ups.
/// While Raft is idle, the clients borrow that core (`spare_core.rs`).
fn client_runtime() -> std::io::Result<tokio::runtime::Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        builder.worker_threads((quartet_edge::system::usable_cores() - 1).max(1));
    }
    builder.enable_all().build()
}

/// Adds to an "address in use" error which process holds the port, if that is known.
fn with_holder(error: server::Error) -> anyhow::Error {
    match &error {
        server::Error::Listen(ListenError { what, address, source })
            if source.kind() == ErrorKind::AddrInUse =>
        {
            anyhow!(
                "{what} {address} is taken {}; end that process, or choose another address in the configuration",
                port_holder::describe(*address)
            )
        }
        _ => error.into(),
    }
}

/// Returns a future that resolves when the node should stop. A second signal ends the process at once. `quartet drain` does not count as
/// the first, because an orchestrator may send a signal after it.
fn stop(closed: Option<oneshot::Receiver<()>>) -> anyhow::Result<impl Future<Output = ()>> {
    let mut interrupt = signal(SignalKind::interrupt()).context("signals")?;
    let mut terminate = signal(SignalKind::terminate()).context("signals")?;
    let (stop, stopped) = oneshot::channel::<()>();
    tokio::spawn(async move {
        let why = tokio::select! {
            name = next_signal(&mut interrupt, &mut terminate) => name,
            () = async { match closed { Some(closed) => drop(closed.await), None => pending().await } } => {
                "quartet dev has ended"
            }
        };
        info!(why, "stopping; a second signal ends the process at once");
        drop(stop);
        next_signal(&mut interrupt, &mut terminate).await;
        end_at_once();
    });
    Ok(async move {
        // The stop is signalled by dropping the sender, so the result is ignored.
        drop(stopped.await);
    })
}

/// Kills the process without waiting for the disk, which already has everything that was acknowledged. `exit` alone would wait for
/// RocksDB's background writes. It is the fallback for PID 1 of a container, which cannot kill itself.
fn end_at_once() -> ! {
    let _killed = nix::sys::signal::raise(nix::sys::signal::Signal::SIGKILL);
    std::process::exit(1)
}

/// Reads the configuration again at each SIGHUP. The result is in the log.
fn reload_on_hangup(reload: Arc<Reload>) -> anyhow::Result<()> {
    let mut hangup = signal(SignalKind::hangup()).context("signals")?;
    tokio::spawn(async move {
        while hangup.recv().await.is_some() {
            let reload = Arc::clone(&reload);
            // Reload on a blocking thread, because it reads files. `Reload::now` logs the result itself.
            let _done = tokio::task::spawn_blocking(move || reload.now().is_ok()).await;
        }
    });
    Ok(())
}

async fn next_signal(interrupt: &mut Signal, terminate: &mut Signal) -> &'static str {
    tokio::select! {
        _ = interrupt.recv() => "SIGINT",
        _ = terminate.recv() => "SIGTERM",
    }
}

/// The first receiver gets a value when a byte arrives on standard input, and the second resolves when that is closed. This needs a thread,
/// since reading a pipe blocks; the thread ends with the process.
fn watch_stdin() -> (oneshot::Receiver<()>, oneshot::Receiver<()>) {
    let (arrived, first_byte) = oneshot::channel();
    let (closed, end) = oneshot::channel();
    std::thread::spawn(move || {
        let mut ignored = [0; 64];
        let mut arrived = Some(arrived);
        while matches!(stdin().lock().read(&mut ignored), Ok(1..)) {
            if let Some(arrived) = arrived.take() {
                arrived.send(()).ok();
            }
        }
        drop(closed);
    });
    (first_byte, end)
}
