//! `--dry-run` and `--force`, and how the plan of a change is printed.

use std::fmt;
use std::io::Write;

use anyhow::bail;
use clap::Args;
use quartet_admin::Operation;
use quartet_admin::plan::{Consent, Outcome, Plan, Planned};
use serde_json::json;

use super::output::Output;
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
    pub(super) async fn ask<O: Operation>(self, target: &Target, request: O) -> anyhow::Result<O::Answer> {
        self.show(target.ask(self.of(request)).await?, target.output)
    }

    /// Like [`Self::ask`], for an answer with warnings of its `own`, which the caller prints. The plan does not repeat those.
    pub(super) async fn ask_beside<O: Operation>(
        self,
        target: &Target,
        request: O,
        own: fn(&O::Answer) -> &[String],
    ) -> anyhow::Result<O::Answer> {
        let mut outcome = target.ask(self.of(request)).await?;
        for warning in outcome.answer.iter().flat_map(own) {
            outcome.plan.warnings.retain(|planned| !planned.ends_with(warning));
        }
        self.show(outcome, target.output)
    }

    /// After a change, prints its warnings and returns its answer. After a dry run, prints the whole plan and returns [`DryRunEnded`].
    pub(super) fn show<A>(self, Outcome { plan, answer }: Outcome<A>, output: Output) -> anyhow::Result<A> {
        self.end_dry_run(&plan, output)?;
        print_warnings(&plan);
        answer.ok_or_else(|| DryRunEnded.into())
    }

    /// Decides on the plan of all pages, as a node does on that of one request. Each page is then sent with the operator's own flags.
    pub(super) fn accept(self, plan: &Plan, output: Output) -> anyhow::Result<()> {
        self.end_dry_run(plan, output)?;
        match plan.refusal_text() {
            Some(refusal) if !self.force => bail!(escaped(&refusal)),
            _ => Ok(()),
        }
    }

    /// In a dry run, prints the whole plan and returns [`DryRunEnded`].
    fn end_dry_run(self, plan: &Plan, output: Output) -> anyhow::Result<()> {
        if self.dry_run {
            output.print(&json!({ "plan": plan }), |_| format!("{}{DryRunEnded}", in_words(plan)))?;
            return Err(DryRunEnded.into());
        }
        Ok(())
    }
}

/// A plan of a change that is not made yet, in whole lines.
pub(super) fn in_words(plan: &Plan) -> String {
    plan.differences.iter().cloned().chain(cautions(plan)).map(|line| escaped(&line) + "\n").collect()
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

/// Prints the losses and warnings of a change that is made.
pub(super) fn print_warnings(plan: &Plan) {
    for text in plan.losses.iter().map(|loss| &loss.text).chain(&plan.warnings) {
        warn(text);
    }
}

/// A closed stderr must not hide that the change was made, so its error is ignored.
pub(super) fn warn(text: &str) {
    writeln!(anstream::stderr(), "{WARNING}warning: {}{WARNING:#}", escaped(text)).ok();
}
