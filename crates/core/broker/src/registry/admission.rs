//! Whether the registry admits a client. The same rule judges a CONNECT on its node, again in the log, and every connection after a change.

use core::net::IpAddr;

use super::Registry;
use crate::stored::digest::DigestHasher;
use crate::{SecretId, Timestamp};

/// How a client has come in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Login {
    /// The client's address. Connections from before cluster version 4 have none.
    pub address: Option<IpAddr>,
    /// The secret of the cluster's user that its node has checked. `None` if something else has proved its name.
    pub secret: Option<SecretId>,
}

/// Why the registry refuses a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Withdrawal {
    /// The client id, the user or the address is banned.
    Banned,
    /// The client's user is disabled.
    Disabled,
    /// The client's user has expired.
    Ended,
    /// The client's user is removed.
    Removed,
    /// The secret that the client has used is no longer valid.
    SecretEnded,
    /// The client's client id is another user's, or not one of its own.
    ClientId,
}

impl Registry {
    /// Why this client is refused at the time `now`.
    #[must_use]
    pub fn refusal(&self, client_id: &str, name: &str, login: Login, now: Timestamp) -> Option<Withdrawal> {
        if self.bans.of(client_id, name, login.address, now).is_some() {
            return Some(Withdrawal::Banned);
        }
        let user = self.users.get(name);
        if let Some(withdrawal) = user.and_then(|user| user.withdrawal(now)) {
            return Some(withdrawal);
        }
        if let Some(used) = login.secret {
            let Some(user) = user else { return Some(Withdrawal::Removed) };
            if user.secrets(now).all(|secret| secret.id() != used) {
                return Some(Withdrawal::SecretEnded);
            }
        }
        let is_foreign = self.users.owner_of(client_id).is_some_and(|owner| *owner.name != *name);
        (is_foreign || user.is_some_and(|user| !user.may_use(client_id))).then_some(Withdrawal::ClientId)
    }
}

impl Login {
    /// Adds nothing if the login is empty, so that older releases get the same digest.
    pub(crate) fn mix(self, mixer: DigestHasher) -> DigestHasher {
        let mixer = self.address.into_iter().fold(mixer, DigestHasher::address);
        self.secret.iter().fold(mixer, |mixer, secret| mixer.word(secret.0))
    }
}

impl Withdrawal {
    /// The reason in events.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Banned => "banned",
            Self::Disabled => "user-disabled",
            Self::Ended => "user-ended",
            Self::Removed => "user-removed",
            Self::SecretEnded => "secret-ended",
            Self::ClientId => "client-id-reserved",
        }
    }
}
