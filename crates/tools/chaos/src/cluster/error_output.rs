//! Keeps the end of what a user's command writes to stderr.
//!
//! The command may start a broker in the background, which then logs there for longer than this program runs. A file would grow for ever,
//! and a closed pipe would kill the broker. So `tail` reads the pipe to its end.

use std::process::Stdio;
use std::time::Duration;

use tokio::io::AsyncReadExt;
use tokio::process::{ChildStdout, Command};
use tokio::time::timeout;

/// Enough bytes for an error message.
const KEPT: &str = "2000";

/// How long the output of a command that has ended may take to arrive. A process that it has left behind can keep the pipe open.
const LAST_BYTES: Duration = Duration::from_secs(1);

pub(super) struct ErrorOutput(Option<ChildStdout>);

impl ErrorOutput {
    /// Also returns the stderr for the command. On a system without `tail`, that is discarded.
    pub(super) fn open() -> (Stdio, Self) {
        let mut reader = Command::new("tail");
        reader.args(["-c", KEPT]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        // In its own group, it outlives a Ctrl-C as the broker does.
        let (input, output) =
            reader.process_group(0).spawn().map_or((None, None), |reader| (reader.stdin, reader.stdout));
        (input.and_then(|input| input.try_into().ok()).unwrap_or_else(Stdio::null), Self(output))
    }

    pub(super) async fn end(self) -> String {
        let mut bytes = Vec::new();
        if let Some(mut output) = self.0 {
            timeout(LAST_BYTES, output.read_to_end(&mut bytes)).await.ok();
        }
        String::from_utf8_lossy(&bytes).into_owned()
    }
}
