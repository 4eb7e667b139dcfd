//! What an import needs to know of the machine that it runs on.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// Who shows a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateHolder {
    /// A listener.
    Server,
    /// A device or a link.
    Client,
}

/// The machine with the old broker's files. Each error is a line that names the file.
pub trait Machine {
    /// Whether there is such a file or directory, even if it may not be read.
    fn exists(&self, path: &Path) -> bool;

    /// The bytes of a file that has at most `most`.
    ///
    /// # Errors
    /// It cannot be read, or is larger.
    fn bytes(&self, path: &Path, most: u64) -> Result<Vec<u8>, String>;

    /// The text in the bytes of the file at `path`, however it was saved.
    ///
    /// # Errors
    /// They are no text.
    fn text(&self, path: &Path, bytes: Vec<u8>) -> Result<String, String>;

    /// The files in a directory.
    ///
    /// # Errors
    /// It cannot be read.
    fn files(&self, directory: &Path) -> Result<Vec<PathBuf>, String>;

    /// The addresses of a host name.
    fn addresses(&self, host: &str) -> Vec<IpAddr>;

    /// Whether programs can listen on IPv6.
    fn has_ipv6(&self) -> bool;

    /// Why a node's TLS refuses this certificate (DER) whoever signed it, and what to do.
    fn defect(&self, certificate: &[u8], holder: CertificateHolder) -> Option<String>;

    /// The machine's host name.
    fn host_name(&self) -> String;

    /// Seconds since 1970.
    fn now(&self) -> u64;
}
