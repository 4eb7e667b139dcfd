//! Imports the JSON file of Mosquitto's dynamic security plugin: its clients become users, and their roles become the ACL.
//!
//! In the plugin the first matching rule decides, going through a client's roles and then the roles of its groups. In Quartet a denial
//! wins, whichever group has it. So clients with the same roles in the same order share one ACL group, whose rules are computed for that
//! order (`roles.rs`).

mod roles;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use quartet_acl::RuleSubject;
use quartet_broker::UserEdit;
use quartet_packet::Utf8String;
use serde_json::Value;

use super::{Import, access_list};
use crate::first_match::{Budget, TooMany};
use crate::pattern::is_plain;
use crate::{Outcome, installation};
use roles::Roles;

/// A set of clients that have the same roles in the same order, and therefore share one ACL group.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Class<'a> {
    /// The base name of the ACL group: the names of the clients' own roles and of their groups, joined with `+`.
    label: String,
    roles: Vec<&'a str>,
    /// Whether the clients' user names are empty or contain special characters, so that Quartet's `%u` may not match them.
    has_odd_names: bool,
}

/// Writes the ACL, and returns the users.
///
/// # Errors
/// Fails if the text is not a dynamic security file, or needs more rules than an ACL can hold.
pub(super) fn translate(path: &Path, text: &str, import: &mut Import<'_>) -> Result<Vec<UserEdit>, String> {
    let place = path.display().to_string();
    let file: Value = serde_json::from_str(text)
        .map_err(|error| format!("{place}: it is no JSON, at line {}; copy it again", error.line()))?;
    if !file["clients"].is_array() && !file["roles"].is_array() {
        return Err(format!("{place}: it has neither clients nor roles; name the dynamic-security.json"));
    }
    let mut groups_of = BTreeMap::<&str, Vec<(&Value, &Value)>>::new();
    for group in items(&file["groups"]) {
        for member in items(&group["clients"]) {
            groups_of.entry(name(member, "username")).or_default().push((member, group));
        }
    }
    let mut clients = BTreeMap::<&str, Vec<&Value>>::new();
    items(&file["clients"])
        .for_each(|client| clients.entry(name(client, "username")).or_default().push(client));
    let (mut users, mut classes, mut client_ids) = (Vec::new(), BTreeMap::new(), BTreeSet::new());
    let mut labels = BTreeMap::<String, usize>::new();
    for (name, clients) in clients {
        let mut user = match user(name, &clients, &mut client_ids) {
            Ok(user) => user,
            Err(why) => {
                import.notes.add(
                    &place,
                    format!("client {name:?}"),
                    Outcome::Missing,
                    format!("left out: {why}"),
                );
                continue;
            }
        };
        let class = class(name, clients[0], groups_of.remove(name).unwrap_or_default());
        let group: &String = classes.entry(class).or_insert_with_key(|class: &Class<'_>| {
            match *labels.entry(class.label.clone()).and_modify(|count| *count += 1).or_insert(1) {
                1 => class.label.clone(),
                count => format!("{}#{count}", class.label),
            }
        });
        user.groups = Some([group].into_iter().collect());
        users.push(user);
    }
    let anonymous = items(&file["groups"])
        .find(|group| file["anonymousGroup"].as_str() == Some(name(group, "groupname")));
    let anonymous = Class {
        label: String::new(),
        roles: anonymous.map(role_names).unwrap_or_default(),
        has_odd_names: true,
    };
    let subjects = classes.into_iter().map(|(class, group)| (RuleSubject::Group(group), class));
    let list = list(&file, subjects.chain([(RuleSubject::Anonymous, anonymous)]), &place, import);
    let list = list.map_err(|TooMany| {
        format!("{place}: its roles need more rules than an ACL takes; let clients share roles")
    })?;
    import.installation.set_access_list(list.into_bytes());
    access_list::judge_late(path, import);
    Ok(users)
}

