//! `quartet`: one program for the server, for a local cluster, and for the tools that inspect and change clusters.
//!
//! `commands` has a file for each command. The other modules are shared by several commands: `dev` runs a local cluster behind a
//! `balancer`, `certificate` creates and describes certificates, `cluster_file` reads and writes the file of `quartet apply`, and `system`
//! holds the code that differs between Linux and macOS. The server itself is the crate `quartet-node`.

mod balancer;
mod build_kind;
mod certificate;
mod cluster_file;
mod commands;
mod dev;
mod input_file;
mod new_file;
mod system;
mod test_aids;

use std::io::{ErrorKind, Write};
use std::process::ExitCode;

fn main() -> ExitCode {
    let as_mosquitto = commands::dialect::run_as_mosquitto();
    let error = match as_mosquitto.unwrap_or_else(|| commands::Arguments::of_process().run()) {
        Ok(code) => return code,
        Err(error) => error,
    };
    if let Some(usage) = error.downcast_ref::<clap::Error>() {
        usage.exit();
    }
    if error.is::<commands::plan::DryRunEnded>() {
        return ExitCode::SUCCESS;
    }
    // A broken pipe is not a failure: the process reading our output has exited, as in `quartet sub … | head -1`.
    if error.downcast_ref::<std::io::Error>().is_some_and(|error| error.kind() == ErrorKind::BrokenPipe) {
        return ExitCode::SUCCESS;
    }
    let mut out = anstream::stderr().lock();
    let style = commands::style::BAD;
    for line in with_causes(&error).lines() {
        if writeln!(out, "{style}error:{style:#} {line}").is_err() {
            break;
        }
    }
    ExitCode::FAILURE
}

/// Formats an error followed by its causes, omitting any cause that the text already contains.
fn with_causes(error: &anyhow::Error) -> String {
    error.chain().skip(1).fold(error.to_string(), |text, cause| {
        let cause = cause.to_string();
        if text.contains(&cause) { text } else { format!("{text}: {cause}") }
    })
}

#[cfg(test)]
mod tests {
    use anyhow::{Context, anyhow};

    #[test]
    fn cause_already_quoted_in_an_error_is_not_repeated() {
        let error =
            Err::<(), _>(anyhow!("disk full")).context("log: disk full").context("node-1").expect_err("one");
        assert_eq!(super::with_causes(&error), "node-1: log: disk full");
    }
}
