//! What an import needs to know of the machine that it runs on.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// Which side of a TLS connection presents a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateHolder {
    /// The certificate is presented by a listener of the broker.
    Server,
    /// The certificate is presented by a device, or by a link (a bridge to another broker).
    Client,
}

/// Access to the machine that holds the old broker's files. Each error is a one-line message that names the file.
pub trait Machine {
    /// Whether there is such a file or directory, even if it may not be read.
    fn exists(&self, path: &Path) -> bool;

    /// Whether two paths lead to the same file or directory.
    fn is_same(&self, one: &Path, other: &Path) -> bool;

    /// Reads a file of at most `most` bytes.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is larger than `most` bytes.
    fn bytes(&self, path: &Path, most: u64) -> Result<Vec<u8>, String>;

    /// Decodes `bytes`, the content of the file at `path`, as text, whichever way an editor saved it.
    ///
    /// # Errors
    /// Fails if the bytes are not text.
    fn text(&self, path: &Path, bytes: Vec<u8>) -> Result<String, String>;

    /// The files in a directory.
    ///
    /// # Errors
    /// Fails if the directory cannot be read.
    fn files(&self, directory: &Path) -> Result<Vec<PathBuf>, String>;

    /// The addresses of a host name.
    fn addresses(&self, host: &str) -> Vec<IpAddr>;

    /// Whether programs can listen on IPv6.
    fn has_ipv6(&self) -> bool;

    /// Checks a DER certificate for a defect that makes a node reject it regardless of its issuer. Returns the defect and its remedy, or
    /// `None`.
    fn defect(&self, certificate: &[u8], holder: CertificateHolder) -> Option<String>;

    /// The machine's host name.
    fn host_name(&self) -> String;

    /// The current time in seconds since 1970.
    fn now(&self) -> u64;
}