fn list<'a>(
    file: &'a Value,
    subjects: impl Iterator<Item = (RuleSubject, Class<'a>)>,
    place: &str,
    import: &mut Import<'_>,
) -> Result<String, TooMany> {
    let (mut roles, mut budget) = (Roles::new(file), Budget::default());
    let mut list = "# From the roles of dynamic security. Each user is in one of these groups: see `quartet user list`.\ndefault deny\n".to_owned();
    for (subject, class) in subjects {
        let rules = roles.rules(&class.roles, class.has_odd_names, &mut budget)?;
        list.extend((!rules.is_empty()).then_some('\n'));
        for rule in rules {
            budget.keep(&subject, &rule.filter)?;
            list += &rule.line(&subject);
        }
    }
    for (original, text) in roles.remarks {
        import.notes.add(place, original, Outcome::Differs, text);
    }
    let text = "a subscription is granted and gets what the client could get by any subscription, also if it is shared. Nobody is kept from \
                unsubscribing. There are no $CONTROL topics";
    import.notes.add(place, "rules for subscribing", Outcome::Differs, text);
    Ok(list)
}

fn user<'a>(
    name: &str,
    clients: &[&'a Value],
    client_ids: &mut BTreeSet<&'a str>,
) -> Result<UserEdit, &'static str> {
    let [client] = clients else { return Err("it comes twice") };
    if name.is_empty() || Utf8String::try_from(name).is_err() {
        return Err("MQTT does not allow such a name");
    }
    let client_id = client["clientid"].as_str().filter(|id| !id.is_empty());
    if client_id.is_some_and(|id| !client_ids.insert(id)) {
        return Err("another client is bound to its client id, and here only one user can have it");
    }
    let in_parts = || {
        Some(format!(
            "$7${}${}${}",
            client["iterations"].as_u64()?,
            client["salt"].as_str()?,
            client["password"].as_str()?
        ))
    };
    let hash = client["encoded_password"].as_str().map(str::to_owned).or_else(in_parts);
    let about: Vec<&str> = ["textname", "textName", "textdescription"]
        .iter()
        .filter_map(|field| client[field].as_str())
        .collect();
    Ok(UserEdit {
        is_disabled: client["disabled"].as_bool(),
        client_ids: client_id.map(|id| vec![id.into()]),
        only_own_client_ids: Some(client_id.is_some()),
        note: Some(about.join(": ").chars().take(250).collect::<String>().into()),
        ..installation::user(name, hash.as_deref())
    })
}

/// Determines a client's `Class` from its roles and groups. `groups` holds a pair (membership entry, group) for each group of the client.
fn class<'a>(user: &str, client: &'a Value, mut groups: Vec<(&'a Value, &'a Value)>) -> Class<'a> {
    groups.sort_by_key(|(member, group)| (-priority(member), name(group, "groupname")));
    let own = role_names(client);
    let parts: Vec<&str> =
        own.iter().copied().chain(groups.iter().map(|(_, group)| name(group, "groupname"))).collect();
    // Replace `#`, which is reserved for the numeric suffix that distinguishes equal labels.
    let label = parts.join("+").replace(|character: char| character.is_control() || character == '#', "-");
    Class {
        label: if label.is_empty() { "default".to_owned() } else { label },
        roles: own.into_iter().chain(groups.iter().flat_map(|(_, group)| role_names(group))).collect(),
        has_odd_names: !is_plain(user),
    }
}

/// The roles of a client or a group: the highest priority first, then by name.
fn role_names(holder: &Value) -> Vec<&str> {
    let mut roles: Vec<_> =
        items(&holder["roles"]).map(|role| (-priority(role), name(role, "rolename"))).collect();
    roles.sort_unstable();
    roles.into_iter().map(|(_, name)| name).collect()
}

fn priority(entry: &Value) -> i128 {
    entry["priority"].as_i64().unwrap_or(-1).into()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn name<'a>(entry: &'a Value, field: &str) -> &'a str {
    entry[field].as_str().unwrap_or_default()
}
