//! Turns the operators' changes that were lost in a site failover into `quartet` command lines that repeat them on the new cluster.
//!
//! A change that no command can repeat is written as a shell comment. The log stores only hashes of secrets, so a repeated command
//! generates a new secret.

use std::cell::RefCell;
use std::collections::HashSet;
use std::io;
use std::path::{Path, PathBuf};

use clap::CommandFactory;
use quartet_broker::{
    AuditAction, BanTarget, ChangeRegistry, ClusterCommand, Expects, LinkChange, RegistryChange, SecretEdit,
    TenantEdit, Timestamp, UserEdit,
};
use quartet_broker::{LoadAccess, Switch};
use serde_json::{Map, Value, json};

use crate::commands::calendar::date_and_time;
use crate::commands::shell::quoted;
use crate::commands::table::escaped;
use crate::new_file;

/// Maximum number of commands printed to the terminal. The file `lost-changes.txt` lists them all.
const PRINTED: usize = 20;

/// Commands that can be rebuilt from their audit record alone, because the record's subject is their only argument.
const NAMED: [&str; 11] = [
    "tenant remove",
    "user disable",
    "user enable",
    "user remove",
    "token remove",
    "link remove",
    "link pause",
    "stream remove",
    "queue remove",
    "session delete",
    "site prefer",
];

/// Commands whose audit records are skipped: either there is nothing to repeat, or another log entry describes the change in more detail.
const LEFT_OUT: [&str; 10] = [
    "drain",
    "reload",
    "client kick",
    "cluster transfer-leader",
    "site promote",
    "site publish",
    "acl load",
    "acl clear",
    "link add",
    "link change",
];

thread_local! {
    /// Building it takes milliseconds, and an import may have thousands of users.
    static PARSER: RefCell<clap::Command> = RefCell::new(crate::commands::Arguments::command());
}

/// Collects the lost changes as command lines. Its size is bounded by the length of the log.
pub(super) struct LostChanges {
    dir: PathBuf,
    /// The commands handled so far, to skip duplicates: the log may contain the same cluster command several times.
    seen: HashSet<ClusterCommand>,
    lines: Vec<String>,
}

impl LostChanges {
    pub(super) fn new(dir: PathBuf) -> Self {
        Self { dir, seen: HashSet::new(), lines: Vec::new() }
    }

    pub(super) fn add(&mut self, date: u64, change: ClusterCommand) -> io::Result<()> {
        if !self.seen.insert(change.clone()) {
            return Ok(());
        }
        let commands = match change {
            ClusterCommand::LoadAccess(load) if load.text.is_empty() => {
                vec![command("acl clear", &[], json!({}))]
            }
            ClusterCommand::LoadAccess(load) => {
                let file = self.dir.join(format!("lost-acl-{}", self.seen.len()));
                new_file::replace(&file, &load.text, new_file::PRIVATE)?;
                vec![command("acl load", &[&file.to_string_lossy()], json!({}))]
            }
            ClusterCommand::ChangeLink(ref link)
                if let LinkChange::Define { definition, .. } = &link.change =>
            {
                let mut options: Map<_, _> = serde_json::from_str(definition).unwrap_or_default();
                options.retain(|name, value| name != "retired_filters" && *value != "");
                options.insert("replace".to_owned(), true.into());
                vec![command("link add", &[link.name.as_str()], options.into())]
            }
            ClusterCommand::ChangeRegistry(ChangeRegistry {
                request,
                change: RegistryChange::Switch(switch),
                ..
            }) => {
                return parts_of(request, *switch).into_iter().try_for_each(|part| self.add(date, part));
            }
            ClusterCommand::ChangeRegistry(ChangeRegistry { change: RegistryChange::Failed(_), .. }) => {
                vec!["# a change just above has failed".to_owned()]
            }
            ClusterCommand::ChangeRegistry(ChangeRegistry { action: Some(deed), change, .. })
                if !LEFT_OUT.contains(&&*deed.action) =>
            {
                of_deed(&deed, &change)
            }
            _ => Vec::new(),
        };
        self.lines
            .extend(commands.into_iter().map(|command| format!("{command}  # {} UTC", date_and_time(date))));
        Ok(())
    }

    /// Writes `lost-changes.txt`, if there are any changes. Returns the lines to print for the operator.
    pub(super) fn finish(self) -> io::Result<Vec<String>> {
        if self.lines.is_empty() {
            return Ok(Vec::new());
        }
        let file = self.dir.join("lost-changes.txt");
        new_file::replace(&file, &(self.lines.join("\n") + "\n"), new_file::PRIVATE)?;
        let head =
            format!("the new cluster lacks the changes in {}; run those that you still want:", quoted(&file));
        let more = (self.lines.len() > PRINTED).then(|| format!("  and {} more", self.lines.len() - PRINTED));
        Ok([head]
            .into_iter()
            .chain(self.lines.iter().take(PRINTED).map(|line| format!("  {line}")))
            .chain(more)
            .collect())
    }
}

