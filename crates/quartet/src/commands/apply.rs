//! `quartet apply`: changes the cluster's ACL, settings, streams, queues, links, limits and users to match a TOML file.

mod difference;
pub(crate) mod follow;
mod plan;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use clap::Args;
use quartet_admin::resources::{
    ApplyResources, GENERATED, IsFileApplied, Kind, ListResources, NoteAppliedFile, Resource,
};
use quartet_units::{Span, parse_span, words};

use super::any_member::AnyMember;
use super::style::WARNING;
use super::table::escaped;
use super::target::Target;
use super::user::secrets_file::SecretsFile;
use crate::cluster_file::ClusterFile;
use plan::{Change, batches};

/// The exit code of a dry run that finds a difference. 1 is a failure, as everywhere.
const DRIFT: u8 = 3;

/// Make the ACL, settings, streams, queues, links, limits and users as a file says
///
/// The whole file is checked first. A second run changes nothing, and an interrupted one can be
/// repeated. `quartet export` writes such a file.
///
/// Examples:
///   quartet apply cluster.toml --dry-run
///   quartet apply cluster.toml --prune --secrets new-users.txt
#[derive(Args, Debug, Default)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// The file, in TOML; - is standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Only show the difference; the exit code is 3 if there is one
    #[arg(long)]
    dry_run: bool,

    /// Remove what an earlier apply has made, and the file no longer has
    #[arg(long)]
    prune: bool,

    /// Make changes although they delete messages
    #[arg(long)]
    force: bool,

    /// Do nothing if this file was the last one applied, with the same secrets; changes by hand then stay
    #[arg(long)]
    if_changed: bool,

    /// Generate secrets for new users that name none, and write them to this new file; - is standard output
    #[arg(long, value_name = "FILE")]
    secrets: Option<PathBuf>,

    /// Wait this long for a cluster that serves
    #[arg(long, value_name = "TIME", value_parser = parse_span)]
    wait: Option<Span>,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    arguments.apply(ClusterFile::load(&arguments.file)?).await
}

impl Arguments {
    async fn apply(&self, file: ClusterFile) -> anyhow::Result<ExitCode> {
        let (mut member, owner, digest) =
            (self.serving().await?, file.owner.clone(), file.digest(self.prune));
        let was_applied =
            member.ask(IsFileApplied { owner: owner.clone(), digest: digest.clone() }).await?.is_applied;
        if was_applied && self.if_changed {
            self.say(&format!("{} is applied already; nothing is changed", self.file.display()));
            return Ok(ExitCode::SUCCESS);
        }
        let plan = plan::make(&mut member, file, self.prune).await?;
        plan.changes.iter().map(difference::lines).chain(plan.notes).for_each(|text| self.say(&text));
        let (has_changes, counts) = (!plan.changes.is_empty(), difference::counts(&plan.changes));
        if self.dry_run {
            self.say(&format!("{counts}; nothing is changed"));
            return Ok(if has_changes { DRIFT.into() } else { ExitCode::SUCCESS });
        }
        let mut secrets = self.check(&plan.changes)?;
        if has_changes {
            let made = self.make(&mut member, &owner, plan.changes, secrets.as_mut()).await;
            made.context("the file is applied only in part; run the command again")?;
        }
        if has_changes || !was_applied {
            member.ask(NoteAppliedFile { owner, digest: Some(digest) }).await?;
        }
        secrets.map(SecretsFile::finish).transpose()?;
        self.say(&if has_changes {
            format!("applied: {counts}")
        } else {
            format!("{counts}; nothing is changed")
        });
        Ok(ExitCode::SUCCESS)
    }

    async fn serving(&self) -> anyhow::Result<AnyMember> {
        let (begun, most) = (Instant::now(), self.wait.map_or(Duration::ZERO, |wait| wait.0));
        // Fail at once on invalid address flags, because waiting would not fix them.
        self.target.addresses()?;
        loop {
            match AnyMember::of(&self.target).await {
                Ok(member) if member.current().serving() => return Ok(member),
                _ if begun.elapsed() < most => tokio::time::sleep(Duration::from_millis(200)).await,
                Ok(_) => bail!("no node serves; see quartet status, or add --wait 5min"),
                Err(error) => return Err(error),
            }
        }
    }

    /// Fails if a change needs `--force` or `--secrets` and that flag is missing. Returns the file for generated secrets, if one is needed.
    fn check(&self, changes: &[Change]) -> anyhow::Result<Option<SecretsFile>> {
        if let Some((entry, loss)) =
            changes.iter().find_map(|change| Some((&change.entry, change.difference.loss.as_ref()?)))
        {
            ensure!(
                self.force,
                "{}: {}; nothing is changed. Accept that with --force",
                escaped(&entry.title()),
                escaped(loss)
            );
        }
        match (changes.iter().filter(|change| change.needs_secret()).count(), &self.secrets) {
            (0, Some(path)) if !SecretsFile::is_unfinished(path) => Ok(None),
            (_, Some(path)) => SecretsFile::open(path).map(Some),
            (0, None) => Ok(None),
            (users, None) => bail!(
                "the file names no secret for {}; nothing is changed. Generate them with --secrets FILE, or write password_env, \
                 password_file or no_secret = true",
                words::count(users as u64, "new user")
            ),
        }
    }

    async fn make(
        &self,
        member: &mut AnyMember,
        owner: &str,
        mut changes: Vec<Change>,
        secrets: Option<&mut SecretsFile>,
    ) -> anyhow::Result<()> {
        if let Some(secrets) = secrets {
            for change in changes.iter_mut().filter(|change| change.needs_secret()) {
                let Resource { name, value } = &mut change.entry.resource;
                value[GENERATED] = secrets.secret_for(name).into();
            }
            secrets.sync()?;
        }
        // Clear the stored digest first, so that after an interruption `--if-changed` does not treat the previous file as still applied.
        member.ask(NoteAppliedFile { owner: owner.to_owned(), digest: None }).await?;
        for (kind, batch) in batches(changes.into_iter().map(|change| change.entry)) {
            let resources = batch.into_iter().map(|entry| entry.resource).collect();
            for warning in member
                .ask(ApplyResources { kind, resources, owner: owner.to_owned(), force: self.force })
                .await?
                .warnings
            {
                writeln!(anstream::stderr(), "{WARNING}{}{WARNING:#}", escaped(&warning)).ok();
            }
        }
        Ok(())
    }

    /// Prints a line, to stderr if stdout is used for secrets. Write errors are ignored, so that a closed pipe affects neither the changes
    /// nor the exit code.
    fn say(&self, text: &str) {
        let prints_secrets = self.secrets.as_ref().is_some_and(|path| path.as_os_str() == "-");
        if prints_secrets {
            writeln!(anstream::stderr(), "{text}")
        } else {
            writeln!(anstream::stdout(), "{text}")
        }
        .ok();
    }
}

/// Fetches all resources of a kind from the cluster, each with the `owner` labels of the files that define it.
pub(super) async fn listed(
    member: &mut AnyMember,
    kind: Kind,
) -> anyhow::Result<Vec<(Resource, Vec<String>)>> {
    let (mut all, mut next) = (Vec::new(), Some(String::new()));
    while let Some(from) = next {
        let page = member.ask(ListResources { kind, from }).await?;
        all.extend(page.resources);
        next = page.next;
    }
    Ok(all)
}
