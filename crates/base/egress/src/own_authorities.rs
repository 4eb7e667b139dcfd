//! Checks a server's certificate as OpenSSL does, and therefore as `psql` and Mosquitto's bridge do. Unlike rustls, these programs accept
//! X.509 version 1, a certificate that is its own CA, and a host name that appears only as the common name.

use openssl::error::ErrorStack;
use openssl::nid::Nid;
use openssl::stack::Stack;
use openssl::x509::store::{X509Store, X509StoreBuilder};
use openssl::x509::{X509, X509PurposeId, X509StoreContext};
use rustls::pki_types::CertificateDer;

use crate::tls::Presented;

/// The CAs that an operator has configured for an outgoing connection, in an OpenSSL certificate store.
pub(crate) struct OwnAuthorities(X509Store);

impl OwnAuthorities {
    pub(crate) fn new(certificates: &[CertificateDer<'_>]) -> Result<Self, ErrorStack> {
        let mut store = X509StoreBuilder::new()?;
        for certificate in certificates {
            store.add_cert(X509::from_der(certificate)?)?;
        }
        store.set_purpose(X509PurposeId::SSL_SERVER)?;
        let mut rules = openssl::x509::verify::X509VerifyParam::new()?;
        // OpenSSL's security level 2, as in Debian: no SHA-1, and no RSA keys below 2,048 bits.
        rules.set_auth_level(2);
        store.set_param(&rules)?;
        Ok(Self(store.build()))
    }

    /// Whether the presented certificate chains to one of these CAs and is valid now.
    pub(crate) fn have_signed(&self, presented: &Presented<'_>) -> bool {
        let verify = || {
            let mut between = Stack::new()?;
            presented
                .between
                .iter()
                .try_for_each(|certificate| between.push(X509::from_der(certificate)?))?;
            let own = X509::from_der(presented.certificate)?;
            X509StoreContext::new()?.init(&self.0, &own, &between, |context| context.verify_cert())
        };
        verify().unwrap_or(false)
    }
}

/// Whether the certificate's common name matches the host. Always `false` if the certificate has a DNS or IP subject alternative name.
pub(crate) fn has_common_name(presented: &Presented<'_>) -> bool {
    let Ok(certificate) = X509::from_der(presented.certificate) else { return false };
    let mut alternatives = certificate.subject_alt_names().into_iter().flatten();
    if alternatives.any(|name| name.dnsname().is_some() || name.ipaddress().is_some()) {
        return false;
    }
    let (host, names) = (presented.host.to_str(), certificate.subject_name().entries_by_nid(Nid::COMMONNAME));
    let is_name = matches!(presented.host, rustls::pki_types::ServerName::DnsName(_));
    let wildcard = host.split_once('.').filter(|_| is_name).map(|(_, domain)| format!("*.{domain}"));
    let mut wanted = [&*host].into_iter().chain(wildcard.as_deref());
    names
        .take(1)
        .any(|name| wanted.any(|wanted| name.data().as_slice().eq_ignore_ascii_case(wanted.as_bytes())))
}
