//! Slows down guessing of passwords, and keeps it cheap for the node.
//!
//! ```text
//!   verified before? ─► accepted at once          wrong before? ─► refused at once: a repetition is no new guess
//!        │ neither
//!        ▼
//!   FailedAttempts: has to wait? ─► 0x9F, nothing is checked
//!        │ no
//!        ▼
//!   Hashing: a free place, or a short queue ─► full: 0x89
//!        │
//!        ▼
//!   wrong ─► FailedAttempts: a longer wait next time        right ─► verified
//! ```

use std::net::IpAddr;
use std::time::Instant;

use quartet_connection::ClientIdentity;
use quartet_packet::ReasonCode;

use super::LoginRequest;
use super::attempts::{AttemptKey, FailedAttempts};
use super::hashing::Hashing;
use super::password_hash::PasswordHash;
use super::verified_passwords::VerifiedPasswords;
use super::wrong_passwords::WrongPasswords;
use quartet_metrics::authentication::AuthenticationMetrics;

/// The protection against password guessing. All connections of the process share it, and it survives a reload of the authentication files.
pub(super) struct Guard {
    attempts: FailedAttempts,
    pub(super) hashing: Hashing,
    wrong: WrongPasswords,
    pub(super) remembered: VerifiedPasswords,
    pub(super) counters: AuthenticationMetrics,
}

impl Guard {
    pub(super) fn new(memory_mark: Option<u64>, counters: AuthenticationMetrics) -> Self {
        let hashing = Hashing::new(memory_mark, counters.clone());
        let (attempts, wrong, remembered) = (
            FailedAttempts::default(),
            WrongPasswords::default(),
            VerifiedPasswords::new(counters.verified.clone()),
        );
        Self { attempts, hashing, wrong, remembered, counters }
    }

    /// Sets the number of wrong passwords from one address before waits begin. 0 disables the per-address limit.
    pub(super) fn limit_addresses(&self, free: u32) {
        self.attempts.limit_addresses(free);
    }

    /// Checks that a login from `address` as `user` is not currently throttled.
    ///
    /// # Errors
    /// Returns 0x9F (Connection rate exceeded) after too many wrong credentials from this address, or for this user.
    pub(super) fn admits(&self, address: IpAddr, user: &str) -> Result<(), ReasonCode> {
        self.admits_client(AttemptKey { address, user, client_id: "" })
    }

    fn admits_client(&self, who: AttemptKey<'_>) -> Result<(), ReasonCode> {
        if self.attempts.admits(who, Instant::now()) {
            return Ok(());
        }
        self.counters.held_off.inc();
        Err(ReasonCode::ConnectionRateExceeded)
    }

    /// Clears the client's own failures after correct credentials.
    pub(super) fn note_success(&self, address: IpAddr, user: &str) {
        self.attempts.note_success(AttemptKey { address, user, client_id: "" });
    }

    pub(super) fn note_failure(&self, address: IpAddr, user: &str) {
        self.attempts.note_failure(AttemptKey { address, user, client_id: "" }, Instant::now());
    }

    /// Creates the state that tracks one login attempt.
    pub(super) fn attempt<'a>(&'a self, login: &'a LoginRequest) -> LoginAttempt<'a> {
        let credentials = &login.credentials;
        let who = AttemptKey {
            address: login.peer.address.ip(),
            user: credentials.user_name.as_ref().map_or("", |user| user.as_str()),
            client_id: credentials.client_id.as_str(),
        };
        let password = credentials.password.as_deref().unwrap_or_default();
        LoginAttempt { guard: self, who, password, has_begun: false }
    }
}

/// One client's login attempt, from its CONNECT until it is accepted or rejected.
pub(super) struct LoginAttempt<'a> {
    guard: &'a Guard,
    who: AttemptKey<'a>,
    password: &'a [u8],
    has_begun: bool,
}

impl LoginAttempt<'_> {
    /// Checks that the client is not throttled. Call this before verifying any credential that can be guessed.
    ///
    /// # Errors
    /// Returns 0x9F (Connection rate exceeded) after too many wrong credentials from this client, from its address, or for this user.
    pub(super) fn begin(&mut self) -> Result<(), ReasonCode> {
        if !self.has_begun {
            self.guard.admits_client(self.who)?;
            self.has_begun = true;
        }
        Ok(())
    }

    /// Whether the password has matched this hash before, on any node.
    pub(super) fn was_verified(&self, text: &str) -> bool {
        self.guard.remembered.knows(self.who.user, text, self.password)
    }

    /// Whether the client's password matches `hash`, which is expensive to compute. `text` is the hash in its written form, used as a cache
    /// key.
    ///
    /// # Errors
    /// Fails if the client is throttled (see [`begin`](Self::begin)) or the hashing queue is full (see [`Hashing::run`]).
    pub(super) async fn verify(&mut self, text: &str, hash: PasswordHash) -> Result<bool, ReasonCode> {
        let is_right = self.hash(text, hash.memory(), move |password| hash.verify(password)).await?;
        if is_right {
            self.guard.remembered.keep(self.who.user, text, self.password);
        }
        Ok(is_right)
    }

    /// Computes a decoy hash, so that an unknown user takes as long as a known one. The result is ignored even if the password matches.
    pub(super) async fn pretend(&mut self, hash: PasswordHash) -> Result<(), ReasonCode> {
        let memory = hash.memory();
        let is_right = move |password: &[u8]| {
            std::hint::black_box(hash.verify(password));
            false
        };
        self.hash("", memory, is_right).await.map(drop)
    }

    /// Runs the slow password check `is_right`. Returns `false` without running it if this password is already known to be wrong.
    async fn hash(
        &mut self,
        text: &str,
        memory: u64,
        is_right: impl FnOnce(&[u8]) -> bool + Send + 'static,
    ) -> Result<bool, ReasonCode> {
        if self.guard.wrong.knows(self.who.user, text, self.password) {
            return Ok(false);
        }
        self.begin()?;
        let password = self.password.to_vec();
        let is_right = self.guard.hashing.run(memory, move || is_right(&password)).await?;
        if !is_right {
            self.guard.wrong.keep(self.who.user, text, self.password);
        }
        Ok(is_right)
    }

    /// Records the attempt's outcome for throttling. Only wrong credentials count as a failure, not an error in the check itself.
    pub(super) fn end(self, answer: &Result<ClientIdentity, ReasonCode>) {
        match answer {
            Ok(_) if self.has_begun => self.guard.attempts.note_success(self.who),
            Err(ReasonCode::BadUserNameOrPassword) if self.has_begun => {
                self.guard.attempts.note_failure(self.who, Instant::now());
            }
            Ok(_) | Err(_) => {}
        }
    }
}
