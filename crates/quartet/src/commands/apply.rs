//! `quartet apply`: changes the cluster's ACL, settings, streams, queues, links, limits and users to match a TOML file.

mod difference;
pub(crate) mod follow;
mod losses;
mod plan;
mod renames;
mod switch;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use clap::Args;
use quartet_admin::plan::{Plan, reason_to_need_force};
use quartet_admin::resources::{
    ApplyResources, GENERATED, IsFileApplied, Kind, ListResources, NoteAppliedFile, Resource,
};
use quartet_admin::resources::{FinishRun, Run, SwitchResources};
use quartet_configuration::settings::retired;
use quartet_units::{Span, parse_span, words};
use serde::Serialize;

use super::any_member::AnyMember;
use super::plan::cautions;
use super::progress::{Progress, interruptible};
use super::style::WARNING;
use super::table::escaped;
use super::target::Target;
use super::user::secrets_file::SecretsFile;
use crate::cluster_file::{ClusterFile, Entry};
use difference::ShownChange;
use plan::{Change, batches};
use switch::Division;

/// The exit code of a dry run that finds a difference. 1 is a failure, as everywhere.
const DRIFT: u8 = 3;

/// The pause between two looks for a node that serves.
const SHORTEST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(200);

/// Change the ACL, settings, streams, queues, links, limits and users to match a file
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

    /// Remove objects that an earlier apply created and that are no longer in the file
    #[arg(long)]
    prune: bool,

    /// Take over objects that are in the file but were created by hand, so that a later --prune can remove them
    #[arg(long)]
    adopt: bool,

    /// Make the changes even if they delete messages
    #[arg(long)]
    force: bool,

    /// Do nothing if this file was the last one applied, with the same secrets; manual changes made since then are kept
    #[arg(long)]
    if_changed: bool,

    /// Generate a secret for each new user that has none in the applied file, and write the secrets to this new file; - is standard output
    #[arg(long, value_name = "FILE")]
    secrets: Option<PathBuf>,

    /// Wait up to this long for the cluster to become available
    #[arg(long, value_name = "TIME", value_parser = parse_span)]
    wait: Option<Span>,

    #[command(flatten)]
    target: Target,

    /// `quartet dev` applies its file to nodes that still hold their clients back.
    #[arg(skip)]
    is_for_dev: bool,
}

/// The answer of the command.
#[derive(Default, Serialize)]
struct Report {
    /// Whether the cluster was changed.
    applied: bool,
    changes: Vec<ShownChange>,
    /// What `--prune` has left.
    notes: Vec<String>,
    plan: Plan,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let report = arguments.apply(ClusterFile::load(&arguments.file)?).await?;
    // A closed pipe must not change the exit code.
    arguments.target.output.print(&report, |_| String::new()).ok();
    Ok(if arguments.dry_run && !report.changes.is_empty() { DRIFT.into() } else { ExitCode::SUCCESS })
}

impl Arguments {
    async fn apply(&self, file: ClusterFile) -> anyhow::Result<Report> {
        let mut member = self.serving().await?;
        let owner = file.owner.clone();
        let digest = file.digest(self.prune) + if self.adopt { " adopt" } else { "" };
        let was_applied =
            member.ask(IsFileApplied { owner: owner.clone(), digest: digest.clone() }).await?.is_applied;
        if was_applied && self.if_changed {
            self.say(&format!("{} is applied already; nothing is changed", self.file.display()));
            return Ok(Report::default());
        }
        let mut plan = plan::make(&mut member, file, self.prune, self.adopt).await?;
        let renames = renames::find(&mut plan.changes);
        let Division { is_carried, left_over } = switch::divide(&plan.changes);
        let mut cost = Plan { warnings: plan.warnings, ..Plan::default() };
        cost.warnings.extend(renames::repeated_streams(&plan.changes));
        losses::count(&mut member, &plan.changes, &is_carried, &renames, &mut cost).await?;
        if left_over > 0 {
            cost.warnings.push(format!(
                "{left_over} changes do not fit into one step, and follow a moment after the others"
            ));
        }
        let mut report = Report { notes: plan.notes, plan: cost.clone(), ..Report::default() };
        for change in plan.changes.iter().map(ShownChange::of) {
            self.say(&change.lines());
            report.changes.push(change);
        }
        for line in report.notes.iter().cloned().chain(cautions(&cost).map(|text| escaped(&text))) {
            self.say(&line);
        }
        let has_changes = !plan.changes.is_empty();
        let counts = difference::counts(&report.changes);
        if self.dry_run {
            self.say(&format!("{counts}; nothing is changed"));
            return Ok(report);
        }
        if let Some(why) = reason_to_need_force(&cost.losses).filter(|_| !self.force) {
            bail!("{}; nothing is changed. Accept that with --force", escaped(&why));
        }
        let mut secrets = self.check(&plan.changes)?;
        secrets.iter_mut().try_for_each(|secrets| generate(secrets, &mut plan.changes))?;
        let run = Run { owner: owner.clone(), number: rand::random() };
        let mut progress = Progress::new((plan.changes.len() + plan.unnoted.len()) as u64, "change", "made");
        let made = interruptible(async {
            if has_changes {
                // Clear the stored digest first, so that after an interruption `--if-changed` does not treat the previous file as still applied.
                member.ask(NoteAppliedFile { owner: owner.clone(), digest: None }).await?;
            }
            for rename in renames {
                rename.make(&mut member).await?;
            }
            let all = plan.changes.len();
            let rest = self.switch(&mut member, &run, plan.changes, is_carried, &cost).await?;
            progress.add((all - rest.len()) as u64);
            let entries = rest.into_iter().map(|change| change.entry).chain(plan.unnoted);
            self.make(&mut member, &owner, entries, &cost, &mut progress).await?;
            member.ask(FinishRun { run }).await?;
            anyhow::Ok(())
        })
        .await;
        progress.finish(made).context("the file is applied only in part")?;
        if has_changes || !was_applied {
            member.ask(NoteAppliedFile { owner, digest: Some(digest) }).await?;
        }
        secrets.map(SecretsFile::finish).transpose()?;
        self.say(&if has_changes {
            format!("applied: {counts}")
        } else {
            format!("{counts}; nothing is changed")
        });
        Ok(Report { applied: has_changes, ..report })
    }

