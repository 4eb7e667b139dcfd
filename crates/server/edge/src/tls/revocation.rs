//! Certificate revocation lists (RFC 5280 section 5).
//!
//! A missing or unusable list is an error: nobody could know which certificates are revoked. An overdue list stays in force, with warnings
//! before and after the date. Refusing every client for it, as OpenSSL does, would turn a forgotten date into an outage.

use std::collections::HashSet;
use std::fmt;

use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use quartet_egress::tls::PROVIDER;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_parser::prelude::{CertificateRevocationList, FromDer, X509Certificate};
use x509_parser::time::ASN1Time;
use x509_parser::x509::X509Version;

use super::file_error::{FileProblem, TlsFileError};
use super::validity::Validity;
use super::{PemFile, pem};
use crate::limits::memory::mark_or_usual;

/// The maximum size of a revocation list file, in bytes. It fits about 400,000 revoked certificates, which take ten times as much in
/// memory.
const LARGEST: u64 = 16 << 20;

/// A small node takes a smaller file: parsing takes 25 times its size, beside the lists that each listener has in force.
const SHARE_OF_MARK: u64 = 48;

/// Names a certificate by its issuer and its serial number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SerialId([u8; 16]);

impl SerialId {
    fn new(issuer: &[u8], serial: &[u8]) -> Self {
        let hash = digest(&SHA256, &[issuer, serial].concat());
        Self(std::array::from_fn(|place| hash.as_ref()[place]))
    }

    /// Returns the id of `certificate`, or `None` if the certificate cannot be parsed.
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
        Some(Self::new(parsed.issuer().as_raw(), parsed.raw_serial()))
    }
}

/// The bytes of a certificate's serial number, or `None` if it cannot be parsed.
#[must_use]
pub fn serial_number(certificate: &[u8]) -> Option<&[u8]> {
    Some(X509Certificate::from_der(certificate).ok()?.1.tbs_certificate.raw_serial())
}

/// The certificate revocation lists read from one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Revocation {
    pub(super) lists: Vec<CertificateRevocationListDer<'static>>,
    /// The validity period of the revocation list with the earliest next-update date.
    pub(super) validity: Validity,
    pub(super) revoked: HashSet<SerialId>,
    /// The digest of the lists, independent of their encoding in the file.
    pub(super) digest: Bytes,
}

impl Revocation {
    /// Reads a file of revocation lists, and checks that it has a list from each CA in `authorities`.
    ///
    /// # Errors
    /// What is wrong with the file.
    pub(super) fn read(file: &PemFile, authorities: &[CertificateDer<'_>]) -> Result<Self, TlsFileError> {
        let bytes = pem::read(file, LARGEST.min(mark_or_usual(None) / SHARE_OF_MARK))?;
        let lists = lists(&bytes).map_err(|wrong| file.fault(wrong))?;
        let mut parsed = Vec::new();
        for list in &lists {
            parsed.push(parse(list).map_err(|wrong| file.fault(wrong))?);
        }
        for authority in authorities {
            covers(&parsed, authority).map_err(|wrong| file.fault(wrong))?;
        }
        let validity = parsed.iter().map(|(_, validity)| *validity).min_by_key(|validity| validity.until());
        let validity = validity.ok_or_else(|| file.fault(FileProblem::NoList))?;
        let revoked = parsed.iter().flat_map(|(list, _)| {
            list.iter_revoked_certificates()
                .map(|one| SerialId::new(list.issuer().as_raw(), one.raw_serial()))
        });
        let revoked = revoked.collect();
        let all = lists.iter().map(|list| &list[..]).collect::<Vec<_>>().concat();
        let digest = Bytes::copy_from_slice(digest(&SHA256, &all).as_ref());
        Ok(Self { validity, revoked, digest, lists })
    }
}

impl Revocation {
    /// When the next list is due, in words.
    pub(super) fn due(&self, now: ASN1Time) -> String {
        let until = self.validity.end();
        match self.validity.left(now) {
            ..0 => format!(
                "its successor was due on {until}; what it revokes stays refused, but certificates that were revoked later are accepted"
            ),
            _ => format!("its successor is due on {until}"),
        }
    }
}

impl fmt::Display for Revocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} revoked, next list due on {}", self.revoked.len(), self.validity.end())
    }
}

/// Splits a file into its revocation lists. It may be PEM, or concatenated DER.
fn lists(bytes: &[u8]) -> Result<Vec<CertificateRevocationListDer<'static>>, FileProblem> {
    /// The ASN.1 SEQUENCE tag, with which a DER file begins. It tells DER from PEM.
    const SEQUENCE: u8 = 0x30;
    if bytes.first() != Some(&SEQUENCE) {
        let lists: Result<Vec<_>, _> = CertificateRevocationListDer::pem_slice_iter(bytes).collect();
        return match lists {
            Ok(lists) if lists.is_empty() => Err(FileProblem::NoList),
            Ok(lists) => Ok(lists),
            Err(error) => Err(FileProblem::Content(error.into())),
        };
    }
    let (mut lists, mut rest) = (Vec::new(), bytes);
    while !rest.is_empty() {
        let (behind, list) =
            CertificateRevocationList::from_der(rest).map_err(|_| FileProblem::MalformedList)?;
        lists.push(CertificateRevocationListDer::from(list.as_raw().to_vec()));
        rest = behind;
    }
    Ok(lists)
}

fn parse<'a>(
    list: &'a CertificateRevocationListDer<'_>,
) -> Result<(CertificateRevocationList<'a>, Validity), FileProblem> {
    let (_, list) = CertificateRevocationList::from_der(list).map_err(|_| FileProblem::MalformedList)?;
    if list.version() != Some(X509Version::V2) {
        return Err(FileProblem::ListOfVersion1);
    }
    let until = list.next_update().ok_or(FileProblem::ListWithoutEnd)?;
    let validity = Validity::between(list.last_update(), until);
    Ok((list, validity))
}

/// Checks that one of the lists belongs to this CA and is signed by it.
fn covers(
    lists: &[(CertificateRevocationList<'_>, Validity)],
    authority: &CertificateDer<'_>,
) -> Result<(), FileProblem> {
    let (_, authority) =
        X509Certificate::from_der(authority).map_err(|error| FileProblem::Malformed(error.to_string()))?;
    let subject = authority.subject();
    let mut own = lists.iter().filter(|(list, _)| list.issuer().as_raw() == subject.as_raw()).peekable();
    if own.peek().is_none() {
        return Err(FileProblem::NoListOf(subject.to_string()));
    }
    let key = authority.public_key().subject_public_key.data.as_ref();
    let is_signed = |list: &CertificateRevocationList<'_>| {
        // Try every algorithm, because this check only has to detect a wrong key. The handshake checks the algorithm.
        PROVIDER.signature_verification_algorithms.all.iter().any(|algorithm| {
            algorithm.verify_signature(key, list.tbs_cert_list.as_ref(), &list.signature_value.data).is_ok()
        })
    };
    match own.any(|(list, _)| is_signed(list)) {
        true => Ok(()),
        false => Err(FileProblem::ListOfOtherKey(subject.to_string())),
    }
}
