//! Checks a password against the cluster's replicated users. The proposed CONNECT command identifies the secret that matched, and the state
//! machine checks that it is still valid.

use quartet_broker::{Broker, Principal, SecretHash};
use quartet_connection::ClientIdentity;
use quartet_packet::{ReasonCode, Utf8String};

use super::guard::LoginAttempt;
use super::password_hash::PasswordHash;
use super::{CheckResult, LoginRequest, secret};

/// The result of looking up a user name in the cluster's user registry.
#[derive(Default)]
pub(super) struct Lookup {
    /// Whether the cluster has ever had a user. Until then, it does not check user names.
    pub(super) has_had_users: bool,
    /// The user's valid secrets, newest first. If there are none, the other authentication sources decide.
    pub(super) secrets: Vec<SecretHash>,
    /// Another user's secret, checked as a decoy so that an unknown name takes as long as a known one.
    stand_in: Option<SecretHash>,
    /// A seed that is the same on all nodes and unknown to clients.
    pub(super) seed: u64,
}

impl Lookup {
    pub(super) fn of(broker: &Broker, name: &str) -> Self {
        let users = broker.registry().users();
        let secrets: Vec<_> =
            users.get(name).iter().flat_map(|user| user.secrets(broker.date())).cloned().collect();
        let neighbour = || users.after(name).chain(users.after("")).next()?.secret.clone();
        Self {
            has_had_users: broker.registry().head().has_had_users,
            stand_in: secrets.is_empty().then(neighbour).flatten(),
            secrets,
            seed: broker.seed(),
        }
    }

    pub(super) async fn ask(&self, login: &LoginRequest, attempt: &mut LoginAttempt<'_>) -> CheckResult {
        let Some(name) = login.credentials.user_name.as_ref().filter(|_| !self.secrets.is_empty()) else {
            return CheckResult::Unknown;
        };
        let Some(password) = &login.credentials.password else {
            return CheckResult::Refused(ReasonCode::BadUserNameOrPassword);
        };
        let is_known = |hash: &&SecretHash| match secret::of_password(hash) {
            Some(text) => attempt.was_verified(text),
            None => secret::is_generated(hash, password) == Some(true),
        };
        if let Some(hash) = self.secrets.iter().find(is_known) {
            return CheckResult::Accepted(identity(name, hash));
        }
        for hash in &self.secrets {
            let Some((text, parsed)) = parsed(hash) else { continue };
            match attempt.verify(text, parsed).await {
                Ok(true) => return CheckResult::Accepted(identity(name, hash)),
                Ok(false) => {}
                Err(reason) => return CheckResult::Refused(reason),
            }
        }
        CheckResult::Refused(ReasonCode::BadUserNameOrPassword)
    }

    /// Hashes the password against a decoy secret, so that the response time does not reveal that the user name is unknown.
    pub(super) async fn pretend(&self, attempt: &mut LoginAttempt<'_>) -> Result<(), ReasonCode> {
        match self.stand_in.as_ref().and_then(parsed) {
            Some((_, hash)) => attempt.pretend(hash).await,
            None => Ok(()),
        }
    }
}

pub(super) fn identity(name: &Utf8String, hash: &SecretHash) -> ClientIdentity {
    ClientIdentity { secret: Some(hash.id()), ..Principal(name.clone()).into() }
}

fn parsed(hash: &SecretHash) -> Option<(&str, PasswordHash)> {
    let text = secret::of_password(hash)?;
    Some((text, PasswordHash::read(text).ok()?))
}
