//! Verifies a broker's certificate.
//!
//! Two kinds of certificate are common on private brokers. Mosquitto's clients take them, and rustls alone does not: a self-signed one
//! that is its own CA, and one that names its host only as the common name. Both are taken only from CAs that the user named.

use quartet_egress::tls::Presented;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{Error, RootCertStore};
use x509_parser::certificate::X509Certificate;

#[derive(Debug)]
pub(super) struct Verifier {
    /// The certificates of `--cafile` and `--capath`.
    named: Vec<CertificateDer<'static>>,
    /// All trusted roots: the certificates in `named`, and the system's CAs if they are used.
    roots: RootCertStore,
    uses_system: bool,
    checks_host: bool,
}

impl Verifier {
    /// Creates a verifier that trusts the user's (`named`) and the system's certificates. `None` if they include no usable CA.
    pub(super) fn new(
        named: Vec<CertificateDer<'static>>,
        system: Vec<CertificateDer<'static>>,
        checks_host: bool,
    ) -> Option<Self> {
        let uses_system = !system.is_empty();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(named.iter().cloned().chain(system));
        (!roots.is_empty()).then_some(Self { named, roots, uses_system, checks_host })
    }

    pub(super) fn check(&self, server: &Presented<'_>) -> Result<(), Error> {
        // rustls must be able to parse the certificate, even if the user trusts it directly through `--cafile` or `--capath`.
        ParsedCertificate::try_from(server.certificate)?;
        if !self.is_named(server.certificate, server.now) {
            server.check_authority(&self.roots)?;
        }
        if self.checks_host
            && let Err(error) = server.check_host()
            && !self.has_common_name(server.certificate, server.between, &server.host.to_str())
        {
            return Err(error);
        }
        Ok(())
    }

    /// Whether this exact certificate was given with `--cafile` or `--capath`, and is within its validity period.
    fn is_named(&self, certificate: &CertificateDer<'_>, now: UnixTime) -> bool {
        self.named.iter().any(|named| named == certificate)
            && parse(certificate).is_some_and(|parsed| {
                let valid =
                    parsed.validity().not_before.timestamp()..=parsed.validity().not_after.timestamp();
                i64::try_from(now.as_secs()).is_ok_and(|now| valid.contains(&now))
            })
    }

    /// Whether the certificate's common name is `host` and may be used as the host name. It may only be used if the certificate has no
    /// alternative names (RFC 6125, 6.4.4).
    fn has_common_name(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        host: &str,
    ) -> bool {
        // Name constraints are checked against alternative names only, so a common name would evade them.
        let unconstrained =
            |authority| parse(authority).is_some_and(|parsed| matches!(parsed.name_constraints(), Ok(None)));
        let Some(parsed) = parse(certificate) else { return false };
        let name = parsed.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
        !self.uses_system
            && matches!(parsed.subject_alternative_name(), Ok(None))
            && name.is_some_and(|name| name.eq_ignore_ascii_case(host))
            && between.iter().chain(&self.named).map(|authority| authority.as_ref()).all(unconstrained)
    }
}

fn parse(certificate: &[u8]) -> Option<X509Certificate<'_>> {
    x509_parser::parse_x509_certificate(certificate).ok().map(|(_, parsed)| parsed)
}
