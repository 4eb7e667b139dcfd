//! `quartet site promote`: makes a standby site the main site, by a switch-over or after the loss of the main site.

use std::io::Write;
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use clap::Args;
use futures::future::join_all;
use quartet_admin::Error;
use quartet_admin::members::{self, Health, Member};
use quartet_admin::nodes::{GetNode, Node, Role};
use quartet_admin::sites::{PromoteSite, PromoteWithout, ReplacedCluster, TakeOver};
use quartet_broker::Mutants;
use quartet_replica::sites::promotion::{Candidate, choose};
use quartet_units::{Span, parse_span};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::commands::calendar::date_and_time;
use crate::commands::cluster::change::ask_leader;
use crate::commands::target::Target;

/// Make a standby site the main site
///
/// While the main site is up, this is a switch-over: nothing is lost, and the old main site becomes the
/// standby. The same command switches back.
///
/// If the main site is lost, the command needs --accept-loss. The node with the newest log, in any site, then
/// starts a new cluster, and the command prints the time up to which its data is complete. First make sure
/// that no client can reach the old site: it is fenced only when it can talk to the new one. If nobody has
/// used the new cluster by then, and the old site has gone on, the new one yields instead.
///
/// If the command is interrupted, run it again.
///
/// Exit codes: 0 the site serves clients; 1 refused, or not finished in time.
///
/// Examples:
///   quartet site promote west
///   quartet site promote west --accept-loss --address 10.1.0.1:2883
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Name of the site (node.site)
    name: String,
    /// If the main site is lost, accept the loss of the messages that it had not replicated yet
    #[arg(long)]
    accept_loss: bool,
    /// Proceed without this node, which is down or whose log you do not want; may be repeated
    #[arg(long, value_name = "NODE")]
    without: Vec<String>,
    /// How long to wait until the site serves, such as 60s or 2min
    #[arg(long, value_name = "TIME", default_value = "10min", value_parser = parse_span)]
    timeout: Span,
    #[command(flatten)]
    target: Target,
}

/// The command fails if the site remains a standby for this long: either the site has yielded to the old main site, or another command has
/// reverted the promotion.
const TAKEN_BACK: Duration = Duration::from_secs(15);

/// Interval between polls of the nodes' status.
const PAUSE: Duration = Duration::from_millis(100);

pub(super) async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let Arguments { name, target, without, .. } = arguments;
    let mut members = target.members().await?;
    members::newest_of(&members).map_err(|error| anyhow!("{error}; ask a node of the site {name}"))?;
    let is_lost = matches!(Health::of(&members), Health::NoQuorum { .. }) || members::is_replaced(&members);
    let site = members::sites(&members)
        .into_iter()
        .find(|site| site.name == *name)
        .with_context(|| no_such_site(name, &members))?;
    if let Some(unknown) = without.iter().find(|name| members.iter().all(|member| member.name != **name)) {
        writeln!(anstream::stderr(), "warning: --without {unknown} names no member")?;
    }
    members.retain(|member| !without.contains(&member.name));
    let mut fork = None;
    if is_lost {
        fork = Some(take_over(arguments, &members, &site.nodes).await?);
    } else {
        match without.is_empty() {
            true => ask_leader(target, PromoteSite { name: name.clone() }).await?,
            false => {
                ask_leader(target, PromoteWithout { name: name.clone(), without: without.clone() }).await?
            }
        };
        if site.standby {
            target.output.say("the main site lives, so this is a switch-over that loses nothing")?;
        }
    }
    // Do not wait for unreachable nodes of other sites: they get their voting rights when they return.
    members.retain(|member| site.nodes.contains(&member.name) || (!is_lost && member.status.is_ok()));
    let awaited = Vec::from_iter(members.iter().map(|member| member.name.clone()));
    members.retain(|member| site.nodes.contains(&member.name));
    wait(arguments, &members, |nodes| {
        let known = &nodes.iter().find(|node| node.role() == Role::Leader)?.members;
        let mut awaited = known.iter().filter(|known| known.voter || awaited.contains(&known.name));
        let have_votes = awaited.all(|known| known.voter != known.stays_learner);
        (have_votes && nodes.iter().all(|node| node.serving)).then_some(())
    })
    .await?;
    let complete = fork.map(|fork| json!({ "time": date_and_time(fork.date), "index": fork.index }));
    Ok(target.output.print(&json!({ "main_site": name, "complete_up_to": complete }), |_| {
        format!("{name} is the main site")
    })?)
}

