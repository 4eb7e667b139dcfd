//! The revocation list of a CA: `authority.crl` beside its certificate, for listeners with `client_revocation_list`.
//!
//! Renewal does not invalidate the old certificate, which may have been copied. So the CA lists replaced certificates in
//! `authority.replaced` (one per line: serial number, expiry in seconds since 1970, holder), and revokes all certificates of a holder at
//! once.
//!
//! A node needs a list of each CA that it trusts. So while a CA is replaced, the file has the lists of both.

use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use rcgen::{CertificateRevocationListParams, KeyIdMethod, RevokedCertParams, SerialNumber};
use x509_parser::pem::Pem;
use x509_parser::prelude::{ASN1Time, CertificateRevocationList, FromDer, X509Certificate};

use super::authority::{Authority, NEXT, PREVIOUS, common_name};
use super::files;
use super::list_file::ListFile;

/// The path and the size of a revocation list that was just written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RevocationList {
    pub(crate) list: PathBuf,
    /// Number of certificates on the list.
    pub(crate) count: usize,
}

impl Authority {
    /// Revokes all certificates of these holders, each named by the file of the newest one, and writes the list again. Without files the
    /// list is written unchanged; the first one is empty.
    pub(crate) fn revoke(&self, certificates: &[PathBuf]) -> anyhow::Result<RevocationList> {
        let previous = self.beside(PREVIOUS)?;
        let (mut own, mut of_previous) = (Vec::new(), Vec::new());
        for file in certificates {
            let der = der(file)?.with_context(|| format!("{}: there is no certificate", file.display()))?;
            let (_, certificate) = X509Certificate::from_der(&der)
                .with_context(|| format!("{}: it is no certificate", file.display()))?;
            if previous.as_ref().is_some_and(|previous| previous.check_made(&certificate, file).is_ok()) {
                of_previous.push(ReplacedCertificate::of(&certificate));
            } else {
                self.check_made(&certificate, file)?;
                own.push(ReplacedCertificate::of(&certificate));
            }
        }
        let holders = Vec::from_iter(own.iter().chain(&of_previous).map(|one| one.holder.clone()));
        let is_named = |earlier: &ReplacedCertificate| holders.contains(&earlier.holder);
        if let Some(previous) = &previous {
            of_previous.extend(previous.replaced()?.into_iter().filter(is_named));
            // Skip expired certificates. The previous CA may have expired with them, and could then not sign a list.
            of_previous.retain(|one| one.end > ASN1Time::now().timestamp());
            if !of_previous.is_empty() {
                previous.lists_with(&of_previous)?.write()?;
            }
        }
        own.extend(self.replaced()?.into_iter().filter(is_named));
        self.write_lists(self.lists_with(&own)?)
    }

    /// Updates `authority.crl` so that it has a list for each trusted CA, and returns its path. `None` if no list was ever made.
    pub(crate) fn carry_lists(&self) -> anyhow::Result<Option<PathBuf>> {
        let is_used = self.beside(PREVIOUS)?.iter().chain([self]).any(|one| one.file_of_lists().exists());
        is_used.then(|| Ok(self.write_lists(self.lists()?)?.list)).transpose()
    }

    pub(super) fn has_revoked(&self, certificate: &X509Certificate<'_>) -> anyhow::Result<bool> {
        let serial = positive(certificate.raw_serial());
        Ok(self.on_list(&self.lists()?)?.0.iter().any(|one| one.serial_number.to_bytes() == serial))
    }

    /// Writes the file with a list of each of our CAs that is trusted. Lists that an operator has added stay.
    fn write_lists(&self, mut file: ListFile) -> anyhow::Result<RevocationList> {
        let (previous, next) = (self.beside(PREVIOUS)?, self.beside(NEXT)?);
        if let Some(previous) = &previous
            && let Some(list) = previous.lists()?.get(previous.subject()?)
        {
            file.set(previous.subject()?, list.to_vec());
        }
        for authority in [self].into_iter().chain(&previous).chain(&next) {
            let subject = authority.subject()?;
            if !authority.is_in(self.certificate())? {
                file.remove(subject);
            } else if file.get(subject).is_none() {
                file.set(subject, authority.sign_list(Vec::new(), 1)?);
            }
        }
        file.write()?;
        Ok(RevocationList { count: file.count(), list: file.path })
    }

    /// Reads `authority.crl`, and returns its lists with `certificates` added to this CA's list. Does not write the file.
    fn lists_with(&self, certificates: &[ReplacedCertificate]) -> anyhow::Result<ListFile> {
        let mut file = self.lists()?;
        let (mut revoked, number) = self.on_list(&file)?;
        for ReplacedCertificate { serial, .. } in certificates {
            if !revoked.iter().any(|one| one.serial_number.to_bytes() == *serial) {
                revoked.push(entry(serial, ASN1Time::now()));
            }
        }
        file.set(self.subject()?, self.sign_list(revoked, number + 1)?);
        Ok(file)
    }

