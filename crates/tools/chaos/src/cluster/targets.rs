//! Brokers that are already running (`--targets`): their addresses, and the shell commands that inject and undo faults.
//!
//! In a command, `{node}` stands for the node's number (from 1), `{address}` for its `host:port`, and `{host}` and `{port}` for the two
//! parts. The command is run with `sh -c`, and must terminate.

use std::process::Stdio;
use std::time::Duration;

use clap::Args;
use quartet_client::{Login, Target, TargetFlags};
use tokio::process::Command;
use tokio::time::timeout;

use super::error_output::ErrorOutput;
use crate::Error;
use crate::brokers::{Abilities, BrokerAction, Brokers};
use crate::client::Dialer;

/// The timeout for a user's shell command that injects or undoes a fault.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// The commands; the doc comments of the fields are the help.
#[derive(Args, Clone, Debug, Default)]
pub struct TargetCommands {
    /// Command that kills a target; {node}, {address}, {host} and {port} are replaced, and sh runs it
    #[arg(long, value_name = "CMD", requires = "targets")]
    pub kill: Option<String>,

    /// Command that starts a killed target. It must return, so add & if the broker runs in the foreground
    #[arg(long, value_name = "CMD", requires = "targets")]
    pub start: Option<String>,

    /// Command that stops a target gracefully and waits for it to exit, for rolling restarts [default: that of --kill]
    #[arg(long, value_name = "CMD", requires = "start")]
    pub stop: Option<String>,

    /// Command that suspends a target (SIGSTOP)
    #[arg(long, value_name = "CMD", requires_all = ["targets", "resume"])]
    pub pause: Option<String>,

    /// Command that resumes a suspended target (SIGCONT)
    #[arg(long, value_name = "CMD", requires = "pause")]
    pub resume: Option<String>,

    /// Command that cuts a target off from the other nodes
    #[arg(long, value_name = "CMD", requires_all = ["targets", "rejoin"])]
    pub isolate: Option<String>,

    /// Command that connects an isolated target to the other nodes again
    #[arg(long, value_name = "CMD", requires = "isolate")]
    pub rejoin: Option<String>,
}

/// Brokers that are already running: their addresses, and the shell commands for their faults.
#[derive(Clone, Debug)]
pub struct TargetBrokers {
    dialer: Dialer,
    commands: TargetCommands,
}

impl TargetBrokers {
    /// Validates the brokers' addresses and fault commands, and creates the targets.
    ///
    /// # Errors
    ///
    /// There is no address, an address or a flag is wrong, or a broker would be ended and not started, or the reverse.
    pub fn new(
        addresses: &[String],
        flags: &TargetFlags,
        login: Login,
        commands: TargetCommands,
    ) -> Result<Self, Error> {
        let targets: Result<_, _> = addresses.iter().map(|address| Target::new(address, flags)).collect();
        let targets = targets.map_err(|why| Error::Usage(format!("--targets: {why}")))?;
        if addresses.is_empty() {
            return Err(Error::Usage("--targets names no broker: write HOST:PORT,HOST:PORT,…".to_owned()));
        }
        if (commands.kill.is_some() || commands.stop.is_some()) != commands.start.is_some() {
            return Err(Error::Usage(
                "--start goes together with --kill or --stop: a broker that has ended must be started again"
                    .to_owned(),
            ));
        }
        Ok(Self { dialer: Dialer { targets, login }, commands })
    }

    fn run(&self, command: Option<&String>, node: usize) -> BrokerAction<'_> {
        let url = &self.dialer.targets[node].url;
        let host = if url.host.contains(':') { format!("[{}]", url.host) } else { url.host.clone() };
        let (address, port) = (format!("{host}:{}", url.port), url.port.to_string());
        let number = (node + 1).to_string();
        let command = command.map(|command| {
            let named = command.replace("{node}", &number).replace("{address}", &address);
            named.replace("{host}", &host).replace("{port}", &port)
        });
        Box::pin(async move {
            let command =
                command.ok_or_else(|| Error::Usage("there is no command for this fault".to_owned()))?;
            let failed = |said: String| Error::Command { command: command.clone(), said };
            let (stderr, errors) = ErrorOutput::open();
            let mut shell = Command::new("sh");
            shell.arg("-c").arg(&command).stdin(Stdio::null()).stdout(Stdio::null()).stderr(stderr);
            let status = shell.status();
            // `shell` holds the pipe open.
            drop(shell);
            match timeout(COMMAND_TIMEOUT, status).await {
                Ok(Ok(status)) if status.success() => Ok(()),
                Ok(Ok(status)) => Err(failed(match errors.end().await.trim() {
                    "" => format!("it ended with {status}; try it by hand"),
                    said => format!("it ended with {status}, and said: {said}"),
                })),
                Ok(Err(error)) => Err(failed(error.to_string())),
                Err(_) => Err(failed(format!(
                    "it did not end within {} s; let it start the broker in the background",
                    COMMAND_TIMEOUT.as_secs()
                ))),
            }
        })
    }
}