/// The changes of a switch as single commands, in the order of its audit records.
fn parts_of(
    request: u64,
    Switch { read_at, acl, tenants, links, actions, .. }: Switch,
) -> Vec<ClusterCommand> {
    let mut definitions = links.into_iter().filter(|link| matches!(link.change, LinkChange::Define { .. }));
    let part = |deed: AuditAction| {
        let change = match &*deed.action {
            "acl load" | "acl clear" => {
                return Some(ClusterCommand::LoadAccess(LoadAccess {
                    text: acl.clone()?,
                    replaces: read_at,
                    from_file: false,
                }));
            }
            "link add" => return definitions.next().map(ClusterCommand::ChangeLink),
            action @ ("tenant add" | "tenant change") => {
                let own = tenants
                    .iter()
                    .filter(|edit| (edit.expects == Expects::Absent) == (action == "tenant add"));
                RegistryChange::EditTenants(own.cloned().collect())
            }
            _ => RegistryChange::Record,
        };
        let (valid_until, asked_at) = Default::default();
        Some(ClusterCommand::ChangeRegistry(ChangeRegistry {
            request,
            valid_until,
            asked_at,
            action: Some(deed.into()),
            change,
        }))
    };
    actions.into_iter().filter_map(part).collect()
}

fn of_deed(AuditAction { action, subject, .. }: &AuditAction, change: &RegistryChange) -> Vec<String> {
    let with_options = subject
        .split_once(" {")
        .and_then(|(name, rest)| Some((name, serde_json::from_str::<Value>(&format!("{{{rest}")).ok()?)));
    vec![match (&**action, change, with_options) {
        (_, RegistryChange::RemoveUsers(names), _) => {
            return names.iter().map(|name| command(action, &[name], json!({}))).collect();
        }
        (action, ..) if NAMED.contains(&action) => command(action, &[subject], json!({})),
        (_, RegistryChange::EditTenants(edits), _) => {
            return edits.iter().flat_map(|edit| of_tenant(action, edit)).collect();
        }
        (_, RegistryChange::EditUsers(edits) | RegistryChange::EditUsersInScope(_, edits), _) => {
            return edits.iter().flat_map(|edit| of_user(edit, subject)).collect();
        }
        (_, RegistryChange::Ban(ban), _) => {
            let (kind, name) = banned(&ban.target);
            command(action, &[], json!({ kind: name, "reason": ban.reason, "until": ban.until.map(date) }))
        }
        (_, RegistryChange::Unban(target), _) => {
            let (kind, name) = banned(target);
            command(action, &[], json!({ kind: name }))
        }
        (_, RegistryChange::AddToken(token), _) => command(
            action,
            &[&token.name],
            json!({ "tenant": token.tenant.map(|_| tenant_in(subject)), "role": format!("{:?}", token.role).to_lowercase(), "groups": token.groups, "prefix": (!token.prefix.is_empty()).then_some(&token.prefix), "until": token.until.map(date) }),
        ),
        ("link rename", ..) => command(action, &Vec::from_iter(subject.split(' ')), json!({})),
        ("settings", ..) => command("settings set", &assignments(subject), json!({})),
        ("stream add" | "stream change" | "queue add" | "queue change", _, Some((name, options))) => {
            command(action, &[name], options)
        }
        ("backlog limit", _, Some((holder, Value::Object(mut options)))) => {
            options.extend(holder.split_once(' ').map(|(kind, name)| (kind.to_owned(), name.into())));
            command(action, &[], options.into())
        }
        ("backlog limit", ..)
            if let Some((kind, name)) =
                subject.strip_suffix(" default").and_then(|holder| holder.split_once(' ')) =>
        {
            command("backlog reset", &[], json!({ kind: name }))
        }
        ("retained delete", ..) => {
            format!("# {action} {} (site publish --retain repeats it)", escaped(subject))
        }
        ("queue purge" | "delayed cancel" | "dead-letters clear", ..) => {
            format!("# {action} {} (site publish may bring these back)", escaped(subject))
        }
        _ => format!("# {action} {}", escaped(subject)),
    }]
}

fn of_tenant(action: &str, edit: &TenantEdit) -> Vec<String> {
    let mut options = json!({ "note": edit.note });
    for (quota, most) in &edit.quotas {
        options[quota.name()] = most.map_or(json!("unlimited"), Value::from);
    }
    let state =
        edit.is_disabled.map(|is_disabled| if is_disabled { "tenant disable" } else { "tenant enable" });
    let fields = (state != Some(action)).then_some((action, options));
    fields
        .into_iter()
        .chain(state.zip(Some(json!({}))))
        .map(|(action, options)| command(action, &[&edit.name], options))
        .collect()
}

/// Extracts the tenant's name from an audit record's subject, because the logged change has only the tenant's number. If the name is
/// missing or ambiguous, returns a placeholder that makes the command fail: without a tenant, it would grant access to all tenants.
fn tenant_in(subject: &str) -> &str {
    let mut names = subject.split([';', ',']).filter_map(|part| part.strip_prefix(" tenant "));
    names.next().filter(|_| names.next().is_none()).unwrap_or("ITS TENANT")
}

