//! Who may connect and what they may do. Quartet has one password file and one access list for all listeners.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::Import;
use super::lines::{Line, Section};
use super::options::Sections;
use crate::Outcome;

const PLUGINS: [&str; 4] = ["plugin", "auth_plugin", "global_plugin", "plugin_load"];

const DENY_ALL: &[u8] = b"default deny\n";

/// The path and the bytes of a file that all listeners share.
type SharedFile = (PathBuf, Vec<u8>);

/// The rules that all listeners share.
#[derive(Debug, Default)]
pub(super) struct Security {
    passwords: Option<SharedFile>,
    access_list: Option<SharedFile>,
    /// Mosquitto had a guard that Quartet lacks, so nobody is let in without credentials.
    closes_anonymous: bool,
    /// The names in the password file.
    users: BTreeSet<String>,
    /// Whether a listener takes user names from certificates, as Mosquitto did.
    pub(super) has_certified_users: bool,
}

impl Security {
    /// Takes the first password file and the first access list that `rules` name, one section for each listener.
    pub(super) fn new(
        sections: &Sections<'_>,
        rules: &[&Section<'_>],
        import: &mut Import<'_>,
    ) -> Result<Self, String> {
        let mut security = Self::default();
        if let Some(line) = rules.iter().find_map(|rules| rules.get("password_file")) {
            let ((path, bytes), entries) = entries(line, import)?;
            let names = entries.iter().filter_map(|entry| entry.split_once(':'));
            security.users = names.map(|(name, _)| name.trim().to_owned()).collect();
            match entries.is_empty() {
                true => import.installation.set_no_passwords(),
                false => import.installation.set_passwords(bytes.clone()),
            };
            security.passwords = Some((path, bytes));
        }
        if let Some(line) = rules.iter().find_map(|rules| rules.get("acl_file")) {
            let ((path, bytes), entries) = entries(line, import)?;
            // In Mosquitto a list without rules allows nothing.
            import.installation.set_access_list(if entries.is_empty() {
                DENY_ALL.to_vec()
            } else {
                bytes.clone()
            });
            security.access_list = Some((path, bytes));
        }
        for line in sections.all_but_bridges() {
            if PLUGINS.contains(&line.option.as_str()) {
                security.closes_anonymous = true;
                let mut text = "there are no plugins, and this one may have kept clients out. So anonymous clients are refused".to_owned();
                if security.access_list.is_none() {
                    import.installation.set_access_list(DENY_ALL.to_vec());
                    text.push_str(", and the access list denies everything");
                }
                line.say(Outcome::Missing, text + ". Write its users and rules anew (docs/security.md)");
            } else if line.option == "clientid_prefixes" {
                security.closes_anonymous = true;
                line.say(Outcome::Missing, "any client id is accepted. So anonymous clients are refused");
            }
        }
        Ok(security)
    }

    pub(super) fn has_passwords(&self) -> bool {
        self.passwords.is_some()
    }

    /// Whether a client that had this user name in Mosquitto has it here too.
    pub(super) fn knows(&self, user: &str) -> bool {
        self.users.contains(user) || (self.has_certified_users && !user.contains("CN="))
    }

    /// Notes what becomes of a listener's files. Returns the line of one that is not the shared one.
    pub(super) fn other_file<'a>(
        &self,
        rules: &Section<'a>,
        import: &Import<'_>,
    ) -> Result<Option<&'a Line>, String> {
        let files = [
            ("password_file", &self.passwords, "authentication.password_file.path"),
            ("acl_file", &self.access_list, "access.file"),
        ];
        for (option, shared, key) in files {
            let Some(line) = rules.get(option) else { continue };
            let Some((shared_path, shared_bytes)) = shared else { return Ok(Some(line)) };
            let path = import.find(&line.value);
            if path != *shared_path && import.file(line)?.1 != *shared_bytes {
                return Ok(Some(line));
            }
            line.say(Outcome::Same, format!("{key} is a copy of {}", path.display()));
        }
        Ok(None)
    }

    /// What a listener without these files gets from the other listeners.
    pub(super) fn shared_with(&self, rules: &Section<'_>) -> Option<&'static str> {
        let lacks = |option, shared: &Option<_>| shared.is_some() && rules.get(option).is_none();
        match (lacks("password_file", &self.passwords), lacks("acl_file", &self.access_list)) {
            (true, true) => {
                Some("the password file and the access list of the other listeners apply here too")
            }
            (true, false) => Some("the password file of the other listeners applies here too"),
            (false, true) => Some("the access list of the other listeners applies here too"),
            (false, false) => None,
        }
    }

    /// Whether clients without credentials are let in. `line` says so, or else `default`.
    pub(super) fn allows_anonymous(&self, line: Option<&Line>, default: bool) -> Result<bool, String> {
        let Some(line) = line else { return Ok(default && !self.closes_anonymous) };
        let (outcome, text) = match line.is_true()? {
            false => (Outcome::Same, "anonymous = \"deny\", the default"),
            true if self.closes_anonymous => {
                (Outcome::Differs, "anonymous = \"deny\", since Mosquitto had a guard that Quartet lacks")
            }
            true if self.access_list.is_some() && !self.has_passwords() => (
                Outcome::Differs,
                "anonymous = \"allow\". Without a password file, user names are ignored: rules for users do not apply",
            ),
            true => {
                (Outcome::Same, "anonymous = \"allow\"; for other machines that needs node.insecure = true")
            }
        };
        line.say(outcome, text);
        Ok(line.is_true()? && !self.closes_anonymous)
    }
}

/// The file that a line names, and its lines that are not comments.
fn entries(line: &Line, import: &Import<'_>) -> Result<(SharedFile, Vec<String>), String> {
    let (path, bytes) = import.file(line)?;
    let text = import.machine.text(&path, bytes.clone()).map_err(|why| line.fault(&why))?;
    let entries = text.lines().map(str::trim).filter(|entry| !entry.is_empty() && !entry.starts_with('#'));
    Ok(((path, bytes), entries.map(str::to_owned).collect()))
}
