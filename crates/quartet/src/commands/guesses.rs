//! Suggestions for unknown subcommands. clap only knows similar spellings, and would offer `session` for `version`.

use clap::error::{ContextKind, ContextValue};
use clap::{Command, Error};

/// Words that people try as a subcommand of `quartet`, with a tip about the command that they are looking for.
const ANSWERS: &[(&[&str], &str)] = &[
    (&["start", "run", "up", "init"], "'quartet dev' runs a local cluster, 'quartet server' one node"),
    (&["stop", "down", "restart"], "'quartet drain NODE' stops a node; Ctrl-C stops 'quartet dev'"),
    (&["version"], "'quartet --version' prints the version"),
    (&["password", "device", "devices"], "'quartet user' adds, lists and removes users and devices"),
    (&["node", "nodes", "members", "info", "health"], "'quartet status' shows the nodes and their health"),
    (&["topic", "topics"], "see 'quartet retained list' and 'quartet subscription list'"),
    (&["bridge", "bridges"], "a bridge is a link: see 'quartet link add --help'"),
    (&["check", "validate"], "'quartet config check FILE' checks a configuration"),
    (&["history", "replay"], "'quartet stream' keeps the past, 'quartet sub --stream' reads it"),
    (&["restore"], "'quartet backup restore' restores a backup"),
    (&["publish"], "'quartet pub' publishes"),
    (&["subscribe"], "'quartet sub' subscribes"),
];

/// Adds a tip to the error about an unknown command. `words` is the command line without the program's name.
pub(super) fn answer(error: &mut Error, root: &Command, words: impl Iterator<Item = std::ffi::OsString>) {
    let Some(ContextValue::String(guess)) = error.get(ContextKind::InvalidSubcommand) else { return };
    let group = words.take_while(|word| word != guess.as_str()).find_map(|word| root.find_subcommand(word));
    let tip = if let Some(group) = group {
        let names: Vec<_> = group.get_subcommands().map(Command::get_name).collect();
        (!names.is_empty()).then(|| format!("'quartet {}' has: {}", group.get_name(), names.join(", ")))
    } else if let Some((_, tip)) = ANSWERS.iter().find(|(words, _)| words.contains(&guess.as_str())) {
        Some((*tip).to_owned())
    } else {
        let singular = guess.strip_suffix('s').and_then(|name| root.find_subcommand(name));
        let group = singular.filter(|group| group.find_subcommand("list").is_some());
        group.map(|group| format!("'quartet {} list' lists them", group.get_name()))
    };
    if let Some(tip) = tip {
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
}
