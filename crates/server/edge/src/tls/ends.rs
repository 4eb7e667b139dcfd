//! Finds the certificates that expire soon, so that the node's status can warn about them.

use std::path::Path;

use x509_parser::time::ASN1Time;

use super::validity::Validity;
use super::{Config, PemFile, Purpose, pem};

/// The file name of the operator certificate that `quartet init` creates. Each node keeps a copy next to its CA file, only to warn before
/// it expires.
pub const OPERATOR_FILE: &str = "admin.pem";

/// A certificate that expires soon, or has expired.
#[derive(Clone, Debug)]
pub struct CertificateEnd {
    /// The certificate's file.
    pub file: String,
    /// The certificate's validity period.
    pub validity: Validity,
    /// Whether the expiry is so close that this node's TLS handshakes are about to fail.
    pub is_urgent: bool,
}

/// Returns the validity of the next certificate in the file to expire, if that is soon. Expired certificates are ignored unless all have
/// expired, because bundles keep old CAs. Blocks on file I/O.
pub fn near_end(path: &Path, now: ASN1Time) -> Option<Validity> {
    let all = pem::certificates(&PemFile { setting: String::new(), path: path.to_owned() }).ok()?;
    let next = all
        .iter()
        .filter_map(|one| Validity::of(one).ok())
        .min_by_key(|validity| (validity.left(now) < 0, validity.until()));
    next.filter(|validity| validity.is_ending(now))
}

/// Lists the certificates of `config` that expire soon. `own` is the validity of the node's certificate that is in use. Blocks on file I/O.
pub(super) fn of(config: &Config, own: Validity, now: ASN1Time) -> Vec<CertificateEnd> {
    let end = |path: &Path, validity, is_urgent| CertificateEnd {
        file: path.display().to_string(),
        validity,
        is_urgent,
    };
    let authority = config.authority.as_ref().map(|file| file.path.clone());
    let operator = authority
        .as_ref()
        .filter(|_| matches!(config.purpose, Purpose::Node(_)))
        .map(|path| path.with_file_name(OPERATOR_FILE));
    let others = authority
        .into_iter()
        .chain(operator)
        .filter_map(|path| Some(end(&path, near_end(&path, now)?, false)));
    // An expired certificate raises a different alarm.
    others
        .chain(
            (own.is_ending(now) && own.left(now) >= 0)
                .then(|| end(&config.certificate.path, own, own.is_urgent(now))),
        )
        .collect()
}
