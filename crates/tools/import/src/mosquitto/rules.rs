//! Collects the lines that control access to one Mosquitto listener, from anywhere in the configuration.

use super::lines::{Line, Section};
use super::mount_points;
use super::options::Sections;
use super::plugins::{Effect, Plugins, UserStore};
use crate::Outcome;

/// The authentication and authorization settings of one Mosquitto listener.
#[derive(Debug, Default)]
pub(super) struct Rules<'a> {
    /// The lines that name password files: `password_file`, and options of plugins.
    pub(super) passwords: Vec<&'a Line>,
    /// The lines that name ACL files: `acl_file`, and options of plugins.
    pub(super) access_lists: Vec<&'a Line>,
    /// The plugin (dynamic security or go-auth) whose own format the password and ACL files have, if any.
    pub(super) store: Option<UserStore<'a>>,
    /// Lines that may restrict access in a way that Quartet does not support, such as an unknown plugin.
    pub(super) guards: Vec<&'a Line>,
    /// The line that decides about anonymous clients.
    pub(super) anonymous: Option<&'a Line>,
    /// Whether clients need no credentials.
    pub(super) is_open: bool,
    /// The tenant that the listener's `mount_point` is translated into.
    pub(super) tenant: Option<&'a str>,
}

impl<'a> Rules<'a> {
    pub(super) fn of(
        listener: &Section<'a>,
        sections: &Sections<'a>,
        plugins: &Plugins<'a>,
    ) -> Result<Self, String> {
        let own = if sections.per_listener { listener } else { &sections.general };
        let anonymous = listener.get("listener_allow_anonymous").or(own.get("allow_anonymous"));
        let mut rules = Self {
            passwords: Vec::from_iter(own.get("password_file")),
            access_lists: Vec::from_iter(own.get("acl_file")),
            guards: Vec::from_iter(sections.general.get("clientid_prefixes")),
            store: None,
            tenant: mount_points::tenant(listener),
            anonymous,
            // With no listener configured, Mosquitto serves only the local machine and by default admits anonymous clients, even with a
            // password file.
            is_open: anonymous.map_or(Ok(sections.is_local_only()), Line::is_true)?,
        };
        let mut stores = Vec::new();
        for line in sections.general.lines().chain(listener.lines()) {
            let Some(effect) = plugins.used_by(line) else { continue };
            match effect {
                Effect::Passwords(file) => rules.passwords.push(file),
                Effect::AccessList(file) => rules.access_lists.push(file),
                Effect::Store(store) => stores.push((line, store)),
                Effect::None => continue,
                Effect::Unknown => rules.guards.push(line),
            }
            if line.option == "plugin_use" {
                line.say(Outcome::Same, "the listener has the plugin's file");
            }
        }
        match stores[..] {
            [(_, store)] if rules.passwords.is_empty() && rules.access_lists.is_empty() => {
                let (passwords, access_list) = store.files();
                (rules.passwords, rules.access_lists, rules.store) =
                    (vec![passwords], Vec::from_iter(access_list), Some(store));
                // The go-auth plugin rejects clients without a user name, even if `allow_anonymous` is on.
                rules.is_open &= matches!(store, UserStore::DynamicSecurity(_));
            }
            // A plugin combined with other sources of users or rights is not translated, because the order in which Mosquitto consults them
            // differs between releases.
            _ => rules.guards.extend(stores.iter().map(|(line, _)| *line)),
        }
        for line in rules.passwords.iter().chain(&rules.access_lists) {
            // This note is provisional. It is replaced if an imported listener uses the file.
            line.say(Outcome::Missing, "no listener with this file lets anybody in; see their notes");
        }
        Ok(rules)
    }
}
