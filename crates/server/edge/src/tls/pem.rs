//! Reads certificates and keys from PEM files.

use quartet_egress::tls;
use rustls::pki_types::pem::{Error, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::PemFile;
use super::file_error::{FileProblem, TlsFileError};
use quartet_text_file as text_file;

/// The maximum size of a PEM file, in bytes. A bundle of all CAs that browsers trust takes a quarter of this.
const LARGEST: u64 = 1 << 20;

/// All certificates of a file, at least one.
///
/// # Errors
/// What is wrong with the file.
pub(super) fn certificates(file: &PemFile) -> Result<Vec<CertificateDer<'static>>, TlsFileError> {
    tls::certificates(&read(file, LARGEST)?).map_err(|wrong| file.fault(FileProblem::Content(wrong)))
}

/// The first private key of a file.
///
/// # Errors
/// What is wrong with the file.
pub(super) fn key(file: &PemFile) -> Result<PrivateKeyDer<'static>, TlsFileError> {
    let pem = read(file, LARGEST)?;
    PrivateKeyDer::from_pem_slice(&pem).map_err(|error| {
        let encrypted = pem.windows(ENCRYPTED.len()).any(|word| word == ENCRYPTED);
        file.fault(match error {
            _ if encrypted => FileProblem::EncryptedKey,
            Error::NoItemsFound => FileProblem::NoKey,
            error => FileProblem::Content(error.into()),
        })
    })
}

/// The word that marks an encrypted key in its PEM header, in both the traditional and the PKCS #8 format.
const ENCRYPTED: &[u8] = b"ENCRYPTED";

/// Reads a file of at most `most` bytes.
pub(super) fn read(file: &PemFile, most: u64) -> Result<Vec<u8>, TlsFileError> {
    text_file::read_pem(&file.path, most).map_err(|fault| file.fault(FileProblem::Unreadable(fault)))
}
