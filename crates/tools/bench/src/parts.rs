//! Starts the benchmark's threads or processes (its *parts*), lets them begin together, and merges their results.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use crate::options::Options;
use crate::outcome::Outcome;
use crate::part::{self, PartNews};
use crate::progress::{Progress, Sample};
use crate::{Error, Report};

/// A handle to a running benchmark thread or process. Dropping it closes the socket, which stops that thread or process.
struct RunningPart {
    socket: OwnedWriteHalf,
    sample: Sample,
}

/// Runs the benchmark in its threads or processes, and merges their results. An error in one stops all.
pub(crate) async fn run(options: &Options) -> Result<Report, Error> {
    // Keep Ctrl-C from killing the process: each benchmark thread or process handles it itself, and still reports its result here.
    let _interrupt =
        signal(SignalKind::interrupt()).map_err(|source| Error::System { what: "signals", source })?;
    let (tell, mut news) = mpsc::channel(1);
    let mut parts = Vec::new();
    for number in 0..options.parts() {
        let socket = start(options, number)
            .map_err(|source| Error::System { what: "a thread or a process", source })?;
        let (reader, socket) = socket.into_split();
        tokio::spawn(listen(reader, parts.len(), tell.clone()));
        parts.push(RunningPart { socket, sample: Sample::default() });
    }
    drop(tell);
    let (mut progress, mut samples, mut connected) = (Progress::new(options), 0, 0);
    let mut outcomes: Vec<Outcome> = Vec::new();
    while let Some((number, news)) = news.recv().await {
        match news {
            PartNews::Progress(sample) => {
                parts[number].sample = sample;
                samples += 1;
                if samples + outcomes.len() >= parts.len() {
                    samples = 0;
                    progress.show(parts.iter().map(|part| &part.sample).fold(Sample::default(), Sample::add));
                }
            }
            PartNews::Connected => {
                connected += 1;
                for part in parts.iter_mut().filter(|_| connected == options.parts()) {
                    // Ignore a write error: `listen` reports a thread or process that has ended.
                    part.socket.write_u8(0).await.ok();
                }
            }
            PartNews::Done(outcome) => outcomes.push(*outcome.map_err(Error::Part)?),
        }
    }
    let all = outcomes.into_iter().reduce(Outcome::add);
    all.map(|all| all.report(options)).ok_or_else(|| Error::Part("the load has no part".to_owned()))
}

fn start(options: &Options, number: u32) -> io::Result<tokio::net::UnixStream> {
    let (ours, theirs) = UnixStream::pair()?;
    let thread = std::thread::Builder::new().name("bench".to_owned());
    if number > 0 && options.processes > 1 {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(std::env::args_os().skip(1)).arg(format!("--part={number}"));
        let mut process = command.stdin(OwnedFd::from(theirs)).spawn()?;
        thread.spawn(move || process.wait())?;
    } else {
        let options = options.of_part(number);
        thread.spawn(move || part::run(&options, theirs))?;
    }
    ours.set_nonblocking(true)?;
    tokio::net::UnixStream::from_std(ours)
}

/// Forwards the messages of benchmark thread or process `number` to `tell`. The last message is always `Done`.
async fn listen(socket: OwnedReadHalf, number: usize, tell: mpsc::Sender<(usize, PartNews)>) {
    let mut lines = BufReader::new(socket).lines();
    loop {
        let news = lines.next_line().await.ok().flatten().and_then(|line| serde_json::from_str(&line).ok());
        let silent = || {
            PartNews::Done(Err(format!(
                "thread or process {} of the load has ended without a result",
                number + 1
            )))
        };
        let news = news.unwrap_or_else(silent);
        let is_last = matches!(news, PartNews::Done(_));
        if tell.send((number, news)).await.is_err() || is_last {
            return;
        }
    }
}
