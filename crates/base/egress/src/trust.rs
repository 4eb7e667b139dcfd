//! The CAs that a node trusts on outgoing TLS connections: those that the operator has configured, or else the system's root certificates.

use std::sync::Arc;

use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, Error, RootCertStore};

use crate::own_authorities::{OwnAuthorities, has_common_name};
use crate::tls;

/// A certificate that the operator has named as a CA is malformed.
#[derive(Debug, thiserror::Error)]
#[error("the CA cannot be read: {0}")]
pub struct UnreadableAuthority(openssl::error::ErrorStack);

/// Returns a verifier that checks a server's certificate against the `named` CAs, or against the system's CAs if that is `None`. With
/// `checks_host` it also checks the host name.
pub fn verifier(
    named: Option<Vec<CertificateDer<'static>>>,
    checks_host: bool,
) -> Result<Arc<dyn ServerCertVerifier>, UnreadableAuthority> {
    let own = named.as_deref().map(OwnAuthorities::new).transpose().map_err(UnreadableAuthority)?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(named.unwrap_or_else(|| rustls_native_certs::load_native_certs().certs));
    Ok(tls::verifier(move |presented| {
        let signed = presented.check_authority(&roots);
        signed.or_else(|error| {
            if own.as_ref().is_some_and(|own| own.have_signed(presented)) { Ok(()) } else { Err(error) }
        })?;
        if !checks_host || (own.is_some() && has_common_name(presented)) {
            return Ok(());
        }
        // rustls fails with `Other` on an X.509 version 1 certificate. Such a certificate has no alternative names, so report a name
        // mismatch.
        presented.check_host().map_err(|error| match error {
            Error::InvalidCertificate(CertificateError::Other(_)) => {
                CertificateError::NotValidForNameContext {
                    expected: presented.host.to_owned(),
                    presented: Vec::new(),
                }
                .into()
            }
            error => error,
        })
    }))
}
