//! Keeps the beginning of what a user's command writes to stderr.
//!
//! The command may start a broker in the background, which then logs there for longer than this program runs. A file would grow for ever,
//! and a closed pipe would kill the broker. So a small process of its own reads the pipe to its end.

use std::io;
use std::process::Stdio;
use std::time::Duration;

use tokio::io::AsyncReadExt;
use tokio::process::{ChildStdout, Command};
use tokio::time::timeout;

/// Passes on enough bytes for an error message, and discards the rest.
const READER: &str = "dd bs=1 count=2000; exec cat >/dev/null";

/// How long the output of a command that has ended may take to arrive. A process that it has left behind can keep the pipe open.
const LAST_BYTES: Duration = Duration::from_secs(1);

pub(super) struct ErrorOutput(ChildStdout);

impl ErrorOutput {
    /// Also returns the stderr for the command.
    pub(super) fn open() -> io::Result<(Stdio, Self)> {
        let mut reader = Command::new("sh");
        reader.args(["-c", READER]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        // In its own group, it outlives a Ctrl-C as the broker does.
        let reader = reader.process_group(0).spawn()?;
        let (input, output) = reader.stdin.zip(reader.stdout).ok_or(io::ErrorKind::BrokenPipe)?;
        Ok((input.try_into()?, Self(output)))
    }

    pub(super) async fn beginning(mut self) -> String {
        let mut bytes = Vec::new();
        timeout(LAST_BYTES, self.0.read_to_end(&mut bytes)).await.ok();
        String::from_utf8_lossy(&bytes).into_owned()
    }
}
