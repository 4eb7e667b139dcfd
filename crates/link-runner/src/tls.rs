//! TLS towards a target.

use quartet_egress::tls;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

use crate::Runner;

/// The configuration with the link's secrets. Without `verifies` it accepts any certificate, as PostgreSQL's `sslmode=require` does.
pub(crate) fn config(runner: &Runner, verifies: bool) -> Result<ClientConfig, String> {
    let builder = tls::builder(rustls::DEFAULT_VERSIONS).map_err(|error| error.to_string())?;
    let builder = match verifies {
        true => builder.with_root_certificates(authorities(runner)?),
        false => builder.dangerous().with_custom_certificate_verifier(tls::verifier(|_| Ok(()))),
    };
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

fn authorities(runner: &Runner) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match &runner.plan.definition.authority_secret {
        Some(name) => certificates(runner, name)?,
        None => rustls_native_certs::load_native_certs().certs,
    });
    Ok(roots)
}

fn certificates(runner: &Runner, name: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    tls::certificates(runner.secrets.read(name)?.as_bytes())
        .ok_or_else(|| format!("the secret {name} has no certificate in PEM"))
}
