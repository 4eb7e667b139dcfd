//! Verifies client certificates with the library's verifier, and keeps a refused one for the log: the library's error does not contain it.

use std::cell::Cell;
use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

thread_local! {
    /// The library verifies within the call that passes it bytes. The caller then takes the refused certificate from here.
    static REFUSED: Cell<Option<CertificateDer<'static>>> = const { Cell::new(None) };
}

/// Takes the client certificate that the verifier last rejected on this thread, if any.
pub(crate) fn take_refused() -> Option<CertificateDer<'static>> {
    REFUSED.take()
}

/// Wraps the client certificate verifier of rustls, and records a rejected certificate for `take_refused`.
#[derive(Debug)]
pub(super) struct RecordingVerifier(pub(super) Arc<dyn ClientCertVerifier>);

fn keep<T>(result: Result<T, Error>, certificate: &CertificateDer<'_>) -> Result<T, Error> {
    if result.is_err() {
        REFUSED.set(Some(certificate.clone().into_owned()));
    }
    result
}

impl ClientCertVerifier for RecordingVerifier {
    fn offer_client_auth(&self) -> bool {
        self.0.offer_client_auth()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.0.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        keep(self.0.verify_client_cert(certificate, between, now), certificate)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        keep(self.0.verify_tls12_signature(message, certificate, signature), certificate)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        keep(self.0.verify_tls13_signature(message, certificate, signature), certificate)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
