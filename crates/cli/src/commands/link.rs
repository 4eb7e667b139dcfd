//! `quartet link …`.

mod add;
mod describe;

use std::io::Write;
use std::process::ExitCode;

use anyhow::{Context, anyhow, ensure};
use clap::{Args, Subcommand};
use quartet_admin::links::{ChangeLink, ChangedLink, Link, LinkAction, Links, LinksHere};
use quartet_admin::members::{self, Member};
use quartet_admin::{Error, everywhere};
use serde_json::json;

use crate::commands::target::Target;

/// Carry messages to PostgreSQL, Kafka, an HTTP server or another broker.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Add(Box<add::Arguments>),
    /// List the links with their node, position, waiting messages, rate and last error
    ///
    /// Exit codes: 0 listed; 1 no node answers.
    ///
    /// Examples:
    ///   quartet link list
    #[command(verbatim_doc_comment)]
    List(LinkFlags),
    /// Show one link with its definition
    ///
    /// Exit codes: 0 shown; 1 there is no such link, or no node answers.
    ///
    /// Examples:
    ///   quartet link show readings --json
    #[command(verbatim_doc_comment)]
    Show(NamedLink),
    /// Stop a link; its messages wait, within the limits of a session's queue
    ///
    /// Exit codes: 0 paused; 1 there is no such link, or this was not committed.
    ///
    /// Examples:
    ///   quartet link pause readings
    #[command(verbatim_doc_comment)]
    Pause(NamedLink),
    /// Let a paused link continue
    ///
    /// Exit codes: 0 resumed; 1 there is no such link, or this was not committed.
    ///
    /// Examples:
    ///   quartet link resume readings
    #[command(verbatim_doc_comment)]
    Resume(NamedLink),
    /// Remove a link; nothing at its target is changed
    ///
    /// Exit codes: 0 removed; 1 messages wait, there is no such link, or this was not committed.
    ///
    /// Examples:
    ///   quartet link remove readings
    #[command(verbatim_doc_comment)]
    Remove {
        #[command(flatten)]
        link: NamedLink,
        /// Remove it although messages wait; they are dropped
        #[arg(long)]
        force: bool,
    },
}

#[derive(Args, Debug)]
pub(crate) struct LinkFlags {
    /// Print JSON for programs
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

#[derive(Args, Debug)]
pub(crate) struct NamedLink {
    /// Name of the link
    name: String,

    #[command(flatten)]
    flags: LinkFlags,
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    let text = match command {
        Command::Add(arguments) => add::run(*arguments).await?,
        Command::List(flags) => {
            let links = all(&flags.target.members().await?).await?;
            if flags.json {
                json!(Links { links, ..Links::default() }).to_string()
            } else {
                describe::list(&links)
            }
        }
        Command::Show(link) => {
            let found = link.find(&link.flags.target.members().await?).await?;
            link.text(&found, describe::details(&found))
        }
        Command::Pause(link) => link.act(LinkAction::Pause, false, "is paused; its messages wait").await?,
        Command::Resume(link) => link.act(LinkAction::Resume, false, "continues").await?,
        Command::Remove { link, force } => link.act(LinkAction::Remove, force, "is removed").await?,
    };
    writeln!(anstream::stdout(), "{}", text.trim_end())?;
    Ok(ExitCode::SUCCESS)
}

/// All links, each as its node knows it.
async fn all(members: &[Member]) -> anyhow::Result<Vec<Link>> {
    let member = members::newest_of(members)?;
    if lacks_links(member) {
        return Ok(Vec::new());
    }
    let reply = member.ask(LinksHere {}).await?;
    let answering = members.iter().filter(|member| member.status.is_ok());
    let nodes: Vec<_> = answering.map(|member| (member.name.clone(), member.address.clone())).collect();
    Ok(everywhere::links(&nodes, reply.links).await)
}

/// Whether a node runs a release from before links.
fn lacks_links(member: &Member) -> bool {
    member.status.as_ref().is_ok_and(|status| status.newest_behaviour < quartet_broker::LINKS_SINCE.into())
}

impl NamedLink {
    async fn find(&self, members: &[Member]) -> anyhow::Result<Link> {
        let found = all(members).await?.into_iter().find(|link| link.name == self.name);
        found.with_context(|| format!("there is no link {:?}; see quartet link list", self.name))
    }

    async fn change(
        &self,
        action: LinkAction,
        definition: String,
        force: bool,
    ) -> anyhow::Result<ChangedLink> {
        let member = self.flags.target.newest().await?;
        let behaviour = quartet_broker::LINKS_SINCE;
        ensure!(
            !lacks_links(&member),
            "links wait for behaviour {behaviour}: {} runs an older release; upgrade every member",
            member.name
        );
        let request = ChangeLink { name: self.name.clone(), action: action.into(), definition, force };
        member.address.ask(request).await.map_err(|error| match error {
            Error::Absent(why) | Error::Declined(why) => anyhow!(why),
            _ => anyhow!("{} {error}", member.name),
        })
    }

    async fn act(&self, action: LinkAction, force: bool, result: &str) -> anyhow::Result<String> {
        let link = self.change(action, String::new(), force).await?.link;
        Ok(self.text(&link, format!("the link {} {result}", self.name)))
    }

    fn text(&self, link: &Link, for_people: String) -> String {
        if self.flags.json { json!(link).to_string() } else { for_people }
    }
}
