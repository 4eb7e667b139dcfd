//! Why an attempt of a runner ends.

use quartet_egress::tls;
use rustls::{AlertDescription, CertificateError, InvalidMessage};

use std::error::Error;
use std::time::Duration;

use crate::LinkLost;

/// Longest wait for one step of connecting: the name, TCP, TLS or the login.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest wait for one batch or statement. A batch has a few MiB, which pass a slow line in this time.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) enum Failure {
    /// Another runner has the link, or an operator has changed it.
    Lost,
    /// The target cannot be used now.
    Target(String),
    /// The target cannot be used now, and has said for how long.
    Busy(String, Duration),
    /// The target has answered that it cannot do this now.
    Later(String),
}

impl Failure {
    /// The failure in words.
    pub(crate) fn into_text(self) -> String {
        match self {
            Self::Lost => "another node has taken the link".to_owned(),
            Self::Target(why) | Self::Later(why) | Self::Busy(why, _) => why,
        }
    }
}

impl From<LinkLost> for Failure {
    fn from(LinkLost: LinkLost) -> Self {
        Self::Lost
    }
}

impl From<String> for Failure {
    fn from(text: String) -> Self {
        Self::Target(text)
    }
}

/// Bounds a wait for the target.
pub(crate) async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let late =
        |_| Err(format!("no answer within {} s; check the server and the network", limit.as_secs()).into());
    tokio::time::timeout(limit, work).await.unwrap_or_else(late)
}

/// Bounds the wait for one step of connecting. The time-out error names the step.
pub(crate) async fn step<T>(
    doing: &str,
    limit: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    within(limit, async { Ok(work.await) }).await.map_err(|late| format!("{doing}: {}", late.into_text()))?
}

/// An error of a library with its causes, and what to do about the usual ones.
pub(crate) fn explained(error: &(dyn Error + 'static)) -> Failure {
    let mut text = error.to_string();
    for cause in std::iter::successors(error.source(), |&cause| cause.source()).map(ToString::to_string) {
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    Failure::Target(match tls::cause(error).and_then(tls_remedy) {
        Some(remedy) => format!("{text}; {remedy}"),
        None => with_remedy(text),
    })
}

fn tls_remedy(error: &rustls::Error) -> Option<&'static str> {
    Some(match error {
        rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "name the CA that signed its certificate with --authority-secret"
        }
        rustls::Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        ) => "use a host name that its certificate has, or sslmode=verify-ca or --no-host-check",
        rustls::Error::AlertReceived(AlertDescription::CertificateRequired) => {
            "give the link a certificate with --certificate-secret and --key-secret"
        }
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => "this port does not speak TLS",
        _ => return None,
    })
}

/// librdkafka, tokio-postgres and the resolver report these causes only as text. A changed text loses the hint, and nothing else.
pub(crate) fn with_remedy(text: String) -> String {
    let remedies = [
        (
            "certificate verify failed",
            "name the CA that signed its certificate with --authority-secret, and check the host name",
        ),
        ("SASL authentication error", "check the user, the password and ?sasl= in the URL"),
        ("Connection refused", "check the host and the port, and that the server runs"),
        ("failed to lookup", "check the host name"),
        ("Failed to resolve", "check the host name"),
        ("password missing", "name it with --password-secret"),
    ];
    match remedies.iter().find(|(sign, _)| text.contains(sign)) {
        Some((_, remedy)) => format!("{text}; {remedy}"),
        None => text,
    }
}
