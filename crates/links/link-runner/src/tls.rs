//! TLS towards a target.

use std::sync::Arc;

use quartet_egress::{tls, trust};
use rustls::ClientConfig;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::Runner;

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
        return Err("without a check of the host, anybody could show a certificate of a public CA; name yours with --authority-secret".to_owned());
    }
    trust::verifier(named, check == Check::AuthorityAndHost)
}

fn certificates(runner: &Runner, name: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    tls::certificates(runner.secrets.read(name)?.as_bytes())
        .ok_or_else(|| format!("the secret {name} has no certificate in PEM"))
}
