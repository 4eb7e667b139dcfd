//! TLS towards a target.

use std::sync::Arc;

use quartet_egress::tls;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{CertificateError, ClientConfig, Error, RootCertStore};

use crate::Runner;
use crate::certificates::{OwnAuthorities, has_common_name};

/// What is checked of the target's certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    Nothing,
    Authority,
    AuthorityAndHost,
}

/// The configuration with the link's secrets.
pub(crate) fn config(runner: &Runner, check: Check) -> Result<ClientConfig, String> {
    let builder = tls::builder(rustls::DEFAULT_VERSIONS).map_err(|error| error.to_string())?;
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier(runner, check)?);
    let definition = &runner.plan.definition;
    let (Some(certificate), Some(key)) = (&definition.certificate_secret, &definition.key_secret) else {
        return Ok(builder.with_no_client_auth());
    };
    let private = PrivateKeyDer::from_pem_slice(runner.secrets.read(key)?.as_bytes());
    let private =
        private.map_err(|_| format!("the secret {key} has no private key in PEM without a password"))?;
    let config = builder.with_client_auth_cert(certificates(runner, certificate)?, private);
    config.map_err(|error| format!("the secrets {certificate} and {key} cannot be used together: {error}"))
}

fn verifier(runner: &Runner, check: Check) -> Result<Arc<dyn ServerCertVerifier>, String> {
    if check == Check::Nothing {
        return Ok(tls::verifier(|_| Ok(())));
    }
    let named = runner
        .plan
        .definition
        .authority_secret
        .as_ref()
        .map(|name| certificates(runner, name))
        .transpose()?;
    if check == Check::Authority && named.is_none() {
        return Err("without a check of the host, anybody could show a certificate of a public authority; name yours with --authority-secret".to_owned());
    }
    let own = named
        .as_deref()
        .map(OwnAuthorities::new)
        .transpose()
        .map_err(|error| format!("the authority cannot be read: {error}"))?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(named.unwrap_or_else(|| rustls_native_certs::load_native_certs().certs));
    Ok(tls::verifier(move |presented| {
        let signed = presented.check_authority(&roots);
        signed.or_else(|error| {
            if own.as_ref().is_some_and(|own| own.have_signed(presented)) { Ok(()) } else { Err(error) }
        })?;
        if check == Check::Authority || (own.is_some() && has_common_name(presented)) {
            return Ok(());
        }
        // A certificate of version 1 has no alternative names.
        presented.check_host().map_err(|error| match error {
            Error::InvalidCertificate(CertificateError::Other(_)) => {
                Error::General(format!("the certificate is not valid for name {}", presented.host.to_str()))
            }
            error => error,
        })
    }))
}

fn certificates(runner: &Runner, name: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    tls::certificates(runner.secrets.read(name)?.as_bytes())
        .ok_or_else(|| format!("the secret {name} has no certificate in PEM"))
}
