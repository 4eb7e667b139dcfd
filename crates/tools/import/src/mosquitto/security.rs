//! Who may connect and what they may do. Quartet has one set of users and one ACL for all listeners. A tenant has its own part of
//! that ACL, so its listeners may have another ACL file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::lines::Line;
use super::plugins::UserStore;
use super::rules::Rules;
use super::{Import, access_list, dynamic_security, go_auth, passwords};
use crate::Outcome;

/// A file that all listeners share.
#[derive(Debug)]
struct SharedFile {
    path: PathBuf,
    text: String,
}

impl SharedFile {
    /// Whether `line` names this file, or a file with the same content.
    fn is_named_by(&self, line: &Line, import: &Import<'_>) -> Result<bool, String> {
        Ok(self.path == import.find(line)? || self.text == import.text(line)?)
    }
}

/// The users and the ACL that all imported listeners share.
#[derive(Debug, Default)]
pub(super) struct Security {
    passwords: Option<SharedFile>,
    access_list: Option<SharedFile>,
    /// The tenants whose listeners have an ACL file. The value is that file's text, or `None` if the tenant uses the shared ACL.
    pub(super) tenant_lists: BTreeMap<String, Option<String>>,
    /// Whether the password file and the ACL come from a plugin with users and rights of its own.
    has_store: bool,
    /// The names of the users.
    users: BTreeSet<String>,
    /// Whether a listener takes user names from certificates, as Mosquitto did.
    pub(super) has_certified_users: bool,
    /// Whether a listener admits anonymous clients.
    pub(super) has_anonymous_clients: bool,
}

impl Security {
    /// Imports a listener's password and ACL files as the shared files, if there are none yet. If one of its files conflicts with a shared
    /// file, imports nothing and returns the line that names it.
    pub(super) fn share<'a>(
        &mut self,
        rules: &Rules<'a>,
        import: &mut Import<'_>,
    ) -> Result<Option<&'a Line>, String> {
        // Files read by a plugin with its own users cannot be mixed with files read by Mosquitto itself, because the same text can grant
        // different rights.
        let is_other_kind =
            rules.store.is_some() != self.has_store && (self.has_passwords() || self.has_access_list());
        if let Some(line) = rules.passwords.iter().chain(&rules.access_lists).next().filter(|_| is_other_kind)
        {
            return Ok(Some(line));
        }
        let own = self.own_list(rules, import)?;
        let of_tenant = rules.tenant.zip(rules.access_lists.first());
        if let Some((tenant, line)) = of_tenant
            && self.tenant_lists.get(tenant).is_some_and(|known| *known != own)
        {
            return Ok(Some(line));
        }
        let access_lists = if own.is_some() { &Vec::new() } else { &rules.access_lists };
        let [mut passwords, mut list] = [None, None];
        let kinds = [
            (&rules.passwords, &self.passwords, &mut passwords),
            (access_lists, &self.access_list, &mut list),
        ];
        for (lines, shared, new) in kinds {
            for line in lines {
                let path = import.find(line)?;
                match shared.as_ref().or(new.as_ref()) {
                    Some(known) if known.is_named_by(line, import)? => {}
                    Some(_) => return Ok(Some(line)),
                    None => *new = Some(SharedFile { path, text: import.text(line)? }),
                }
            }
        }
        self.tenant_lists.extend(of_tenant.map(|(tenant, _)| (tenant.to_owned(), own)));
        let users = match (rules.store, &passwords) {
            (_, None) => None,
            (None, Some(file)) => Some(passwords::translate(&file.path, &file.text, import)),
            (Some(UserStore::DynamicSecurity(_)), Some(file)) => {
                Some(dynamic_security::translate(&file.path, &file.text, import)?)
            }
            (Some(UserStore::GoAuth(plugin)), Some(file)) => {
                Some(plugin.users(&file.path, &file.text, import))
            }
        };
        if let Some(users) = users {
            self.users = users.iter().map(|user| user.name.to_string()).collect();
            import.installation.set_users(users);
        }
        match (rules.store, &list) {
            (_, None) | (Some(UserStore::DynamicSecurity(_)), _) => {}
            (None, Some(file)) => {
                let is_of_plugin = rules.access_lists.iter().any(|line| line.option != "acl_file");
                access_list::translate(&file.path, &file.text, is_of_plugin, import);
            }
            (Some(UserStore::GoAuth(_)), Some(file)) => {
                go_auth::access_list(&file.path, &file.text, &self.users, import)?
            }
        }
        (self.passwords, self.access_list) =
            (self.passwords.take().or(passwords), self.access_list.take().or(list));
        self.has_store |= rules.store.is_some();
        let how = if rules.tenant.is_some() { "has the rules" } else { "is a copy" };
        for line in &rules.access_lists {
            line.say(Outcome::Same, format!("access.file {how} of {}", import.find(line)?.display()));
        }
        if let Some(line) = rules.store.and_then(|store| store.files().1) {
            line.say(Outcome::Same, format!("access.file has the rules of {}", import.find(line)?.display()));
        }
        for line in &rules.passwords {
            let path = import.find(line)?;
            line.say(
                Outcome::Same,
                format!("users of the cluster: {}, from {}", self.users.len(), path.display()),
            );
        }
        Ok(None)
    }

    /// Returns the ACL text of a tenant's listener if it differs from the shared ACL.
    fn own_list(&self, rules: &Rules<'_>, import: &mut Import<'_>) -> Result<Option<String>, String> {
        match (rules.tenant, &self.access_list, &rules.access_lists[..]) {
            (Some(_), Some(shared), [line]) if !self.has_store && !shared.is_named_by(line, import)? => {
                let (path, text) = (import.find(line)?, import.text(line)?);
                Ok(Some(access_list::copy(&path, &text, line.option != "acl_file", import)))
            }
            _ => Ok(None),
        }
    }

    pub(super) fn has_passwords(&self) -> bool {
        self.passwords.is_some()
    }

    pub(super) fn has_access_list(&self) -> bool {
        self.access_list.is_some()
    }

    /// Whether a client that had this user name in Mosquitto will have the same user name in Quartet.
    pub(super) fn knows(&self, user: &str) -> bool {
        self.users.contains(user) || (self.has_certified_users && !user.contains("CN="))
    }

    /// Returns a report remark if the listener had no password file or ACL of its own, and is now subject to that of the other listeners.
    pub(super) fn shared_with(&self, rules: &Rules<'_>) -> Option<&'static str> {
        let has_list =
            rules.tenant.map_or(self.has_access_list(), |tenant| self.tenant_lists.contains_key(tenant));
        match (self.has_passwords() && rules.passwords.is_empty(), has_list && rules.access_lists.is_empty())
        {
            (true, true) => Some("the password file and the ACL of the other listeners apply here too"),
            (true, false) => Some("the password file of the other listeners applies here too"),
            (false, true) => Some("the ACL of the other listeners applies here too"),
            (false, false) => None,
        }
    }

    /// Returns the report note for a listener that admits anonymous clients.
    pub(super) fn note_on_anonymous(&self) -> (Outcome, &'static str) {
        match self.has_access_list() && !self.has_passwords() {
            true => (
                Outcome::Differs,
                "anonymous = \"allow\". Without a password file, user names are ignored: a client that sends one has the rights of \
                 anonymous clients. Give the users passwords with `quartet user add`",
            ),
            false => {
                (Outcome::Same, "anonymous = \"allow\"; for other machines that needs node.insecure = true")
            }
        }
    }
}
