//! One *part* of a benchmark run: a thread or process with its own clients and topics. It reports to the main thread in lines of JSON.
//!
//! ```text
//!   part ─► Progress, each second    Connected ─► ◄─ one byte, when all have connected    Done
//! ```

use std::io;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::Notify;
use tokio::task::LocalSet;
use tokio::time::{Instant, interval_at};

use crate::options::Options;
use crate::outcome::Outcome;
use crate::progress::Sample;
use crate::run::LoadRun;

/// A message from a benchmark thread or process to the main thread.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum PartNews {
    Progress(Sample),
    Connected,
    Done(Result<Box<Outcome>, String>),
}

/// A barrier that lets all benchmark threads or processes begin together, once their clients have connected.
#[derive(Default)]
pub(crate) struct Start {
    connected: Notify,
    go: Notify,
}

impl Start {
    /// Waits until the clients of all parts have connected.
    pub(crate) async fn wait(&self) {
        self.connected.notify_one();
        self.go.notified().await;
    }
}

/// Runs one share of the benchmark on this thread, and reports over `socket`. Stops at once when the other end of `socket` is closed.
pub(crate) fn run(options: &Options, socket: UnixStream) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    socket.set_nonblocking(true)?;
    LocalSet::new().block_on(&runtime, async {
        let (mut socket, start) = (tokio::net::UnixStream::from_std(socket)?, Start::default());
        let outcome = match LoadRun::new(options) {
            Ok(run) => {
                let (state, second) = (run.state(), Duration::from_secs(1));
                let mut ticks = interval_at(Instant::now() + second, second);
                let mut running = Box::pin(run.run(&start));
                loop {
                    tokio::select! {
                        outcome = &mut running => break outcome,
                        () = start.connected.notified() => say(&mut socket, &PartNews::Connected).await?,
                        byte = socket.read_u8() => byte.map(|_| start.go.notify_one())?,
                        _ = ticks.tick(), if !options.quiet => say(&mut socket, &PartNews::Progress(Sample::take(&state))).await?,
                    }
                }
            }
            Err(error) => Err(error),
        };
        say(&mut socket, &PartNews::Done(outcome.map(Box::new).map_err(|error| error.to_string()))).await
    })
}

async fn say(socket: &mut tokio::net::UnixStream, news: &PartNews) -> io::Result<()> {
    socket.write_all((serde_json::to_string(news)? + "\n").as_bytes()).await
}