    fn sign_list(&self, revoked: Vec<RevokedCertParams>, number: u64) -> anyhow::Result<Vec<u8>> {
        let (_, own) = X509Certificate::from_der(self.der()).context("the CA's certificate")?;
        let made = CertificateRevocationListParams {
            this_update: ASN1Time::now().to_datetime(),
            // The next list is made when another certificate is revoked, and nodes notice that the file has changed. So this date does not
            // matter.
            next_update: own.validity().not_after.to_datetime(),
            crl_number: SerialNumber::from(number),
            issuing_distribution_point: None,
            revoked_certs: revoked,
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let made = made.signed_by(self.issuer()).context("the list cannot be signed; has the CA expired?")?;
        Ok(made.der().to_vec())
    }

    fn lists(&self) -> anyhow::Result<ListFile> {
        ListFile::read(self.file_of_lists())
    }

    fn file_of_lists(&self) -> PathBuf {
        self.certificate().with_extension("crl")
    }

    /// Records a certificate that is being renewed in `authority.replaced`, where it stays until it expires.
    pub(super) fn keep_replaced(&self, certificate: &X509Certificate<'_>) -> anyhow::Result<()> {
        let now = ASN1Time::now().timestamp();
        let kept = self
            .replaced()?
            .into_iter()
            .chain([ReplacedCertificate::of(certificate)])
            .filter(|one| one.end > now);
        files::replace(&self.file_of_replaced(), &kept.map(|one| one.to_string()).collect::<String>())
    }

    fn replaced(&self) -> anyhow::Result<Vec<ReplacedCertificate>> {
        let path = self.file_of_replaced();
        let text = files::read(&path)?.unwrap_or_default();
        let lines = String::from_utf8_lossy(&text);
        let lines = lines.lines().enumerate().map(|(index, line)| {
            ReplacedCertificate::read(line).with_context(|| {
                format!("{}, line {}: it is damaged; remove that line", path.display(), index + 1)
            })
        });
        lines.collect()
    }

    fn file_of_replaced(&self) -> PathBuf {
        self.certificate().with_extension("replaced")
    }

    /// Returns the entries of this CA's revocation list in `file`, and the list's CRL number.
    fn on_list(&self, file: &ListFile) -> anyhow::Result<(Vec<RevokedCertParams>, u64)> {
        let (_, list) = match file.get(self.subject()?) {
            Some(der) => CertificateRevocationList::from_der(der)?,
            None if file.is_empty() => return Ok((Vec::new(), 0)),
            None => bail!("{}: it is the list of another CA; move it to another place", file.path.display()),
        };
        let number = list.crl_number().and_then(|number| u64::try_from(number).ok()).unwrap_or_default();
        let revoked = list.iter_revoked_certificates();
        let revoked = revoked.map(|one| entry(&positive(one.raw_serial()), one.revocation_date));
        Ok((revoked.collect(), number))
    }
}

/// A certificate that was renewed and is still valid.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ReplacedCertificate {
    serial: Vec<u8>,
    /// When the certificate expires, in seconds since 1970.
    end: i64,
    holder: String,
}

impl ReplacedCertificate {
    fn of(certificate: &X509Certificate<'_>) -> Self {
        let end = certificate.validity().not_after.timestamp();
        Self { serial: positive(certificate.raw_serial()), end, holder: common_name(certificate) }
    }

    fn read(line: &str) -> Option<Self> {
        let mut parts = line.splitn(3, ' ');
        let (serial, end, holder) = (parts.next()?, parts.next()?, parts.next()?);
        let digits = serial.len().is_multiple_of(2).then_some(serial)?;
        let bytes =
            (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok());
        Some(Self {
            serial: bytes.collect::<Option<_>>()?,
            end: end.parse().ok()?,
            holder: holder.to_owned(),
        })
    }
}

impl fmt::Display for ReplacedCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serial.iter().try_for_each(|byte| write!(f, "{byte:02x}"))?;
        writeln!(f, " {} {}", self.end, self.holder)
    }
}

/// A serial number without the leading zero that DER puts before a high bit.
fn positive(serial: &[u8]) -> Vec<u8> {
    serial.strip_prefix(&[0]).unwrap_or(serial).to_vec()
}

fn entry(serial: &[u8], at: ASN1Time) -> RevokedCertParams {
    let (serial_number, revocation_time) = (SerialNumber::from_slice(serial), at.to_datetime());
    RevokedCertParams { serial_number, revocation_time, reason_code: None, invalidity_date: None }
}

/// The first part of a PEM file, in DER; `None` if there is no file.
fn der(path: &Path) -> anyhow::Result<Option<Vec<u8>>> {
    let Some(text) = files::read(path)? else { return Ok(None) };
    let part = Pem::iter_from_buffer(&text).next().transpose();
    Ok(part.with_context(|| format!("{}: it is not PEM", path.display()))?.map(|part| part.contents))
}
