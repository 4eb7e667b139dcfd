//! TLS towards a target.

use std::sync::Arc;

use quartet_egress::{tls, trust};
use quartet_text_file::pem;
use rustls::ClientConfig;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::Runner;
use crate::error::SecretError;

/// What is checked of the target's certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    Nothing,
    Authority,
    AuthorityAndHost,
}

/// Builds the TLS client configuration, with the CAs and the client certificate from the link's secrets.
pub(crate) fn config(runner: &Runner, check: Check) -> Result<ClientConfig, SecretError> {
    let builder = tls::builder(rustls::DEFAULT_VERSIONS)?;
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier(runner, check)?);
    let definition = &runner.plan.definition;
    let (Some(certificate), Some(key)) = (&definition.certificate_secret, &definition.key_secret) else {
        return Ok(builder.with_no_client_auth());
    };
    let private = PrivateKeyDer::from_pem_slice(&pem(runner.secrets.read(key)?.into()));
    let private = private.map_err(|_| SecretError::NoPrivateKey { key: key.clone() })?;
    let config = builder.with_client_auth_cert(certificates(runner, certificate)?, private);
    config.map_err(|error| SecretError::KeyMismatch {
        certificate: certificate.clone(),
        key: key.clone(),
        error: error.into(),
    })
}

fn verifier(runner: &Runner, check: Check) -> Result<Arc<dyn ServerCertVerifier>, SecretError> {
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
        return Err(SecretError::NeedsAuthority);
    }
    Ok(trust::verifier(named, check == Check::AuthorityAndHost)?)
}

fn certificates(runner: &Runner, name: &str) -> Result<Vec<CertificateDer<'static>>, SecretError> {
    tls::certificates(&pem(runner.secrets.read(name)?.into()))
        .map_err(|why| SecretError::NoCertificate { name: name.to_owned(), why: why.into() })
}
