//! Errors in certificates, keys and CAs, in one line: setting, file, problem, remedy.

use std::path::{Path, PathBuf};

use quartet_egress::tls::CertificateFileError;
use x509_parser::time::ASN1Time;

use super::PemFile;
use crate::file_watch::RefusedFile;
use crate::tls::defect::{CertificateDefect, CertificateUse};
use quartet_text_file as text_file;

/// A file that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{setting} = {path:?}: {wrong}")]
pub struct TlsFileError {
    /// The configuration key that names the unusable file.
    pub setting: String,
    path: PathBuf,
    wrong: FileProblem,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum FileProblem {
    #[error("{0}")]
    Unreadable(text_file::TextFileError),
    #[error("{0}")]
    Content(CertificateFileError),
    #[error(
        "there is no private key in it; it needs a part that begins with -----BEGIN PRIVATE KEY-----, which `openssl pkey -in FILE` makes \
         of DER or PKCS #12"
    )]
    NoKey,
    #[error(
        "its key is encrypted, and a node cannot ask for the password; `openssl pkey -in FILE` decrypts it"
    )]
    EncryptedKey,
    #[error("the key does not fit the certificate in {0:?}; put both of one issue there")]
    OtherKey(PathBuf),
    #[error(
        "the key fits its certificate number {0}; put that one first, and each CA after what it has signed"
    )]
    OwnNotFirst(usize),
    #[error("its certificate has expired on {0}; put a renewed one there")]
    Expired(ASN1Time),
    #[error(
        "its certificate is valid from {0} on only; put one there that is valid, or set this machine's clock"
    )]
    NotYetValid(ASN1Time),
    #[error("its certificate cannot be decoded: {0}; have it issued again")]
    Malformed(String),
    #[error(
        "it is the certificate of {shown}, and this node is {name}; `quartet cert node {name}` makes its own"
    )]
    OtherNode { name: String, shown: String },
    #[error("{0}; {remedy}", remedy = .0.remedy(*.1))]
    CertificateDefective(CertificateDefect, CertificateUse),
    #[error("it cannot be used: {0}")]
    Unusable(rustls::Error),
    #[error(
        "there is no revocation list in it; it needs a part that begins with -----BEGIN X509 CRL-----, or a list in DER"
    )]
    NoList,
    #[error("a revocation list in it cannot be decoded; copy it again, or have it made again")]
    MalformedList,
    #[error("a revocation list in it cannot be used: {0}; have it made again, as a whole list of one CA")]
    UnusableList(String),
    #[error(
        "a revocation list in it has version 1, and TLS takes version 2 only; write `crlnumber = FILE` or `crl_extensions = \
         …` for `openssl ca -gencrl`, and make it again"
    )]
    ListOfVersion1,
    #[error(
        "a revocation list in it does not say when the next one is due; make it again with `openssl ca -gencrl -crldays 30`"
    )]
    ListWithoutEnd,
    #[error(
        "it has no revocation list of the CA {0:?}, so its clients could not be checked; add that list to the \
         file: `openssl ca -gencrl` makes one, and `quartet cert revoke` that of a CA of `quartet cert`"
    )]
    NoListOf(String),
    #[error(
        "its revocation list of {0:?} is signed with another key than that CA's in client_authority; put the list and \
         the certificate of the same CA there"
    )]
    ListOfOtherKey(String),
}

impl TlsFileError {
    /// Returns the file's path if the error is that this user lacks permission to read it.
    pub fn forbidden_file(&self) -> Option<&Path> {
        matches!(&self.wrong, FileProblem::Unreadable(error) if error.is_forbidden()).then_some(&self.path)
    }
}

impl From<&TlsFileError> for RefusedFile {
    fn from(error: &TlsFileError) -> Self {
        Self { setting: error.setting.clone(), path: error.path.clone(), fault: error.to_string() }
    }
}

impl PemFile {
    /// An error for this file.
    pub(super) fn fault(&self, wrong: FileProblem) -> TlsFileError {
        TlsFileError { setting: self.setting.clone(), path: self.path.clone(), wrong }
    }
}
