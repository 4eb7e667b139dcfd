//! Closes connections whose credentials this node's files no longer accept: a revoked certificate, or a user removed from a password file.
//! Also those of anonymous clients that were admitted only until the first user.

use std::collections::HashMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use quartet_connection::StopReason;
use quartet_packet::Utf8String;
use quartet_replica::tick;

use super::context::ClientContext;
use quartet_edge::tls::{Certificates, SerialId, TlsIdentity};

const LOOK: Duration = Duration::from_secs(1);

/// How long connections keep being rechecked after a file changes. Any TLS handshake or login that began before the change finishes within
/// this time.
const AFTER_A_CHANGE: Duration = Duration::from_secs(60);

/// The credentials with which a connection authenticated, kept to detect their revocation.
#[derive(Default)]
pub(super) struct Proofs {
    /// The TLS identity of the client's listener, and the certificates of the client's chain.
    certificates: OnceLock<(Arc<TlsIdentity>, Box<[SerialId]>)>,
    /// The user name that one of this node's own sources, such as a password file, accepted, and when that check began.
    user: OnceLock<Box<(Utf8String, Instant)>>,
    /// Whether the client was admitted only because there were no users.
    lacked_users: AtomicBool,
}

impl Proofs {
    pub(super) fn note_certificates(&self, listener: &Arc<TlsIdentity>, chain: Box<[SerialId]>) {
        self.certificates.get_or_init(|| (Arc::clone(listener), chain));
    }

    pub(super) fn note_user(&self, name: &Utf8String, checked_since: Instant) {
        self.user.get_or_init(|| Box::new((name.clone(), checked_since)));
    }

    pub(super) fn note_lack_of_users(&self) {
        self.lacked_users.store(true, Ordering::Relaxed);
    }

    fn are_lost(&self, gone: &HashMap<Box<str>, Instant>) -> bool {
        let is_gone =
            |(name, since): &(Utf8String, Instant)| gone.get(name.as_str()).is_some_and(|at| since <= at);
        self.user.get().is_some_and(|user| is_gone(user))
            || self.certificates.get().is_some_and(|(listener, chain)| listener.revokes(chain))
    }
}

impl fmt::Debug for Proofs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Proofs").finish_non_exhaustive()
    }
}

/// Closes connections with revoked credentials whenever a password file or revocation list changes. Runs until the future is dropped.
pub async fn watch(context: Arc<ClientContext>, certificates: Arc<Certificates>) {
    let mut gone = HashMap::new();
    let mut versions = certificates.versions_read();
    let mut lists_changed = None;
    let mut last_without_users = Instant::now();
    loop {
        tick(LOOK).await;
        if context.authentication.closes_with_first_user() {
            if !context.authentication.knows_users() {
                last_without_users = Instant::now();
            } else if last_without_users.elapsed() < AFTER_A_CHANGE {
                context.mailboxes.stop_where(StopReason::Revoked, |mailbox| {
                    mailbox.proofs.lacked_users.load(Ordering::Relaxed)
                });
            }
        }
        gone.extend(context.authentication.take_gone());
        gone.retain(|_, at: &mut Instant| at.elapsed() < AFTER_A_CHANGE);
        let now = certificates.versions_read();
        if now != versions {
            versions = now;
            lists_changed = Some(Instant::now());
        }
        if !gone.is_empty() || lists_changed.is_some_and(|at| at.elapsed() < AFTER_A_CHANGE) {
            context.mailboxes.stop_where(StopReason::Revoked, |mailbox| mailbox.proofs.are_lost(&gone));
        }
    }
}
