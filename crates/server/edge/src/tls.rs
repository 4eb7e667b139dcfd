//! Certificates and keys: builds rustls configurations from PEM files, and reloads the files when they change.
//!
//! ```text
//!   PEM files ──► KeyMaterial ──► TlsConfigs ──► TlsIdentity ──► each handshake uses what is in force
//!       ▲         (complete, matching,              ▲
//!       │          not expired)                     │ good files replace the old ones,
//!       └──── Certificates: all of this node ───────┘ bad files are reported and change nothing
//!             after a change, and on reload
//! ```
//! A TLS socket takes the configuration from its [`TlsIdentity`] at each handshake; open connections stay. The whole configuration is
//! replaced, with CAs and session tickets: nobody can resume a session under a CA that is no longer trusted.
//!
//! All cryptography is done by aws-lc-rs: TLS, certificates, tokens, digests. So there is one library to follow for advisories. Every TLS
//! configuration names it, so a dependency cannot replace it. Only Argon2 comes from another crate.

mod certificates;
mod chain;
mod client_name;
mod cluster_files;
mod credentials;
pub mod defect;
pub mod ends;
mod file_error;
pub mod holder;
mod identity;
#[cfg(test)]
pub(crate) mod issuing;
mod pem;
mod refusal;
mod revocation;
mod validity;
mod verifier;
mod warnings;

use std::path::{Path, PathBuf};

pub use certificates::{Certificates, Renewal};
pub use client_name::ClientNameKind;
pub use cluster_files::ClusterFiles;
pub use file_error::TlsFileError;
pub use identity::{TlsConfigs, TlsIdentity};
pub(crate) use refusal::HandshakeClues;
pub use revocation::{SerialId, serial_number};
pub(crate) use verifier::take_refused;
pub use warnings::CertificateWarning;

/// The TLS configuration of one port or client: its certificate files, and what it requires of peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The certificate, followed by its chain.
    pub certificate: PemFile,
    /// An optional file with intermediate certificates, from which the chain is completed.
    pub chain: Option<PemFile>,
    /// The key of the certificate; it may be in the same file.
    pub key: PemFile,
    /// The CAs that peers' certificates must come from. Without it no certificate is trusted.
    pub authority: Option<PemFile>,
    /// The revocation lists of the CAs in `authority`. With `None`, no certificate is revoked.
    pub revocation_list: Option<PemFile>,
    /// Whether connecting clients must present a certificate.
    pub client_certificate: ClientCertificate,
    /// The protocol names for ALPN; empty: none are negotiated.
    pub protocols: &'static [&'static str],
    /// Where the certificate is used, which decides what it must contain.
    pub purpose: Purpose,
}

impl Config {
    /// The paths of all files that this configuration names.
    pub fn files(&self) -> impl Iterator<Item = &Path> {
        let Self { certificate, key, chain, authority, revocation_list, .. } = self;
        [certificate, key]
            .into_iter()
            .chain(chain)
            .chain(authority)
            .chain(revocation_list)
            .map(|file| &*file.path)
    }
}

/// Where a certificate is used. This decides which names it must contain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Used by a server whose clients verify its host name.
    Hosts,
    /// Used on the cluster port by the node with this name. Peers verify the node name in the certificate, not the host name (`holder.rs`).
    Node(String),
    /// Used by an operator's CLI command to connect to the cluster port.
    Operator,
}

/// A PEM file, and the configuration key that names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PemFile {
    /// A key such as `listener.0.certificate`, for errors, log lines and metrics.
    pub setting: String,
    /// The path of the file.
    pub path: PathBuf,
}

/// Whether connecting clients show a certificate. A certificate that is shown is always verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientCertificate {
    /// No client certificate is requested.
    None,
    /// Clients without a certificate are accepted too.
    Optional,
    /// Clients without a certificate are refused in the handshake.
    Required,
}

#[cfg(test)]
mod tests;
