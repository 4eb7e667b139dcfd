//! Runs a third-party program in the background of a test, and collects its output lines. For a Rust library, the program is a task in this
//! process.

use std::future::Future;
use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result, bail, ensure};
use quartet_tests::{Delivery, History, eventually};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, BufReader};
use tokio::process::{Child, ChildStdin, Command};
use tokio::task::JoinHandle;

use crate::clients::CLIENT_LIMIT;

/// How many of the last output lines are shown when waiting for a line times out.
const SHOWN: usize = 30;

type Said = Arc<Mutex<Vec<String>>>;

/// A program that runs in the background of a test, with its output so far. Dropping this value stops the program.
pub(crate) struct Beside {
    name: String,
    said: Said,
    runs: Runs,
}

enum Runs {
    Process(Child),
    Here(JoinHandle<()>),
}

impl Drop for Runs {
    fn drop(&mut self) {
        if let Self::Here(task) = self {
            task.abort();
        }
    }
}

/// The handle through which an in-process task writes its output lines.
#[derive(Clone)]
pub(crate) struct Say(Said);

impl Say {
    pub(crate) fn line(&self, line: impl Into<String>) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(line.into());
    }
}

impl Beside {
    /// Starts `command` in the background, and collects its stdout and stderr.
    pub(crate) fn start(name: impl Into<String>, command: &mut Command) -> Result<Self> {
        Self::spawn(name.into(), command.stdin(Stdio::null()))
    }

    /// Like `start`, but also returns a pipe to the program's stdin.
    pub(crate) fn with_input(name: &str, command: &mut Command) -> Result<(Self, ChildStdin)> {
        let mut beside = Self::spawn(name.to_owned(), command.stdin(Stdio::piped()))?;
        let Runs::Process(process) = &mut beside.runs else { bail!("{name} is no process") };
        let input = process.stdin.take().context("no stdin")?;
        Ok((beside, input))
    }

    fn spawn(name: String, command: &mut Command) -> Result<Self> {
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn().with_context(|| format!("{name} cannot be started"))?;
        let said = Said::default();
        hear(process.stdout.take().context("no stdout")?, &said);
        hear(process.stderr.take().context("no stderr")?, &said);
        Ok(Self { name, said, runs: Runs::Process(process) })
    }

    /// Runs `program` as a task in this process rather than as a child process.
    pub(crate) fn here<F>(name: impl Into<String>, program: impl FnOnce(Say) -> F) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let said = Said::default();
        let task = tokio::spawn(program(Say(Arc::clone(&said))));
        Self { name: name.into(), said, runs: Runs::Here(task) }
    }

    /// All lines that the program has written so far.
    pub(crate) fn said(&self) -> Vec<String> {
        self.said.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Applies `read` to the output lines, newest first, and returns the first result that is `Some`.
    pub(crate) fn last<T>(&self, read: impl Fn(&str) -> Option<T>) -> Option<T> {
        self.said.lock().unwrap_or_else(PoisonError::into_inner).iter().rev().find_map(|line| read(line))
    }

    /// The number of output lines that contain `words`.
    pub(crate) fn times(&self, words: &str) -> usize {
        self.said().iter().filter(|line| line.contains(words)).count()
    }

    /// Waits until at least `times` output lines contain `words`.
    pub(crate) async fn says(&self, words: &str, times: usize) -> Result<()> {
        eventually(&format!("{} says {words:?} {times} times", self.name), CLIENT_LIMIT, || async {
            if self.times(words) >= times {
                return Ok(Some(()));
            }
            let said = self.said();
            bail!("it said {:#?}", &said[said.len().saturating_sub(SHOWN)..])
        })
        .await
    }

    /// Fails if the program has exited.
    pub(crate) fn runs(&mut self) -> Result<()> {
        let ended = match &mut self.runs {
            Runs::Process(process) => process.try_wait()?.map(|status| status.to_string()),
            Runs::Here(task) => task.is_finished().then(|| "its task".to_owned()),
        };
        ensure!(ended.is_none(), "{} ended with {ended:?}: {:#?}", self.name, self.said());
        Ok(())
    }
}

/// Spawns a task that appends each line of `output` to `said`.
fn hear(output: impl AsyncRead + Unpin + Send + 'static, said: &Said) {
    let say = Say(Arc::clone(said));
    let mut lines = BufReader::new(output).lines();
    tokio::spawn(async move {
        while let Ok(Some(line)) = lines.next_line().await {
            say.line(line);
        }
    });
}

/// Converts a program's output, one payload per line, into a `History` that can be checked for loss and duplicates.
pub(crate) fn history<'a>(lines: impl IntoIterator<Item = &'a str>) -> History {
    let delivery = |line: &str| Delivery {
        topic: String::new(),
        payload: line.as_bytes().to_vec(),
        qos: 0,
        id: None,
        dup: false,
    };
    History::of(&lines.into_iter().map(delivery).collect::<Vec<_>>())
}
