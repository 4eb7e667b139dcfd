//! `quartet settings`: shows or changes the replicated settings of the whole cluster.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use quartet_admin::members::Member;
use quartet_admin::settings::{ChangeSettings, GetSettings, Setting, Settings};
use quartet_configuration::settings::STRICT;
use serde_json::{Value, json};

use super::cluster::change::ask_leader;
use super::plan::PlanFlags;
use super::style::{FAINT, PLAIN, STRONG};
use super::table::{Align, Cell, Table};
use super::target::Target;

/// How often `quartet dev` asks whether its cluster serves yet.
const UNTIL_IT_SERVES: Duration = Duration::from_millis(100);

/// Show or change the settings of the whole cluster
///
/// The settings are replicated: they are the same on all nodes, whatever the configuration files say.
///
/// Exit codes: 0 shown, or changed; 1 refused, or no node answers.
///
/// Examples:
///   quartet settings
///   quartet settings show maximum_sessions
///   quartet settings set events=true --dry-run
///   quartet settings set maximum_queued_messages=1000 maximum_queued_bytes=64MiB
///   quartet settings set maximum_session_expiry=7d --address 10.0.0.1:2884
///   quartet settings set maximum_session_expiry=never
///   quartet settings set maximum_sessions=default
#[derive(Args, Debug)]
#[command(verbatim_doc_comment, args_conflicts_with_subcommands = true)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    command: Option<SettingsCommand>,

    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Subcommand)]
enum SettingsCommand {
    /// Show all settings, or those that are named
    #[command(aliases = ["list", "get"])]
    Show {
        /// Name of a setting
        #[arg(value_name = "KEY")]
        keys: Vec<String>,

        #[command(flatten)]
        target: Target,
    },
    /// Change the named settings, and leave the others unchanged
    ///
    /// When the command returns, the change is in force on all nodes. If a lower limit costs stored messages, the command says
    /// which. A budget that does so needs --force.
    Set {
        /// A setting as in section `[settings]` of the configuration; the value `default` restores the default
        #[arg(value_name = "KEY=VALUE", required = true, value_parser = assignment)]
        assignments: Vec<String>,

        #[command(flatten)]
        plan: PlanFlags,

        #[command(flatten)]
        target: Target,
    },
}

/// Checks only that an argument has the form `KEY=VALUE`. The cluster validates the key and the value.
fn assignment(text: &str) -> Result<String, String> {
    match text.split_once('=') {
        Some((key, _)) if !key.trim().is_empty() => Ok(text.to_owned()),
        _ => Err("write it as KEY=VALUE".to_owned()),
    }
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let command =
        arguments.command.unwrap_or(SettingsCommand::Show { keys: Vec::new(), target: arguments.target });
    let (reply, target, text) = match command {
        SettingsCommand::Set { assignments, plan, target } => {
            let reply = plan.show(
                ask_leader(&target, plan.of(ChangeSettings { assignments, force: plan.force })).await?,
                target.output,
            )?;
            let text = changes(&reply);
            (reply, target, text)
        }
        SettingsCommand::Show { keys, target } => {
            let member = target.newest().await?;
            let reply = member.address.ask(GetSettings {}).await;
            let mut reply =
                reply.with_context(|| format!("the settings cannot be read from {}", member.name))?;
            for key in &keys {
                let is_known = reply.settings.iter().any(|setting| setting.key == *key);
                ensure!(is_known, "there is no setting {key:?}; quartet settings lists all");
            }
            reply.settings.retain(|setting| keys.is_empty() || keys.contains(&setting.key));
            // A narrow terminal may drop these columns, but not if the user asked for specific settings and so wants their descriptions.
            let dispensable: &[&str] = if keys.is_empty() { &["what it is for", "default"] } else { &[] };
            let text = table(&reply).dropping(dispensable).to_string();
            (reply, target, text)
        }
    };
    target.print(&to_json(&reply), |_| text)
}

/// `quartet dev --strict` on the cluster of an earlier start, which no longer reads `[settings]`.
pub(crate) async fn make_local_cluster_strict(target: &Target) -> anyhow::Result<()> {
    while !target.members().await?.iter().any(Member::is_held_by_dev) {
        tokio::time::sleep(UNTIL_IT_SERVES).await;
    }
    let request = ChangeSettings { assignments: vec![format!("{STRICT}=true")], force: false };
    ask_leader(target, request).await.context("the cluster is not strict")?;
    Ok(target.output.say("the cluster is strict")?)
}

/// Returns a setting's value without its TOML quotes, or "never" if the setting has no value.
fn value(toml: Option<&String>) -> &str {
    toml.map_or("never", |toml| toml.trim_matches('"'))
}

/// A table of all settings. Those that differ from their default are in bold.
fn table(reply: &Settings) -> Table {
    let columns = [("setting", Align::Left), ("value", Align::Right), ("default", Align::Right)];
    let mut table = Table::new(&[&columns[..], &[("what it is for", Align::Left)]].concat());
    for setting in &reply.settings {
        let style = if setting.value == setting.default { PLAIN } else { STRONG };
        table.row(vec![
            Cell::styled(&setting.key, style),
            Cell::styled(value(setting.value.as_ref()), style),
            Cell::styled(value(setting.default.as_ref()), FAINT),
            Cell::plain(&setting.text),
        ]);
    }
    table
}

/// Formats one line, `key: old -> new`, for each setting that changed.
fn changes(reply: &Settings) -> String {
    let changed = reply.settings.iter().filter(|setting| setting.changed);
    let line = |setting: &Setting| {
        let (before, now) = (value(setting.before.as_ref()), value(setting.value.as_ref()));
        format!("{}: {before} -> {now}\n", setting.key)
    };
    let lines: String = changed.map(line).collect();
    if lines.is_empty() {
        "nothing changes: the settings have these values already\n".to_owned()
    } else {
        lines
    }
}

fn to_json(reply: &Settings) -> Value {
    let settings = reply.settings.iter().map(|setting| {
        let Setting { key, value, default, text, changed, before } = setting;
        let mut object = json!({ "key": key, "value": value, "default": default, "text": text });
        if let (true, Some(object)) = (*changed, object.as_object_mut()) {
            object.insert("before".to_owned(), json!(before));
        }
        object
    });
    json!({ "cluster_id": reply.cluster_id, "settings": settings.collect::<Vec<_>>() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn setting(key: &str, value: Option<&str>, before: Option<Option<&str>>) -> Setting {
        Setting {
            key: key.into(),
            value: value.map(str::to_owned),
            default: Some("5".into()),
            text: "Most of it.".into(),
            changed: before.is_some(),
            before: before.flatten().map(str::to_owned),
        }
    }

    #[test]
    fn only_changed_settings_are_printed_with_their_previous_value() {
        let reply = |settings| Settings { settings, ..Settings::default() };
        let some = reply(vec![
            setting("a", Some("\"1 min\""), Some(None)),
            setting("b", Some("5"), None),
            setting("c", None, Some(Some("7"))),
        ]);
        assert_eq!(changes(&some), "a: never -> 1 min\nc: 7 -> never\n");
        let none = reply(vec![setting("b", Some("5"), None)]);
        assert_eq!(changes(&none), "nothing changes: the settings have these values already\n");
        assert_eq!(to_json(&some)["settings"][2]["before"], "7");
        assert!(to_json(&some)["settings"][1].get("before").is_none());
    }
}
