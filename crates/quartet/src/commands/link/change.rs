//! `quartet link change`: changes the named fields of a link's definition.

use std::collections::BTreeMap;

use anyhow::ensure;
use clap::Args;
use quartet_admin::links::PatchLink;
use quartet_link::options::OPTIONS;
use quartet_link::{List, TargetUrl};
use serde_json::{Value, json};

use super::NamedLink;
use super::definition::DefinitionFlags;
use crate::commands::items::ItemFlags;
use crate::commands::plan::PlanFlags;

/// Change the named options of a link, and keep all others
///
/// The options are those of `quartet link add`. One that may be repeated replaces its whole list,
/// and the command names what that drops. --add and --remove change single items. Columns and headers
/// go by their names, and kafka-topic is a list with --from.
///
/// Exit codes: 0 changed; 1 not changed.
///
/// Examples:
///   quartet link change hot --where '.celsius > 80' --dry-run
///   quartet link change hot --batch 100 --unset where
///   quartet link change readings --add column bar:numeric=.bar --remove filter 'plant/old/#'
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Give this option its default; may be repeated
    #[arg(long, value_name = "OPTION")]
    unset: Vec<String>,

    #[command(flatten)]
    items: ItemFlags,

    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    definition: DefinitionFlags,

    #[command(flatten)]
    link: NamedLink,
}

pub(super) async fn run(Arguments { unset, items, plan, definition, link }: Arguments) -> anyhow::Result<()> {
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
    for (key, lists) in [("add", by_list(items.added())?), ("remove", by_list(items.removed())?)] {
        if !lists.is_empty() {
            body.insert(key.to_owned(), json!(lists));
        }
    }
    ensure!(!body.is_empty(), "say what changes; quartet link change --help lists the options");
    let request = PatchLink { name: link.name.clone(), body };
    let reply = plan.ask(&link.target, request).await?;
    super::add::first_attempt(&link, reply).await
}

/// Sorts pairs of an option and an item by the field of their list.
fn by_list<'a>(
    items: impl Iterator<Item = (&'a str, &'a str)>,
) -> anyhow::Result<BTreeMap<String, Vec<&'a str>>> {
    let mut lists = BTreeMap::<_, Vec<_>>::new();
    for (option, item) in items {
        let field = field_of(option);
        List::named(&field)?;
        lists.entry(field).or_default().push(item);
    }
    Ok(lists)
}

/// The key of an option that is named by its flag or by its key.
fn field_of(name: &str) -> String {
    let name = name.trim_start_matches('-');
    let option = OPTIONS.iter().find(|option| option.flag == Some(&name.replace('_', "-")));
    option.map_or_else(|| name.replace('-', "_"), |option| option.key.to_owned())
}
