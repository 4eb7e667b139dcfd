//! `--add` and `--remove`, which change single items of a list.

use clap::Args;

#[derive(Args, Debug)]
pub(crate) struct ItemFlags {
    /// Add an item to the list of this option, such as filter, and keep the others; may be repeated
    #[arg(long, num_args = 2, value_names = ["OPTION", "ITEM"])]
    add: Vec<String>,

    /// Remove an item from the list of this option; may be repeated
    #[arg(long, num_args = 2, value_names = ["OPTION", "ITEM"])]
    remove: Vec<String>,
}

impl ItemFlags {
    /// Each option with its item.
    pub(super) fn added(&self) -> impl Iterator<Item = (&str, &str)> {
        pairs(&self.add)
    }

    pub(super) fn removed(&self) -> impl Iterator<Item = (&str, &str)> {
        pairs(&self.remove)
    }
}

fn pairs(words: &[String]) -> impl Iterator<Item = (&str, &str)> {
    words.as_chunks().0.iter().map(|[option, item]| (option.as_str(), item.as_str()))
}
