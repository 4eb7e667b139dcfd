//! Certificates and keys as files: `NAME.pem` and `NAME.key` in one directory.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use base64::prelude::{BASE64_STANDARD, Engine};
use quartet_text_file as text_file;

use crate::new_file::{self, PRIVATE};

/// File mode of certificates, which anybody may read.
const PUBLIC: u32 = 0o644;

/// Largest file that is read, in bytes: a revocation list of half a million certificates.
const LARGEST: u64 = 16 << 20;

/// The files of a certificate and its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CertificateFiles {
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
}

impl CertificateFiles {
    /// The paths `NAME.pem` and `NAME.key` in `dir`.
    pub(crate) fn new(dir: &Path, name: &str) -> Self {
        Self { certificate: dir.join(format!("{name}.pem")), key: dir.join(format!("{name}.key")) }
    }

    /// Derives both paths from the path of the certificate.
    pub(crate) fn of_certificate(certificate: &Path) -> Self {
        let stem = certificate.file_stem().unwrap_or_default().to_string_lossy();
        Self::new(certificate.parent().unwrap_or(Path::new("")), &stem)
    }

    /// Writes both files. Neither may exist yet.
    pub(crate) fn write_new(&self, certificate: &str, key: &str) -> anyhow::Result<()> {
        for path in [&self.certificate, &self.key] {
            if path.exists() {
                bail!(
                    "{0}: this file exists and is not written over; to keep its key use quartet cert renew {1}, to make a \
                     new one remove {1} and {2} first",
                    path.display(),
                    self.certificate.display(),
                    self.key.display()
                );
            }
        }
        if let Some(dir) = self.certificate.parent().filter(|dir| !dir.as_os_str().is_empty()) {
            fs::create_dir_all(dir).with_context(|| {
                format!("{}: the directory cannot be made; choose another with --dir DIR", dir.display())
            })?;
        }
        new_file::write(&self.key, key, PRIVATE).with_context(|| unwritable(&self.key))?;
        new_file::write(&self.certificate, certificate, PUBLIC).with_context(|| unwritable(&self.certificate))
    }

    /// Replaces the certificate atomically, because a node may read it at any time.
    pub(crate) fn renew(&self, certificate: &str) -> anyhow::Result<()> {
        rewrite(&self.certificate, certificate)
    }
}

/// Atomically creates or replaces a file that anybody may read.
pub(crate) fn replace(path: &Path, text: &str) -> anyhow::Result<()> {
    new_file::replace(path, text, PUBLIC).with_context(|| unwritable(path))
}

/// Atomically replaces an existing file. It keeps its mode whatever the umask is, since a container may read it as another user.
pub(crate) fn rewrite(path: &Path, text: &str) -> anyhow::Result<()> {
    let write = |mode: fs::Permissions| {
        new_file::replace(path, text, mode.mode() & 0o777).and_then(|()| fs::set_permissions(path, mode))
    };
    fs::metadata(path).and_then(|about| write(about.permissions())).with_context(|| unwritable(path))
}

fn unwritable(path: &Path) -> String {
    format!("{}: it cannot be written; choose another directory with --dir DIR", path.display())
}

/// Encodes DER bytes as one PEM block with this label.
pub(super) fn pem(label: &str, der: &[u8]) -> String {
    let lines = der.chunks(48).map(|line| BASE64_STANDARD.encode(line) + "\n");
    format!("-----BEGIN {label}-----\n{}-----END {label}-----\n", String::from_iter(lines))
}

/// Reads a PEM file; `None` if there is none.
pub(super) fn read(path: &Path) -> anyhow::Result<Option<Vec<u8>>> {
    match text_file::read_pem(path, LARGEST) {
        Ok(text) => Ok(Some(text)),
        Err(fault) if fault.is_missing() => Ok(None),
        Err(fault) => bail!(fault.at(path)),
    }
}
