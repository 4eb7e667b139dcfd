//! Finds the usual causes in the errors of libraries, so that the link's error can name a remedy.

use std::error::Error;
use std::fmt;

use quartet_egress::tls;
use rustls::{AlertDescription, CertificateError, InvalidMessage};

/// Maps phrases in error messages to their causes, which librdkafka, tokio-postgres and the resolver report only as text. If a library
/// changes its wording, only the suggested remedy is lost.
const PHRASES: [(&str, Cause); 6] = [
    ("certificate verify failed", Cause::UnverifiedCertificate),
    ("SASL authentication error", Cause::SaslLogin),
    ("Connection refused", Cause::ConnectionRefused),
    ("failed to lookup", Cause::UnknownHost),
    ("Failed to resolve", Cause::UnknownHost),
    ("password missing", Cause::NoPassword),
];

/// An error of a library or of the operating system.
#[derive(Debug, thiserror::Error)]
pub struct LibraryError {
    text: String,
    /// The known causes that were recognized in this error. Each adds a remedy to its text.
    pub causes: Vec<Cause>,
}

/// A common cause of a connection error, for which the error text suggests a remedy.
#[expect(missing_docs, reason = "the names say it")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    UnknownHost,
    ConnectionRefused,
    NotTls,
    UnknownIssuer,
    WrongHostName,
    UnverifiedCertificate,
    NoClientCertificate,
    NoPassword,
    SaslLogin,
    KafkaAuthorization,
}

impl LibraryError {
    /// Builds the error text from `error` and its chain of sources, skipping sources that are already quoted, and detects a known cause.
    pub(super) fn new(error: &(dyn Error + 'static)) -> Self {
        let mut text = error.to_string();
        for source in std::iter::successors(error.source(), |&inner| inner.source()).map(ToString::to_string)
        {
            if !text.contains(&source) {
                text = format!("{text}: {source}");
            }
        }
        let cause = tls::cause(error).and_then(Cause::of_tls).or_else(|| Cause::of_text(&text));
        Self { text, causes: Vec::from_iter(cause) }
    }

    /// Builds an error from `text`, the messages of a failed librdkafka call and of the Kafka brokers, and detects known causes.
    pub(crate) fn of_kafka(text: String) -> Self {
        let denied = text.to_lowercase().contains("authorization").then_some(Cause::KafkaAuthorization);
        Self { causes: Cause::of_text(&text).into_iter().chain(denied).collect(), text }
    }
}

impl fmt::Display for LibraryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        self.causes.iter().try_for_each(|cause| write!(f, "; {}", cause.remedy()))
    }
}

impl Cause {
    fn of_tls(error: &rustls::Error) -> Option<Self> {
        Some(match error {
            rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer) => Self::UnknownIssuer,
            rustls::Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            ) => Self::WrongHostName,
            rustls::Error::AlertReceived(AlertDescription::CertificateRequired) => Self::NoClientCertificate,
            rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => Self::NotTls,
            _ => return None,
        })
    }

    fn of_text(text: &str) -> Option<Self> {
        PHRASES.into_iter().find(|(phrase, _)| text.contains(phrase)).map(|(_, cause)| cause)
    }

    fn remedy(self) -> &'static str {
        match self {
            Self::UnknownHost => "check the host name",
            Self::ConnectionRefused => "check the host and the port, and that the server runs",
            Self::NotTls => "this port does not speak TLS",
            Self::UnknownIssuer => "name the CA that signed its certificate with --authority-secret",
            Self::WrongHostName => {
                "use a host name that its certificate has, or sslmode=verify-ca or --no-host-check"
            }
            Self::UnverifiedCertificate => {
                "name the CA that signed its certificate with --authority-secret, and check the host name"
            }
            Self::NoClientCertificate => {
                "give the link a certificate with --certificate-secret and --key-secret"
            }
            Self::NoPassword => "name it with --password-secret",
            Self::SaslLogin => "check the user, the password and ?sasl= in the URL",
            Self::KafkaAuthorization => "docs/links-kafka.md lists the rights that the user needs",
        }
    }
}
