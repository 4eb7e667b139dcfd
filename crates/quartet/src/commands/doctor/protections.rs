//! Lists the protections that are off. A running cluster is asked; before its first start, the configuration says what it will have.

use std::collections::BTreeMap;

use futures::future::join_all;
use quartet_admin::Address;
use quartet_admin::nodes::GetNode;
use quartet_admin::settings::GetSettings;
use quartet_configuration::Config;
use quartet_operators::admin::address;

use super::finding::{Finding, Severity};

/// The settings that limit clients. They have no default, because only the operator knows good values.
const LIMITS: [(&str, &str); 3] = [
    ("maximum_session_expiry", "an abandoned session collects messages for ever"),
    ("maximum_user_queued_bytes", "the sessions of one user can take all room for waiting messages"),
    ("maximum_user_connections", "one user can take all connections"),
];

/// What protects a cluster.
struct Protections {
    /// The value of each setting, without quotes.
    settings: BTreeMap<String, String>,
    has_acl: bool,
    has_backup: bool,
}

pub(super) async fn check(config: &Config) -> Vec<Finding> {
    let protections = in_force(config).await.unwrap_or_else(|| configured(config));
    let mut notes = Vec::new();
    if let Some(rule) = protections.settings.get("when_queue_full").filter(|rule| *rule != "keep") {
        let found = format!("{rule}, so a full queue drops acknowledged messages");
        notes.push(note("when_queue_full", &found, "quartet settings set when_queue_full=keep"));
    }
    if !protections.has_acl {
        notes.push(note("ACL", "there is none, so each client may use all topics", "quartet acl load FILE"));
    }
    if !protections.has_backup {
        let remedy = "turn on nightly backups, as docs/backup.md says";
        notes.push(note("backups", "no node has made one since it started", remedy));
    }
    for (key, risk) in LIMITS {
        if protections.settings.get(key).is_none_or(|value| value == "unlimited") {
            notes.push(note(key, &format!("no limit, so {risk}"), ""));
        }
    }
    for (key, risk) in config.limits.unlimited_for_one_client() {
        notes.push(note(&format!("limits.{key}"), &format!("no limit, so {risk}"), ""));
    }
    notes
}

fn note(what: &str, found: &str, remedy: &str) -> Finding {
    Finding::new(what, Severity::Note, found, remedy)
}

fn configured(config: &Config) -> Protections {
    let values =
        config.first_settings().into_iter().map(|key| (key.name.to_owned(), key.value.map(|(toml, _)| toml)));
    Protections { settings: unquoted(values), has_acl: config.has_access_file(), has_backup: false }
}

/// Asks the seeds. `None` if none of them serves.
async fn in_force(config: &Config) -> Option<Protections> {
    let own = address::of(config).ok()?;
    let others = config.cluster.seeds.iter().filter(|seed| seed.name != config.node.name);
    let mut nodes = Vec::from_iter(others.map(|seed| own.beside(seed.address.clone())));
    nodes.push(own);
    let answers = Vec::from_iter(join_all(nodes.iter().map(ask)).await.into_iter().flatten());
    let has_backup = answers.iter().any(|answer| answer.has_backup);
    Some(Protections { has_backup, ..answers.into_iter().next()? })
}

async fn ask(node: &Address) -> Option<Protections> {
    let status = node.ask(GetNode {}).await.ok().filter(|status| status.serving)?;
    let settings = node.ask(GetSettings {}).await.ok()?.settings;
    Some(Protections {
        settings: unquoted(settings.into_iter().map(|setting| (setting.key, setting.value))),
        has_acl: status.access_rules.is_some(),
        // A node that does not say may have made one.
        has_backup: status.backups_made != Some(0),
    })
}

fn unquoted(values: impl Iterator<Item = (String, Option<String>)>) -> BTreeMap<String, String> {
    values.filter_map(|(key, toml)| Some((key, toml?.trim_matches('"').to_owned()))).collect()
}