fn no_such_site(name: &str, members: &[Member]) -> String {
    let empty = members.iter().filter(|member| member.status.as_ref().is_ok_and(|node| node.applied == 0));
    let empty = Vec::from_iter(empty.map(|member| member.name.as_str())).join(", ");
    match members::roster(members).is_empty() && !empty.is_empty() {
        true => format!(
            "the disk of {empty} is empty, or still loading, so there is nothing to promote; ask a node that has data, or restore a backup"
        ),
        false => format!("no member is in the site {name:?}; quartet status lists the sites"),
    }
}

/// Returns up to where the new cluster has everything of the old one.
async fn take_over(
    arguments: &Arguments,
    members: &[Member],
    site: &[String],
) -> anyhow::Result<ReplacedCluster> {
    let name = &arguments.name;
    for Member { name, status, .. } in members.iter().filter(|member| site.contains(&member.name)) {
        match status {
            // An unreachable node may have the newest log, or may already be taking over after an earlier run of this command.
            Err(error) if !matches!(error, Error::OtherCluster(_)) => {
                bail!("{name} {error}; wait for it, or make sure that it is down and add --without {name}")
            }
            Ok(_) | Err(_) => {}
        }
    }
    let is_wanted =
        |member: &Member| site.contains(&member.name) && !member.status.as_ref().is_ok_and(Node::is_witness);
    let nodes = members
        .iter()
        .filter_map(|member| Some((member, member.status.as_ref().ok().filter(|node| node.applied > 0)?)));
    let candidates = nodes.map(|(member, node)| {
        (
            (member, node),
            Candidate { last: (node.last_log_term, node.last_log), is_wanted: is_wanted(member) },
        )
    });
    let (member, old) = choose(candidates, Mutants::default())
        .filter(|_| members.iter().any(is_wanted))
        .with_context(|| {
            format!("no node of {name} has both a log and listeners; name another site, or restore a backup")
        })?;
    ensure!(
        arguments.accept_loss,
        "most voters do not answer, and {} has everything up to {} UTC. Nothing was changed. If they are lost, keep all clients away \
         from them, and add --accept-loss",
        if is_wanted(member) { name } else { &member.name },
        date_and_time(old.date)
    );
    let asked = member.address.in_cluster(&old.cluster_id).ask(TakeOver { site: name.clone() }).await;
    asked.map_err(|error| match is_wanted(member) {
        true => anyhow!("{} {error}", member.name),
        false => anyhow!(
            "{0} has the newest log, and {error}; to do without that log, add --without {0}",
            member.name
        ),
    })?;
    let output = arguments.target.output;
    output.say(&format!("{} has the newest log, and takes over", member.name))?;
    let fork = wait(arguments, std::slice::from_ref(member), |nodes| {
        nodes
            .first()
            .filter(|node| node.serving || node.standing_by)?
            .predecessors
            .iter()
            .find(|fork| fork.cluster_id == old.cluster_id)
            .cloned()
    })
    .await?;
    output.say(&format!(
        "{} serves clients, and has everything up to {} UTC (entry {})",
        member.name,
        date_and_time(fork.date),
        fork.index
    ))?;
    output.say("links are paused, since they may send messages again: check their targets, then run quartet link resume")?;
    output.say("when the old site returns, run quartet site rejoin on each of its nodes")?;
    Ok(fork)
}

/// Polls the nodes in `site` until `found` returns a value. Other nodes are not polled, because each request to a lost site would time out.
async fn wait<T>(
    arguments: &Arguments,
    site: &[Member],
    found: impl Fn(&[Node]) -> Option<T>,
) -> anyhow::Result<T> {
    let until = Instant::now() + arguments.timeout.0;
    let mut standing_by = None;
    while Instant::now() < until {
        let answers = join_all(site.iter().map(|member| member.address.ask(GetNode {}))).await;
        let is_standby = |node: &Node| {
            node.standing_by && node.members.iter().any(|known| known.site == arguments.name && known.standby)
        };
        standing_by =
            answers.iter().flatten().any(is_standby).then(|| standing_by.unwrap_or_else(Instant::now));
        ensure!(
            standing_by.is_none_or(|since| since.elapsed() < TAKEN_BACK),
            "{} is a standby again, and the main site serves: see quartet status",
            arguments.name
        );
        if let Some(found) = found(&Vec::from_iter(answers.into_iter().flatten())) {
            return Ok(found);
        }
        sleep(PAUSE).await;
    }
    bail!(
        "the promotion is not finished after {}; it goes on by itself: see quartet status, and the logs of the nodes",
        arguments.timeout
    )
}
