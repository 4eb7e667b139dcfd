//! Requests to the leader to change the members or the settings, and waiting until a new member serves.

use std::io::Write as _;
use std::time::Duration;

use anyhow::bail;
use quartet_node::operation::admin::address::Address;
use quartet_node::operation::admin::client::{self, Change};
use quartet_node::operation::admin::members::Member;
use quartet_node::operation::admin::wire::{ChangeReply, Role};
use quartet_units::Span;
use tokio::time::{Instant, sleep};

use crate::commands::style::WARNING;
use crate::commands::target::Target;

/// How long to look for a leader: enough for some elections.
const FIND_LEADER: Duration = Duration::from_secs(20);

/// How long the leader may take: two commits, each of which it gives up after 10 s, and the formatting of a disk.
pub(crate) const ANSWER: Duration = Duration::from_secs(25);

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(200);

/// Asks the leader to change the members.
pub(super) async fn change_members(target: &Target, change: &Change) -> anyhow::Result<ChangeReply> {
    let ask =
        async |address: &Address, cluster_id: &str| client::change(address, cluster_id, change, ANSWER).await;
    let reply = ask_leader(target, ask).await?;
    warn(&reply.warnings);
    Ok(reply)
}

/// Does the same for a change that needs another node, and waits for that node. It may have been started only just now, or moved, and its
/// name may resolve some seconds later.
pub(super) async fn change_with_node(
    target: &Target,
    change: &Change,
    timeout: Span,
) -> anyhow::Result<ChangeReply> {
    let until = Instant::now() + timeout.0;
    let mut reported = false;
    loop {
        let error = match change_members(target, change).await {
            Err(error) if matches!(error.downcast_ref(), Some(client::Error::Absent(_))) => error,
            answered => return answered,
        };
        if Instant::now() + PAUSE >= until {
            return Err(error);
        }
        if !reported {
            reported = true;
            // If standard error is closed, nobody reads this.
            let _written = writeln!(anstream::stderr(), "waiting for up to {timeout}: {error}");
        }
        sleep(PAUSE).await;
    }
}

/// Puts a question to the leader, with its address and cluster id. Without a leader it tries again.
pub(crate) async fn ask_leader<T>(
    target: &Target,
    question: impl AsyncFn(&Address, &str) -> Result<T, client::Error>,
) -> anyhow::Result<T> {
    let until = Instant::now() + FIND_LEADER;
    let mut last = "no node is the leader".to_owned();
    loop {
        let members = target.members().await?;
        if let Some((leader, cluster_id)) = leader(&members) {
            match question(&leader.address, &cluster_id).await {
                Ok(reply) => return Ok(reply),
                Err(client::Error::Declined(why)) => bail!("{why}"),
                Err(absent @ client::Error::Absent(_)) => return Err(absent.into()),
                // The request can be repeated: a change that is requested twice is made once.
                Err(error) => last = format!("{} {error}", leader.name),
            }
        }
        if Instant::now() + PAUSE >= until {
            bail!("after {} s: {last}; see quartet cluster status", FIND_LEADER.as_secs());
        }
        sleep(PAUSE).await;
    }
}

/// The leader of the highest term, and its cluster id.
pub(super) fn leader(members: &[Member]) -> Option<(&Member, String)> {
    let leads = |member: &&Member| member.role() == Some(Role::Leader);
    let leaders =
        members.iter().filter(leads).filter_map(|member| Some((member, member.status.as_ref().ok()?)));
    let (member, status) = leaders.max_by_key(|(_, status)| status.term)?;
    Some((member, status.cluster_id.clone()))
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        // If standard error is closed, nobody reads this.
        let _written = writeln!(anstream::stderr(), "{WARNING}warning: {warning}{WARNING:#}");
    }
}

/// Waits until `name` serves clients. It must have a vote too, unless it stays a learner.
pub(super) async fn until_serves(
    target: &Target,
    name: &str,
    voter: bool,
    timeout: Span,
) -> anyhow::Result<()> {
    let until = Instant::now() + timeout.0;
    loop {
        let members = target.members().await?;
        let member = members.iter().find(|member| member.name == name);
        if member.is_some_and(|member| member.serving() && (member.voter || !voter)) {
            return Ok(());
        }
        if Instant::now() + PAUSE >= until {
            let fault = member.map_or_else(
                || format!("{name} is not listed"),
                |member| member.fault().unwrap_or_else(|| format!("{name} has not caught up")),
            );
            bail!("after {timeout} {fault}; it goes on by itself: see quartet cluster status");
        }
        sleep(PAUSE).await;
    }
}
