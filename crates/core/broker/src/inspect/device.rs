//! [`Device`]: since when a client is connected or offline, and how it has logged in.

use core::net::IpAddr;

use crate::receivers::inspector::Inspector;
use crate::receivers::session::Session;
use crate::values::timestamp::Timestamp;
use crate::values::visit::{CertificateSerial, Departure};

/// A client's present or last connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Device {
    /// The date at which it connected or left.
    pub since: Option<Timestamp>,
    /// Whether that was earlier than `since`, before the cluster recorded such dates.
    pub is_earlier: bool,
    /// Why it left.
    pub departure: Option<Departure>,
    /// Where it came from.
    pub address: Option<IpAddr>,
    /// `None` unless it has logged in with a secret that the cluster stores.
    pub secret: Option<UsedSecret>,
    /// The certificate that it has shown.
    pub certificate: Option<CertificateSerial>,
}

/// Which of its user's secrets a client has used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UsedSecret {
    /// The newest one.
    Current,
    /// The one before, which is still valid.
    Old,
    /// One that is no longer valid.
    Ended,
}

impl Inspector<'_> {
    /// Whether the client has last logged in with a secret that is not its user's newest.
    pub(crate) fn has_old_secret(self, session: &Session) -> bool {
        matches!(self.secret_of(session), Some(UsedSecret::Old | UsedSecret::Ended))
    }

    fn secret_of(self, session: &Session) -> Option<UsedSecret> {
        let used = session.login.secret?;
        let user = self.rights.users.get(session.principal.0.as_str());
        Some(
            match user
                .and_then(|user| user.secrets(self.cluster.date()).position(|secret| secret.id() == used))
            {
                Some(0) => UsedSecret::Current,
                Some(_) => UsedSecret::Old,
                None => UsedSecret::Ended,
            },
        )
    }

    pub(crate) fn device(self, session: &Session) -> Device {
        let since = self.date_of_visit(session).filter(|_| session.link.is_none());
        Device {
            since,
            is_earlier: since.is_some() && session.visit.since.is_none(),
            departure: session.visit.departure,
            address: session.login.address,
            secret: self.secret_of(session),
            certificate: session.visit.certificate.as_deref().copied(),
        }
    }

    /// The date at which the client connected or left, or a later one if the session has no record of that.
    pub(crate) fn date_of_visit(self, session: &Session) -> Option<Timestamp> {
        // Its node has failed, and background work has yet to detach it.
        if session.connection.is_some() && self.cluster.live(session).is_none() {
            return None;
        }
        session.visit.date().or(Some(self.visits_since).filter(|date| date.0 > 0))
    }
}
