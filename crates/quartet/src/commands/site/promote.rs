//! `quartet site promote`.

use std::io::Write;
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use clap::Args;
use futures::future::join_all;
use quartet_admin::members::{self, Health, Member};
use quartet_admin::nodes::{GetNode, Node, Role};
use quartet_admin::sites::{PromoteSite, TakeOver};
use quartet_units::{Span, parse_span};
use tokio::time::{Instant, sleep};

use crate::commands::calendar::date_and_time;
use crate::commands::cluster::change::ask_leader;
use crate::commands::target::Target;

/// Make a standby site the main site
///
/// While the main site is up, this is a switch-over: nothing is lost, and the old main site becomes the
/// standby. The same command switches back.
///
/// If the main site is lost, the command needs --accept-loss. The standby node with the newest log then
/// starts a new cluster, and the command prints the time up to which its data is complete. First make sure
/// that no client can reach the old site: it is fenced only when it can talk to the new one.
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
    /// Proceed without this node of the site, which you know to be down; may be repeated
    #[arg(long, value_name = "NODE")]
    without: Vec<String>,
    /// How long to wait until the site serves, such as 60s or 2min
    #[arg(long, value_name = "TIME", default_value = "10min", value_parser = parse_span)]
    timeout: Span,
    #[command(flatten)]
    target: Target,
}

/// Pause between two questions.
const PAUSE: Duration = Duration::from_millis(100);

pub(super) async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let Arguments { name, target, without, .. } = arguments;
    let mut members = target.members().await?;
    members::newest_of(&members).map_err(|error| anyhow!("{error}; ask a node of the site {name}"))?;
    let is_lost = matches!(Health::of(&members), Health::NoQuorum { .. });
    let site = members::sites(&members).into_iter().find(|site| site.name == *name);
    let site =
        site.with_context(|| format!("no member is in the site {name:?}; quartet status lists the sites"))?;
    members.retain(|member| site.nodes.contains(&member.name) && !without.contains(&member.name));
    let mut out = anstream::stdout();
    if is_lost {
        take_over(arguments, &members).await?;
    } else {
        ask_leader(target, PromoteSite { name: name.clone() }).await?;
        if site.standby {
            writeln!(out, "the main site lives, so this is a switch-over that loses nothing")?;
        }
    }
    wait(arguments, &members, |nodes| {
        let known = &nodes.iter().find(|node| node.role() == Role::Leader)?.members;
        let mut awaited = known.iter().filter(|known| !without.contains(&known.name));
        let have_votes = awaited.all(|known| known.voter != known.stays_learner);
        (have_votes && nodes.iter().all(|node| node.serving)).then_some(())
    })
    .await?;
    Ok(writeln!(out, "{name} is the main site")?)
}

async fn take_over(arguments: &Arguments, site: &[Member]) -> anyhow::Result<()> {
    let name = &arguments.name;
    // It may have the newest log, or be taking over after an earlier run of this command.
    if let Some(Member { name, status: Err(error), .. }) = site.iter().find(|member| member.status.is_err()) {
        bail!("{name} {error}; wait for it, or make sure that it is down and add --without {name}");
    }
    let nodes = site.iter().filter_map(|member| Some((member, member.status.as_ref().ok()?)));
    let newest = nodes
        .filter(|(_, node)| node.applied > 0 && !node.is_witness())
        .max_by_key(|(_, node)| (node.last_log_term, node.last_log));
    let (member, old) = newest.with_context(|| {
        format!("no node of {name} has both a log and listeners; name another site, or restore a backup")
    })?;
    ensure!(
        arguments.accept_loss,
        "most voters do not answer, and {name} has everything up to {} UTC. Nothing was changed. If they are lost, keep all clients away \
         from them, and add --accept-loss",
        date_and_time(old.date)
    );
    let asked = member.address.in_cluster(&old.cluster_id).ask(TakeOver { site: name.clone() }).await;
    asked.map_err(|error| anyhow!("{} {error}", member.name))?;
    let mut out = anstream::stdout();
    writeln!(out, "{} has the newest log, and takes over", member.name)?;
    let fork = wait(arguments, std::slice::from_ref(member), |nodes| {
        nodes
            .first()
            .filter(|node| node.serving)?
            .predecessors
            .iter()
            .find(|fork| fork.cluster_id == old.cluster_id)
            .cloned()
    })
    .await?;
    writeln!(
        out,
        "{} serves clients, and has everything up to {} UTC (entry {})",
        member.name,
        date_and_time(fork.date),
        fork.index
    )?;
    writeln!(
        out,
        "links are paused, since they may send messages again: check their targets, then run quartet link resume"
    )?;
    Ok(writeln!(out, "when the old site returns, run quartet site rejoin on each of its nodes")?)
}

/// Asks only these nodes: each of a lost site would cost a time-out.
async fn wait<T>(
    arguments: &Arguments,
    site: &[Member],
    found: impl Fn(&[Node]) -> Option<T>,
) -> anyhow::Result<T> {
    let until = Instant::now() + arguments.timeout.0;
    while Instant::now() < until {
        let answers = join_all(site.iter().map(|member| member.address.ask(GetNode {}))).await;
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
