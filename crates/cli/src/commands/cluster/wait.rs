//! `quartet cluster wait`.

use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use quartet_admin::members::{self, Member};
use quartet_units::{Span, parse_span};
use tokio::time::{Instant, sleep, timeout_at};

use crate::commands::target::Target;

/// Wait until all nodes of a cluster serve clients
///
/// It also waits for a --dir that does not exist yet, so a script can run it right after `quartet dev`.
///
/// Exit codes: 0 all nodes serve; 1 some do not in time.
///
/// Examples:
///   quartet cluster wait --dir ./quartet-dev
///   quartet cluster wait --address 127.0.0.1:2884 --timeout 5s
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: Target,

    /// How long to wait, as 500ms, 60s or 2min
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_span)]
    timeout: Span,
}

/// Pause between two questions. Each costs a node next to nothing.
const PAUSE: Duration = Duration::from_millis(100);

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let deadline = Instant::now() + arguments.timeout.0;
    let mut last: anyhow::Result<Vec<Member>>;
    loop {
        last = match arguments.target.addresses() {
            Err(error) => Err(error),
            Ok(addresses) => match timeout_at(deadline, members::ask(&addresses)).await {
                Ok(members) if members.iter().all(Member::serving) => {
                    let mut out = anstream::stdout().lock();
                    let plural = if members.len() == 1 { "node serves" } else { "nodes serve" };
                    writeln!(out, "{} {plural}", members.len())?;
                    return Ok(ExitCode::SUCCESS);
                }
                Ok(members) => Ok(members),
                Err(_) => Ok(Vec::new()),
            },
        };
        if Instant::now() + PAUSE >= deadline {
            break;
        }
        sleep(PAUSE).await;
    }
    anyhow::bail!("after {}: {}", arguments.timeout, unready(&last?));
}

/// The nodes that do not serve, each with the reason.
fn unready(members: &[Member]) -> String {
    if members.is_empty() {
        return "no node has answered in time".to_owned();
    }
    let faults = members.iter().filter_map(|member| match &member.status {
        Err(error) => Some(format!("{} {error}", member.name)),
        Ok(_) => member.fault(),
    });
    faults.collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::cluster::sample::{down, member};
    use quartet_admin::nodes::Role;

    #[test]
    fn nodes_that_do_not_serve_are_named_with_the_reason() {
        let mut stopped = member(2, Role::Follower);
        if let Ok(status) = &mut stopped.status {
            status.serving = false;
            status.not_serving_reason = "no leader is heard".into();
        }
        assert_eq!(
            unready(&[member(1, Role::Leader), stopped, down(3)]),
            "node-2 does not serve (no leader is heard); node-3 does not answer on 127.0.0.1:2886: connection refused \
             (is its process running?)"
        );
        assert_eq!(unready(&[]), "no node has answered in time");
    }
}
