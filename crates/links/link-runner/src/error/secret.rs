//! Errors in the secrets of a link. They name a secret, and never hold its value.

use hyper::header::{HeaderName, InvalidHeaderName};
use quartet_egress::trust::UnreadableAuthority;

/// Why a link cannot read or use its secrets.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    #[error("this node has no secret {name}; on every node, set {variable} or write {place}")]
    Missing { name: String, variable: String, place: String },
    #[error("the secret {name} is empty")]
    Empty { name: String },
    #[error("{fault}")]
    UnreadableFile { fault: String },
    #[error("the secret of --url-secret is no URL with the scheme and the host of --to")]
    OtherUrl,
    #[error("{name}: {error}")]
    HeaderName { name: String, error: InvalidHeaderName },
    #[error("the secret for the header {name} must be one line")]
    HeaderValue { name: HeaderName },
    #[error("the secret {key} has no private key in PEM without a password")]
    NoPrivateKey { key: String },
    #[error("the secret {name}: {why}")]
    NoCertificate { name: String, why: Box<quartet_egress::tls::CertificateFileError> },
    #[error("the secrets {certificate} and {key} cannot be used together: {error}")]
    KeyMismatch { certificate: String, key: String, error: Box<rustls::Error> },
    #[error(
        "without a check of the host, anybody could show a certificate of a public CA; name yours with --authority-secret"
    )]
    NeedsAuthority,
    #[error(transparent)]
    Authority(#[from] UnreadableAuthority),
    #[error(transparent)]
    Tls(#[from] rustls::Error),
}
