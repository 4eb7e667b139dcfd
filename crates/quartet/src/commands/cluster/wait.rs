//! `quartet cluster wait`: blocks until all nodes serve clients, or until one can stop.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use quartet_admin::members::{self, Member, Tally};
use quartet_units::{Span, parse_span};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout_at};

use crate::commands::target::Target;

/// Wait until all nodes of a cluster serve clients
///
/// The command also waits for --dir to be created, so a script can run it right after `quartet dev`, and for
/// new members to become voters, for example after a restore. It ignores the alarms that `quartet status`
/// shows, such as a full queue. A standby node counts as ready once it replicates the log.
///
/// With --can-stop it waits instead until the other voters can serve without that node. That is the check of
/// `quartet drain`: run it before you stop a node in another way, such as with systemctl.
///
/// Exit codes: 0 all nodes serve, or the node can stop; 1 timed out.
///
/// Examples:
///   quartet cluster wait --dir ./quartet-dev
///   quartet cluster wait --address 127.0.0.1:2884 --timeout 5s
///   quartet cluster wait --can-stop node-2 && sudo systemctl restart quartet
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: Target,

    /// Wait until this node can be stopped safely, instead of waiting until all nodes serve clients
    #[arg(long, value_name = "NODE")]
    can_stop: Option<String>,

    /// How long to wait, such as 500ms, 60s or 2min
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_span)]
    timeout: Span,
}

/// The pause between two status requests. It can be short, because they cost a node next to nothing.
const PAUSE: Duration = Duration::from_millis(100);

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let deadline = Instant::now() + arguments.timeout.0;
    let mut obstacle = "no node has answered in time".to_owned();
    loop {
        let addresses = arguments.target.addresses();
        // A round that the deadline interrupts tells nothing, so the result of the round before it stays.
        if let Ok(addresses) = &addresses
            && let Ok(members) = timeout_at(deadline, members::ask(addresses)).await
        {
            let verdict = match &arguments.can_stop {
                Some(name) => check_stop(&members, name),
                None => check_all_serve(&members),
            };
            match verdict {
                Ok(said) => {
                    let serving = Vec::from_iter(
                        members.iter().filter(|member| member.serving()).map(|member| &member.name),
                    );
                    return arguments
                        .target
                        .print(&json!({ "serving": serving, "can_stop": arguments.can_stop }), |_| said);
                }
                Err(why) => obstacle = why,
            }
        }
        if Instant::now() + PAUSE >= deadline {
            addresses?;
            anyhow::bail!("after {}: {obstacle}", arguments.timeout);
        }
        sleep(PAUSE).await;
    }
}

/// Says how many nodes serve, or else what is missing.
fn check_all_serve(members: &[Member]) -> Result<String, String> {
    if members.iter().any(|member| member.fault().is_some()) || !without_vote(members).is_empty() {
        return Err(unready(members));
    }
    let serving = members.iter().filter(|member| member.serving()).count();
    let plural = if serving == 1 { "node serves" } else { "nodes serve" };
    Ok(format!("{serving} {plural}"))
}

/// Says that the node `name` can stop, or else why not.
fn check_stop(members: &[Member], name: &str) -> Result<String, String> {
    let roster = members::roster(members);
    if roster.is_empty() {
        return Err(unready(members));
    }
    // A node that was renamed keeps its first name in the membership.
    let answering = members.iter().flat_map(|member| &member.status).filter(|node| node.name == name);
    let named = roster.iter().filter(|known| known.name == name).map(|known| known.node_id);
    let mut ids = answering.map(|node| node.node_id).chain(named);
    let Some(known) = ids.find_map(|id| roster.iter().find(|known| known.node_id == id)) else {
        return Err(format!("no member is called {name}; see quartet cluster status"));
    };
    match Tally::from_members(members).check_stop(known.node_id) {
        Ok(()) => Ok(format!("{name} can stop")),
        Err(shortfall) => Err(format!("without {name} nothing would be acknowledged: {shortfall}")),
    }
}

/// The names of the members that should become voters, but that some serving node still lists as learners.
fn without_vote(members: &[Member]) -> BTreeSet<&str> {
    let known = members
        .iter()
        .flat_map(|member| &member.status)
        .filter(|node| node.serving)
        .flat_map(|node| &node.members);
    known.filter(|known| !known.voter && !known.stays_learner).map(|known| known.name.as_str()).collect()
}

/// The nodes that do not serve or vote, each with the reason.
fn unready(members: &[Member]) -> String {
    let without_vote = without_vote(members);
    let faults = members.iter().filter_map(|member| match &member.status {
        Err(error) => Some(format!("{} {error}", member.name)),
        Ok(_) => member
            .fault()
            .or_else(|| without_vote.get(&*member.name).map(|name| format!("{name} has no vote yet"))),
    });
    faults.collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::cluster::sample::{down, member};
    use quartet_admin::nodes::{KnownMember, Role};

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
    }

    #[test]
    fn wait_includes_a_learners_promotion_unless_it_is_meant_to_stay_a_learner() {
        let mut members = [member(1, Role::Leader), member(2, Role::Learner), member(3, Role::Learner)];
        let learner = |name: &str, stays_learner| KnownMember {
            name: name.into(),
            stays_learner,
            ..Default::default()
        };
        members[0].status.as_mut().expect("it answers").members =
            vec![learner("node-2", false), learner("node-3", true)];
        assert_eq!(unready(&members), "node-2 has no vote yet");
    }
}