impl Brokers for TargetBrokers {
    fn addresses(&self) -> Vec<String> {
        self.dialer.targets.iter().map(|target| target.name.clone()).collect()
    }

    fn dialer(&self) -> Dialer {
        self.dialer.clone()
    }

    fn abilities(&self) -> Abilities {
        let kill = self.commands.kill.is_some();
        Abilities {
            kill,
            stop: self.commands.start.is_some(),
            pause: self.commands.pause.is_some(),
            isolate: self.commands.isolate.is_some(),
        }
    }

    fn kill(&self, node: usize) -> BrokerAction<'_> {
        self.run(self.commands.kill.as_ref(), node)
    }

    fn stop(&self, node: usize) -> BrokerAction<'_> {
        self.run(self.commands.stop.as_ref().or(self.commands.kill.as_ref()), node)
    }

    fn start(&self, node: usize) -> BrokerAction<'_> {
        self.run(self.commands.start.as_ref(), node)
    }

    fn pause(&self, node: usize) -> BrokerAction<'_> {
        self.run(self.commands.pause.as_ref(), node)
    }

    fn resume(&self, node: usize) -> BrokerAction<'_> {
        self.run(self.commands.resume.as_ref(), node)
    }

    fn isolate(&self, node: usize) -> BrokerAction<'_> {
        self.run(self.commands.isolate.as_ref(), node)
    }

    fn rejoin(&self, node: usize) -> BrokerAction<'_> {
        self.run(self.commands.rejoin.as_ref(), node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn placeholders_in_fault_commands_are_replaced_and_failures_are_reported() {
        let addresses = vec!["a:1".to_owned(), "ws://host:2/mqtt".to_owned()];
        let good = "test '{node} {address} {host} {port}' = '2 host:2 host 2'".to_owned();
        let commands = TargetCommands {
            kill: Some(good),
            start: Some("exit 3".to_owned()),
            ..TargetCommands::default()
        };
        let targets = TargetBrokers::new(&addresses, &TargetFlags::default(), Login::default(), commands)
            .expect("good");
        targets.kill(1).await.expect("the right values");
        targets.stop(1).await.expect("without --stop it kills");
        assert!(targets.kill(0).await.is_err(), "another node");
        let said = targets.start(1).await.expect_err("fails").to_string();
        assert_eq!(said, "\"exit 3\": it ended with exit status: 3; try it by hand");
    }

    #[tokio::test]
    async fn failed_command_is_quoted_and_what_it_has_started_can_log_on() {
        let directory = tempfile::tempdir().expect("a directory");
        let done = directory.path().join("done");
        let commands = TargetCommands {
            kill: Some("seq 10000 >&2; echo 'no pod {node}' >&2; false".to_owned()),
            start: Some(format!("(seq 100000 >&2 && touch '{}') &", done.display())),
            ..TargetCommands::default()
        };
        let targets =
            TargetBrokers::new(&["a:1".to_owned()], &TargetFlags::default(), Login::default(), commands)
                .expect("good");
        let said = targets.kill(0).await.expect_err("fails").to_string();
        assert!(said.ends_with("\n10000\nno pod 1") && said.len() < 2200, "{said}");
        targets.start(0).await.expect("it starts");
        let has_logged = async {
            while !done.exists() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(COMMAND_TIMEOUT, has_logged).await.expect("its stderr stays open");
    }

    #[test]
    fn invalid_addresses_and_kill_without_start_are_refused() {
        let new = |address: &str, kill: Option<&str>| {
            let commands = TargetCommands { kill: kill.map(str::to_owned), ..TargetCommands::default() };
            TargetBrokers::new(&[address.to_owned()], &TargetFlags::default(), Login::default(), commands)
                .map(drop)
        };
        assert!(new("localhost:1883", None).is_ok());
        assert!(new("localhost", None).is_err());
        assert!(new(":1883", None).is_err());
        assert!(new("localhost:0", None).is_err());
        assert!(new("localhost:1883", Some("true")).is_err(), "nothing to start it with");
        let planned = TargetCommands {
            stop: Some("x".to_owned()),
            start: Some("y".to_owned()),
            ..TargetCommands::default()
        };
        let targets =
            TargetBrokers::new(&["a:1".to_owned()], &TargetFlags::default(), Login::default(), planned);
        assert_eq!(targets.expect("good").abilities(), Abilities { stop: true, ..Abilities::default() });
    }
}
