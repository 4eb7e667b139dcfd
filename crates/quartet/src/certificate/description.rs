//! Describes a certificate as readable text, for `quartet cert show`.

use std::fmt::{self, Write as _};
use std::path::Path;

use anyhow::{Context, bail};
use aws_lc_rs::digest::{SHA256, digest};
use quartet_edge::tls::defect::{CertificateDefect, CertificateUse};
use quartet_edge::tls::holder::{HolderNames, HolderRole, alternative_names, host};
use quartet_egress::tls::{CertificateFileError, certificates};
use x509_parser::extensions::GeneralName;
use x509_parser::pem::Pem;
use x509_parser::prelude::{ASN1Time, FromDer, X509Certificate};

use super::authority::common_name;
use super::files;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CertificateDescription {
    /// The certificate's subject, as `CN=node-1`.
    subject: String,
    /// What the certificate can be used for in Quartet.
    good_for: Vec<String>,
    /// A defect for which every peer refuses the certificate, whoever has signed it. The certificate's probable uses come with it, because
    /// the remedy depends on the use.
    defect: Option<(CertificateDefect, Vec<CertificateUse>)>,
    /// Whether the certificate is signed with its own key.
    is_root: bool,
    /// The first and last day of the certificate's validity, formatted like 2026-12-18.
    days: (String, String),
    /// Full days until the certificate expires; negative after that.
    left: i64,
    /// Whether the certificate's validity has begun.
    began: bool,
    issuer: String,
    fingerprint: String,
}

pub(crate) fn of_file(path: &Path, text: &[u8]) -> anyhow::Result<Vec<CertificateDescription>> {
    if let Err(other @ CertificateFileError::OtherForm(..)) = certificates(text) {
        bail!("{}: {other}", path.display());
    }
    let mut found = Vec::new();
    let mut keys = 0;
    for pem in Pem::iter_from_buffer(text) {
        let pem = pem.with_context(|| format!("{}: it is not PEM", path.display()))?;
        match pem.label.as_str() {
            "CERTIFICATE" => found.push(CertificateDescription::of(&pem.contents).with_context(|| {
                format!("{}: certificate {} does not parse", path.display(), found.len() + 1)
            })?),
            label if label.ends_with("PRIVATE KEY") => keys += 1,
            _ => {}
        }
    }
    match (found.is_empty(), keys) {
        (false, _) => Ok(found),
        (true, 0) => bail!("{}: there is no certificate in it; name a file in PEM", path.display()),
        (true, _) => {
            bail!("{}: it holds a private key and no certificate; name the other file", path.display())
        }
    }
}

/// The expiry date of the first certificate in a file, formatted like 2027-12-18.
pub(crate) fn end(path: &Path) -> anyhow::Result<String> {
    let first = of_file(path, &files::read(path)?.unwrap_or_default())?.into_iter().next();
    Ok(first.map(|description| description.days.1).unwrap_or_default())
}

impl CertificateDescription {
    /// Describes a certificate in DER.
    fn of(der: &[u8]) -> anyhow::Result<Self> {
        let (_, certificate) = X509Certificate::from_der(der)?;
        let (begin, end) = (certificate.validity().not_before, certificate.validity().not_after);
        let now = ASN1Time::now();
        let fingerprint = digest(&SHA256, der).as_ref().iter().fold(String::new(), |mut text, byte| {
            // Writing to a string does not fail.
            write!(text, "{byte:02x}").ok();
            text
        });
        Ok(Self {
            subject: certificate.subject().to_string(),
            good_for: good_for(&certificate),
            defect: CertificateDefect::of(&certificate).map(|defect| (defect, meant_for(&certificate))),
            is_root: certificate.subject().as_raw() == certificate.issuer().as_raw(),
            days: (day(begin), day(end)),
            left: (end.timestamp() - now.timestamp()).div_euclid(86_400),
            began: begin <= now,
            issuer: certificate.issuer().to_string(),
            fingerprint,
        })
    }
}

fn good_for(certificate: &X509Certificate<'_>) -> Vec<String> {
    let mut good_for = Vec::new();
    if certificate.is_ca() {
        good_for.push("authority: signs others".to_owned());
    }
    let HolderNames { nodes, operators } = HolderNames::in_certificate(certificate);
    for (role, names) in [(HolderRole::Node, nodes), (HolderRole::Operator, operators)] {
        good_for.extend(names.iter().map(|name| format!("{} {name}", role.word())));
    }
    if good_for.is_empty() {
        good_for.push(format!("MQTT client {}; nothing between nodes", common_name(certificate)));
    }
    let hosts = alternative_names(certificate);
    good_for.extend(hosts.filter_map(|name| match name {
        GeneralName::RFC822Name(address) => Some(format!("e-mail {address}")),
        name => host(name).map(|host| format!("host {host}")),
    }));
    good_for
}

/// Guesses the intended uses of a certificate. One with a host name is for a server. An X.509 version 1 certificate cannot list host names,
/// so it may be for either use.
fn meant_for(certificate: &X509Certificate<'_>) -> Vec<CertificateUse> {
    let names_host = alternative_names(certificate).any(|name| host(name).is_some());
    match (names_host, CertificateDefect::of(certificate)) {
        (true, _) => vec![CertificateUse::Server],
        (false, Some(CertificateDefect::Version1)) => vec![CertificateUse::Client, CertificateUse::Server],
        (false, _) => vec![CertificateUse::Client],
    }
}

fn day(time: ASN1Time) -> String {
    let time = time.to_datetime();
    format!("{:04}-{:02}-{:02}", time.year(), u8::from(time.month()), time.day())
}

impl fmt::Display for CertificateDescription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { subject, good_for, defect, is_root, days: (begin, end), left, began, issuer, fingerprint } =
            self;
        let holds = match (began, left) {
            (false, _) => "does not hold yet: is the clock right?".to_owned(),
            (true, ..=-1) => "has ended: quartet cert renew, or make another".to_owned(),
            (true, left) => format!("{left} days left"),
        };
        writeln!(f, "  subject      {subject}")?;
        match defect {
            None => writeln!(f, "  good for     {}", good_for.join(", "))?,
            Some((defect, uses)) => {
                // A root certificate need not say that it is a CA: it is trusted because its file is configured.
                let but = match (defect, is_root) {
                    (CertificateDefect::Version1, true) => "a CA, and nothing else",
                    _ => "nothing",
                };
                writeln!(f, "  good for     {but}: {defect}")?;
                for for_use in uses {
                    writeln!(f, "               for a {for_use}, {}", defect.remedy(*for_use))?;
                }
            }
        }
        writeln!(f, "  holds        {begin} to {end}, {holds}")?;
        writeln!(f, "  signed by    {issuer}")?;
        writeln!(f, "  SHA-256      {fingerprint}")
    }
}
