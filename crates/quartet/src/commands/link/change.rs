//! `quartet link change`: changes the named fields of a link's definition.

use anyhow::ensure;
use clap::Args;
use quartet_admin::links::PatchLink;
use quartet_link::{LinkDefinition, TargetUrl};
use serde_json::{Value, json};

use super::NamedLink;
use super::definition::DefinitionFlags;
use crate::commands::plan::PlanFlags;

/// Change the named options of a link, and keep all others
///
/// The options are those of `quartet link add`. One that may be repeated replaces its whole list.
///
/// Exit codes: 0 changed; 1 not changed.
///
/// Examples:
///   quartet link change hot --where '.celsius > 80' --dry-run
///   quartet link change hot --batch 100 --unset where
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Give this option its default; may be repeated
    #[arg(long, value_name = "OPTION")]
    unset: Vec<String>,

    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    definition: DefinitionFlags,

    #[command(flatten)]
    link: NamedLink,
}

pub(super) async fn run(Arguments { unset, plan, definition, link }: Arguments) -> anyhow::Result<String> {
    let mut body = definition.into_definition().fields();
    // A password in the URL must not leave this machine.
    for url in ["to", "from"].into_iter().filter_map(|field| body.get(field)?.as_str()) {
        TargetUrl::parse(url)?;
    }
    for option in unset {
        ensure!(
            body.insert(field_of(&option), Value::Null).is_none(),
            "{option} is named twice; set it or unset it"
        );
    }
    ensure!(!body.is_empty(), "say what changes; quartet link change --help lists the options");
    let reply =
        plan.ask(&link.flags.target, PatchLink { name: link.name.clone(), body }, link.flags.json).await?;
    super::add::first_attempt(&link, reply).await
}

/// An option that may be repeated is a list with a plural name.
fn field_of(option: &str) -> String {
    let field = option.trim_start_matches('-').replace('-', "_");
    Some(format!("{field}s"))
        .filter(|list| json!(LinkDefinition::default())[list].is_array())
        .unwrap_or(field)
}
