//! A user as `quartet apply` and the nodes describe it to each other, and what a change of that description means for its rights.

use serde::{Deserialize, Serialize};

use super::{Difference, NextRights};

/// It has no secret. The last three fields occur only in the description after a change
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UserSpec {
    pub tenant: Option<String>,
    pub groups: Vec<String>,
    pub client_ids: Vec<String>,
    pub only_own_client_ids: bool,
    pub until: Option<String>,
    pub note: String,
    pub disabled: Disabled,
    pub no_secret: bool,
    pub scram: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<SecretChange>,
    /// The new end of the older secret
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_old: Option<String>,
    /// An interrupted run has switched its rights, and has not written its record
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unfinished: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Disabled {
    Is(bool),
    /// It stays disabled, but by somebody else, as this text says
    By(String),
}

impl Default for Disabled {
    fn default() -> Self {
        Self::Is(false)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SecretChange {
    /// The file's secret replaces all others
    New,
    /// It is added, and the present one stays for a while
    Second,
    /// The file names none, so the command generates one
    Generated,
}

impl UserSpec {
    #[must_use]
    pub fn is_disabled(&self) -> bool {
        self.disabled != Disabled::Is(false)
    }

    /// Whether no secret that the user has had counts under this description.
    #[must_use]
    pub fn ends_earlier_secrets(&self) -> bool {
        self.no_secret || self.secret == Some(SecretChange::New)
    }
}

/// `None`: the user does not exist
#[derive(Debug)]
pub struct UserChange {
    pub before: Option<UserSpec>,
    pub after: Option<UserSpec>,
}

impl UserChange {
    /// # Errors
    /// The difference is not that of a user.
    pub fn of(difference: &Difference) -> serde_json::Result<Self> {
        Ok(Self {
            before: Option::deserialize(&difference.before)?,
            after: Option::deserialize(&difference.after)?,
        })
    }

    fn groups(spec: Option<&UserSpec>) -> &[String] {
        spec.map_or(&[], |spec| &spec.groups)
    }

    /// Whether the user stays, and is in other groups than its rights in force.
    #[must_use]
    pub fn is_regrouped(&self) -> bool {
        self.after
            .as_ref()
            .is_some_and(|after| !after.unfinished && Self::groups(self.before.as_ref()) != after.groups)
    }

    /// The rights to stage for the user, if they change.
    #[must_use]
    pub fn next_rights(&self, name: &str) -> Option<NextRights> {
        let (is_barred, loses_secret) = match (&self.before, &self.after) {
            // Until a new user is written, nothing would confine its groups to its tenant.
            (None, Some(after)) if after.tenant.is_some() => return None,
            (None, _) => (false, false),
            (Some(_), None) => (true, false),
            (Some(before), Some(after)) => (
                before.tenant != after.tenant || !before.is_disabled() && after.is_disabled(),
                !before.no_secret && after.ends_earlier_secrets(),
            ),
        };
        let groups = Self::groups(self.after.as_ref());
        let is_unfinished = self.after.as_ref().is_some_and(|after| after.unfinished);
        if is_barred || loses_secret || is_unfinished || Self::groups(self.before.as_ref()) != groups {
            return Some(NextRights {
                name: name.to_owned(),
                groups: groups.to_vec(),
                is_barred,
                loses_secret,
            });
        }
        None
    }
}
