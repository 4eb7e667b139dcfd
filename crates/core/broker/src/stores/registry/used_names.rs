//! The names and client ids that a token for some groups must not give to its devices, since somebody else has used them.
//!
//! A session shows its client id and its user while it lasts. This table remembers them afterwards, and the users that only publish over
//! HTTP. It grows only while there is such a token without a prefix.

use crate::stores::cluster::ClusterState;
use crate::stores::registry::Registry;
use crate::stores::registry::admission::Login;
use crate::stores::registry::rows::{RegistryKey, RegistryRow};
use crate::values::capability::Capability;
use crate::values::digest::{DigestHasher, DigestKind};

/// Most names: some megabytes. Beyond it, the one that was not used for the longest time is forgotten.
const MAXIMUM_NAMES: usize = 65_536;

/// A name's row is written again only after this many seconds.
const DAY: u32 = 86_400;

/// Seconds for which a name is remembered: enough for a monthly job.
const REMEMBERED: u32 = 35 * DAY;

/// A name that somebody has used.
#[derive(Clone, Copy, Debug)]
pub enum UsedName<'a> {
    /// A user that a file, a certificate, a JWT or a login service has proved.
    User(&'a str),
    /// A client id.
    ClientId(&'a str),
}

impl UsedName<'_> {
    fn hash(self) -> u64 {
        let (Self::User(name) | Self::ClientId(name)) = self;
        DigestHasher::new(DigestKind::Registry)
            .flag(matches!(self, Self::User(_)))
            .bytes(name.as_bytes())
            .finish()
    }
}

impl Registry {
    /// Whether a user that no token for some groups manages has used this name lately.
    #[must_use]
    pub fn was_used(&self, name: UsedName<'_>) -> bool {
        self.used_names.get(name.hash()).is_some()
    }

    pub(crate) fn note_use(
        &mut self,
        cluster: &ClusterState,
        (name, login): (&str, Login),
        client_id: Option<&str>,
    ) {
        let scoped = || self.tokens().filter(|token| token.is_scoped());
        if name.is_empty()
            || !cluster.has(Capability::Annotations)
            || scoped().all(|token| !token.prefix.is_empty())
        {
            return;
        }
        let user = self.users.get(name);
        // A removed user may be enrolled again.
        let is_managed =
            user.map_or(login.secret.is_some(), |user| scoped().any(|token| token.manages(user)));
        if is_managed {
            return;
        }
        let names = user
            .is_none()
            .then_some(UsedName::User(name))
            .into_iter()
            .chain(client_id.map(UsedName::ClientId));
        let until = cluster.time.plus_seconds(REMEMBERED);
        for hash in names.map(UsedName::hash) {
            if self.used_names.get(hash).is_none_or(|(end, ())| end.plus_seconds(DAY) < until) {
                self.put(RegistryRow::UsedName(hash, until));
            }
            if let Some(oldest) = self.used_names.first().filter(|_| self.used_names.len() > MAXIMUM_NAMES) {
                self.delete(RegistryKey::UsedName(oldest));
            }
        }
    }
}
