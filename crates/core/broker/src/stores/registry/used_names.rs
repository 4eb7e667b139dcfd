//! Recently used user names and client ids. A *scoped* API token (limited to one tenant or to some groups) must not assign them to its
//! devices, because they belong to somebody else.
//!
//! An existing session already shows that its client id and user name are taken. This table remembers them after the session ends, and also
//! remembers users that only publish over HTTP. Names are recorded only while some limited API token could claim them, because it is not
//! bound to a name prefix.

use crate::stores::cluster::ClusterState;
use crate::stores::registry::Registry;
use crate::stores::registry::admission::Login;
use crate::stores::registry::rows::{RegistryKey, RegistryRow};
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::old_rule::OldRule;

/// The maximum number of names, which take a few megabytes. Beyond this limit the least recently used name is forgotten.
const MAX_NAMES: usize = 65_536;

/// The expiry of a remembered name is renewed at most once in this many seconds, so that frequent use does not cause frequent writes.
const DAY: u32 = 86_400;

/// For how many seconds a user name or client id counts as taken after its last use: enough for a client that connects once a month.
const REMEMBERED: u32 = 35 * DAY;

/// A user name or client id that a client has used.
#[derive(Clone, Copy, Debug)]
pub enum UsedName<'a> {
    /// A user name that is not in the cluster's user table, but was authenticated by a password file, a certificate, a JWT or a login
    /// service.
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
    /// Whether this name is off limits for API tokens that manage only some users, because a user outside their control has used it
    /// recently.
    #[must_use]
    pub fn was_used(&self, name: UsedName<'_>) -> bool {
        self.used_names.get(name.hash()).is_some()
    }

    /// Records a user name and client id as taken, so that an API token that manages only some users cannot give them to its own devices.
    /// Does nothing for a user that such a token manages.
    pub(crate) fn note_use(
        &mut self,
        cluster: &ClusterState,
        name: &str,
        login: Login,
        client_id: Option<&str>,
    ) {
        let scoped = || self.tokens().filter(|token| token.is_scoped());
        if name.is_empty()
            || cluster.replays(OldRule::BeforeAnnotations)
            || scoped().all(|token| !token.prefix.is_empty())
        {
            return;
        }
        let user = self.users.get(name);
        // If the client logged in with a stored password but its user is missing, the user has been removed since. Do not mark the name as
        // taken, so that the user can be added again.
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
            if let Some(oldest) = self.used_names.first().filter(|_| self.used_names.len() > MAX_NAMES) {
                self.delete(RegistryKey::UsedName(oldest));
            }
        }
    }
}