    async fn serving(&self) -> anyhow::Result<AnyMember> {
        let begun = Instant::now();
        let most = self.wait.map_or(Duration::ZERO, |wait| wait.0);
        // Fail at once on invalid address flags, because waiting would not fix them.
        self.target.addresses()?;
        loop {
            match AnyMember::of(&self.target).await {
                Ok(member) if member.current().serving() => return Ok(member),
                Ok(member) if self.is_for_dev && member.current().is_held_by_dev() => return Ok(member),
                // A local cluster is ready within moments, and one that takes longer is asked less often.
                _ if begun.elapsed() < most => {
                    tokio::time::sleep((begun.elapsed() / 10).clamp(SHORTEST_PAUSE, LONGEST_PAUSE)).await
                }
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
        match (changes.iter().filter(|change| change.user.needs_secret).count(), &self.secrets) {
            (0, Some(path)) if !SecretsFile::is_unfinished(path) => Ok(None),
            (_, Some(path)) => SecretsFile::open(path, self.target.output).map(Some),
            (0, None) => Ok(None),
            (users, None) => bail!(
                "the file names no secret for {}; nothing is changed. Generate them with --secrets FILE, or write password_env, \
                 password_file or no_secret = true",
                words::count(users as u64, "new user")
            ),
        }
    }

    /// Makes the changes that traffic has to meet together, and returns the others.
    async fn switch(
        &self,
        member: &mut AnyMember,
        run: &Run,
        changes: Vec<Change>,
        is_carried: Vec<bool>,
        shown: &Plan,
    ) -> anyhow::Result<Vec<Change>> {
        let mut resources = Vec::new();
        let mut rest = Vec::new();
        for (is_carried, change) in is_carried.into_iter().zip(changes) {
            if is_carried {
                resources.push((change.entry.kind, change.entry.resource));
            } else {
                rest.push(change);
            }
        }
        // Without a new ACL or new groups, nobody gains a right that a user could use before its record is written. An interrupted run
        // has switched its users already.
        let changes_rights = resources.iter().any(|(kind, _)| *kind == Kind::Acl)
            || rest.iter().any(|change| change.user.is_regrouped) && rest.len() + resources.len() > 1;
        let mut users = Vec::from_iter(rest.iter_mut().filter_map(|change| change.user.next_rights.take()));
        users.retain(|user| changes_rights || user.is_barred && !resources.is_empty());
        if !resources.is_empty() || !users.is_empty() {
            let request = SwitchResources {
                run: run.clone(),
                resources,
                staged: users.len() as u64,
                force: self.force,
                adopts: self.adopt,
            };
            warn(switch::make(member, request, &users).await?, shown);
        }
        Ok(rest)
    }

    async fn make(
        &self,
        member: &mut AnyMember,
        owner: &str,
        entries: impl Iterator<Item = Entry>,
        shown: &Plan,
        progress: &mut Progress,
    ) -> anyhow::Result<()> {
        for (kind, batch) in batches(entries) {
            let count = batch.len() as u64;
            let resources = batch.into_iter().map(|entry| entry.resource).collect();
            warn(
                member
                    .ask(ApplyResources {
                        kind,
                        resources,
                        owner: owner.to_owned(),
                        force: self.force,
                        adopts: self.adopt,
                    })
                    .await?
                    .warnings,
                shown,
            );
            progress.add(count);
        }
        Ok(())
    }

    /// Prints a line, to stderr if stdout is used for secrets. Write errors are ignored, so that a closed pipe affects neither the changes
    /// nor the exit code.
    fn say(&self, text: &str) {
        let prints_secrets = self.secrets.as_ref().is_some_and(|path| path.as_os_str() == "-");
        if prints_secrets { writeln!(anstream::stderr(), "{text}") } else { self.target.output.say(text) }
            .ok();
    }
}

/// Gives each new user without a secret a generated one, which is on disk before it is used.
fn generate(secrets: &mut SecretsFile, changes: &mut [Change]) -> anyhow::Result<()> {
    for change in changes.iter_mut().filter(|change| change.user.needs_secret) {
        let Resource { name, value } = &mut change.entry.resource;
        value[GENERATED] = secrets.secret_for(name).into();
    }
    secrets.sync()
}

/// Prints the warnings of a change that is made, unless its plan has had them.
fn warn(warnings: Vec<String>, shown: &Plan) {
    for warning in warnings.into_iter().filter(|warning| !shown.warnings.contains(warning)) {
        writeln!(anstream::stderr(), "{WARNING}{}{WARNING:#}", escaped(&warning)).ok();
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
    // A node of 0.8.0 still lists the retired settings. To prune one would make its cluster drop messages until the upgrade.
    let is_retired = |name: &str| kind == Kind::Setting && retired::advice(name, "").is_some();
    all.retain(|(resource, _)| !is_retired(&resource.name));
    Ok(all)
}