fn of_user(edit: &UserEdit, subject: &str) -> Vec<String> {
    let list = |names: &[Box<str>]| if names.is_empty() { json!("") } else { json!(names) };
    let mut options = json!({
        "groups": edit.groups.as_ref().map(|groups| list(groups.names())),
        "client_ids": edit.client_ids.as_deref().map(list),
        "only_own_client_ids": edit.only_own_client_ids.map(|only| only.to_string()),
        "until": edit.until.map(|until| until.map_or("never".to_owned(), date)),
        "note": edit.note,
        "tenant": edit.tenant.map(|tenant| tenant.map_or("", |_| tenant_in(subject))),
    });
    let (mut commands, of) = (Vec::new(), |action, options| command(action, &[&edit.name], options));
    if edit.expects == Expects::Present {
        let has_options = options.as_object().is_some_and(|all| all.values().any(|value| !value.is_null()));
        commands.extend(has_options.then(|| of("user change", options)));
        commands.extend(edit.secret.as_ref().map(|secret| match secret {
            SecretEdit::Replace(_) | SecretEdit::IfNone(_) => of("user passwd", json!({})),
            SecretEdit::Rotate(_, until) => {
                of("user passwd", json!({ "keep_old": until.map_or("never".to_owned(), date) }))
            }
            SecretEdit::EndOld => of("user passwd", json!({ "end_old": true })),
            SecretEdit::KeepOld(_) => {
                format!("# the old secret of the user {} got another end", escaped(&edit.name))
            }
            SecretEdit::EndAll => format!("# all secrets of the user {} were revoked", escaped(&edit.name)),
        }));
    } else {
        options["no_secret"] = matches!(edit.secret, None | Some(SecretEdit::EndAll)).into();
        commands.push(of("user add", options));
    }
    commands.extend((edit.is_disabled == Some(true)).then(|| of("user disable", json!({}))));
    commands
}

/// Splits text such as `a=1 GiB b=2` into its `KEY=VALUE` assignments. Values may contain spaces.
fn assignments(mut text: &str) -> Vec<&str> {
    let mut all = Vec::new();
    while let Some(at) = text.rfind('=').and_then(|sign| text[..sign].rfind(' ')) {
        all.insert(0, &text[at + 1..]);
        text = &text[..at];
    }
    [vec![text], all].concat()
}

fn banned(target: &BanTarget) -> (&'static str, String) {
    match target {
        BanTarget::ClientId(id) => ("client_id", id.to_string()),
        BanTarget::User(name) => ("user", name.to_string()),
        BanTarget::Address(network) => ("ip", network.to_string()),
    }
}

fn date(at: Timestamp) -> String {
    format!("{}Z", date_and_time(at.0).split('.').next().unwrap_or_default().replace(' ', "T"))
}

/// Builds a `quartet` command line with a flag for each option. The line is commented out if `quartet` would reject it, or if an argument
/// contains a character that must be escaped, such as a line break.
fn command(action: &str, arguments: &[&str], options: Value) -> String {
    let mut words = Vec::from_iter(["quartet"].into_iter().chain(action.split(' ')).map(str::to_owned));
    for (name, value) in options.as_object().into_iter().flatten() {
        let is_list = value.is_array() || matches!(name.as_str(), "groups" | "client_ids");
        let flag = name
            .strip_suffix('s')
            .filter(|_| is_list)
            .unwrap_or(name)
            .replace("from_stream", "stream")
            .replace('_', "-");
        for value in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
            words.extend(match value {
                Value::Null | Value::Bool(false) => None,
                Value::Bool(true) => Some(format!("--{flag}")),
                Value::String(text) => Some(format!("--{flag}={text}")),
                other => Some(format!("--{flag}={other}")),
            });
        }
    }
    words.extend(arguments.iter().any(|word| word.starts_with('-')).then(|| "--".to_owned()));
    words.extend(arguments.iter().map(|word| (*word).to_owned()));
    let is_valid = words.iter().all(|word| escaped(word) == *word)
        && PARSER.with_borrow_mut(|parser| parser.try_get_matches_from_mut(&words).is_ok());
    let shown =
        |word: &String| Vec::from_iter(word.splitn(2, '=').map(|part| quoted(Path::new(part)))).join("=");
    format!("{}{}", if is_valid { "" } else { "# " }, Vec::from_iter(words.iter().map(shown)).join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_characters_in_names_cannot_inject_flags_or_shell_commands() {
        let disable = |name| command("user disable", &[name], json!({}));
        assert_eq!(disable("-a; b"), "quartet user disable -- '-a; b'");
        assert!(disable("a\nb").starts_with("# ") && !disable("a\nb").contains('\n'));
        assert_eq!(assignments("a=1 GiB b=2"), ["a=1 GiB", "b=2"]);
    }
}
