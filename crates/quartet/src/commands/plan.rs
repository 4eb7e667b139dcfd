//! `--dry-run` and `--force`, and how the plan of a change is printed.

use std::fmt;
use std::io::Write;

use anyhow::bail;
use clap::Args;
use quartet_admin::Operation;
use quartet_admin::plan::{Consent, Outcome, Plan, Planned};

use super::style::WARNING;
use super::table::escaped;
use super::target::Target;

#[derive(Args, Clone, Copy, Debug, Default)]
pub(crate) struct PlanFlags {
    /// Only show what would change, and which stored messages would be lost
    #[arg(long)]
    pub(super) dry_run: bool,

    /// Make the change even if it would otherwise be refused, for example because it deletes stored messages
    #[arg(long)]
    pub(super) force: bool,
}

/// Ends a command after its dry run, with the exit code 0.
#[derive(Debug)]
pub(crate) struct DryRunEnded;

impl fmt::Display for DryRunEnded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("nothing is changed")
    }
}

impl std::error::Error for DryRunEnded {}

impl PlanFlags {
    pub(super) const DRY_RUN: Self = Self { dry_run: true, force: false };

    pub(super) fn of<O>(self, request: O) -> Planned<O> {
        Planned { request, consent: Consent { dry_run: self.dry_run, force: self.force } }
    }

    /// Sends a change, and prints its plan as [`Self::show`] does.
    pub(super) async fn ask<O: Operation>(
        self,
        target: &Target,
        request: O,
        as_json: bool,
    ) -> anyhow::Result<O::Answer> {
        self.show(target.ask(self.of(request)).await?, as_json)
    }

    /// Like [`Self::ask`], for an answer with warnings of its `own`, which the caller prints. The plan does not repeat those.
    pub(super) async fn ask_beside<O: Operation>(
        self,
        target: &Target,
        request: O,
        as_json: bool,
        own: fn(&O::Answer) -> &[String],
    ) -> anyhow::Result<O::Answer> {
        let mut outcome = target.ask(self.of(request)).await?;
        for warning in outcome.answer.iter().flat_map(own) {
            outcome.plan.warnings.retain(|planned| !planned.ends_with(warning));
        }
        self.show(outcome, as_json)
    }

    /// After a change, prints its warnings and returns its answer. After a dry run, prints the whole plan and returns [`DryRunEnded`].
    pub(super) fn show<A>(self, Outcome { plan, answer }: Outcome<A>, as_json: bool) -> anyhow::Result<A> {
        if self.dry_run && as_json {
            writeln!(anstream::stdout(), "{:#}", serde_json::json!({ "plan": plan }))?;
        } else {
            self.print(&plan)?;
            self.end_dry_run()?;
        }
        answer.filter(|_| !self.dry_run).ok_or_else(|| DryRunEnded.into())
    }

    /// Decides on the plan of all pages, as a node does on that of one request. Each page is then sent with the operator's own flags.
    pub(super) fn accept(self, plan: &Plan) -> anyhow::Result<()> {
        if self.dry_run {
            self.print(plan)?;
            return self.end_dry_run();
        }
        match plan.refusal_text() {
            Some(refusal) if !self.force => bail!(escaped(&refusal)),
            _ => Ok(()),
        }
    }

    /// Prints a whole plan in a dry run, and otherwise its losses and warnings.
    pub(super) fn print(self, plan: &Plan) -> std::io::Result<()> {
        if !self.dry_run {
            plan.losses.iter().map(|loss| &loss.text).chain(&plan.warnings).for_each(|text| warn(text));
            return Ok(());
        }
        plan.differences
            .iter()
            .cloned()
            .chain(cautions(plan))
            .try_for_each(|line| writeln!(anstream::stdout(), "{}", escaped(&line)))
    }

    pub(super) fn end_dry_run(self) -> anyhow::Result<()> {
        if self.dry_run {
            writeln!(anstream::stdout(), "{DryRunEnded}")?;
            return Err(DryRunEnded.into());
        }
        Ok(())
    }
}

/// The losses and warnings of a change that is not made yet.
pub(super) fn cautions(plan: &Plan) -> impl Iterator<Item = String> {
    let losses = plan
        .losses
        .iter()
        .map(|loss| (if loss.needs_force { "needs --force" } else { "warning" }, &loss.text));
    losses
        .chain(plan.warnings.iter().map(|text| ("warning", text)))
        .map(|(label, text)| format!("{label}: {text}"))
}

/// A closed stderr must not hide that the change was made, so its error is ignored.
pub(super) fn warn(text: &str) {
    writeln!(anstream::stderr(), "{WARNING}warning: {}{WARNING:#}", escaped(text)).ok();
}
