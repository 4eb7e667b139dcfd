//! The clients of one user, for operators.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use crate::receivers::inspector::Inspector;
use crate::stores::registry::admission::Login;
use crate::stores::user_usage::{in_tenant, user};
use crate::values::receiver::{ReceiverKind, SessionSlot};

/// A session of a user.
#[derive(Clone, Copy, Debug)]
pub struct UserClient<'a> {
    /// The user.
    pub user: &'a str,
    /// The client id.
    pub client_id: &'a str,
    /// How the client last logged in.
    pub login: Login,
}

impl<'a> Inspector<'a> {
    /// Returns the number of a user's sessions, and how many of them are connected.
    #[must_use]
    pub fn sessions_of(self, name: &str) -> (u64, u64) {
        let all = self.hashes_of(name).map(|user| self.receivers.sessions.indexes().users().of(user));
        all.fold((0, 0), |(sessions, connections), usage| {
            (sessions + usage.sessions, connections + usage.connections)
        })
    }

    /// Whether a session of this user has last logged in with a secret that is not the user's newest. Looks at `most` sessions at most,
    /// and says yes if there are more.
    #[must_use]
    pub fn may_use_old_secret(self, name: &str, most: usize) -> bool {
        let sessions = &self.receivers.sessions;
        let slots = self.hashes_of(name).flat_map(|user| sessions.indexes().of_user(user, SessionSlot(0)));
        slots
            .filter_map(|slot| sessions.get(slot))
            .enumerate()
            .any(|(seen, session)| seen == most || self.has_old_secret(session))
    }

    /// The keys under which the session indexes list this user name. The tenant is part of each hash, so there is one for each tenant that
    /// uses the name, and one for no tenant.
    pub(crate) fn hashes_of(self, name: &str) -> impl Iterator<Item = u64> {
        let hash = user(self.cluster.seed, name.as_bytes());
        let tenants = self.receivers.sessions.indexes().tenants().with_user(hash);
        tenants.map(move |tenant| in_tenant(hash, Some(tenant))).chain([hash])
    }

    /// The first ids of anonymous clients with a session, `most` at most, and the number of all sessions of clients. Meant for a cluster
    /// without users, where the search ends soon.
    #[must_use]
    pub fn first_anonymous_clients(self, most: usize) -> (Vec<&'a str>, usize) {
        let sessions = &self.receivers.sessions;
        let all = sessions.clients_after(b"").filter_map(|id| sessions.get(sessions.find(id.as_bytes())?));
        let anonymous =
            all.filter(|session| session.kind() == ReceiverKind::Client && session.principal.0.is_empty());
        let first = anonymous.take(most).map(|session| session.client_id.as_str()).collect();
        (first, sessions.len().saturating_sub(self.receivers.links.len()))
    }

    /// The sessions of these users.
    pub fn clients_of(self, names: &[String]) -> impl Iterator<Item = UserClient<'a>> {
        let sessions = &self.receivers.sessions;
        let users = BTreeSet::from_iter(names.iter().flat_map(|name| self.hashes_of(name)));
        let slots = users.into_iter().flat_map(|user| sessions.indexes().of_user(user, SessionSlot(0)));
        slots.filter_map(|slot| sessions.get(slot)).filter(|session| !session.ending).map(|session| {
            UserClient {
                user: session.principal.0.as_str(),
                client_id: session.client_id.as_str(),
                login: session.login,
            }
        })
    }
}
