//! The client side of TLS: the crypto provider, and support for certificate checks that differ from those of rustls.

use std::fmt;
use std::sync::{Arc, LazyLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, Error, RootCertStore,
    SignatureScheme, SupportedProtocolVersion, WantsVerifier,
};
use x509_parser::x509::SubjectPublicKeyInfo;

/// The crypto provider (aws-lc-rs) that all TLS configurations use.
pub static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(aws_lc_rs::default_provider()));

/// Returns a builder for a TLS client configuration with our crypto provider and these protocol versions.
pub fn builder(
    versions: &[&'static SupportedProtocolVersion],
) -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, Error> {
    ClientConfig::builder_with_provider(Arc::clone(&PROVIDER)).with_protocol_versions(versions)
}

/// Why a file gives no certificates, and what to do.
#[derive(Debug, thiserror::Error)]
pub enum CertificateFileError {
    /// The file is damaged.
    #[error("it is not whole PEM: {}; copy it again", match .0 {
        // The library's own message prints lines as lists of byte values.
        pem::Error::MissingSectionEnd { .. } => "a part has no end",
        pem::Error::IllegalSectionStart { .. } => "a part begins with a broken line",
        pem::Error::Base64Decode(_) => "a part is no base64",
        _ => "a part cannot be read",
    })]
    Damaged(#[from] pem::Error),
    /// The name of the file's form, and the arguments of `openssl` that convert it.
    #[error(
        "it has {0}, and TLS needs parts that begin with -----BEGIN CERTIFICATE-----; `openssl {1}` converts it"
    )]
    OtherForm(&'static str, &'static str),
    /// The file has more than PEM.
    #[error(
        "it has a part in DER or UTF-16 beside its PEM; convert each file to PEM in UTF-8, and join them again"
    )]
    Mixed,
    /// The file holds something else.
    #[error("there is no certificate in it; it needs a part that begins with -----BEGIN CERTIFICATE-----")]
    Empty,
}

/// The certificates in a file that [`quartet_text_file::pem`] has tidied, at least one.
pub fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, CertificateFileError> {
    // The parser skips what it does not know, so a part of a chain would be missing without a word.
    if let Some((form, remedy)) = other_form(pem) {
        return Err(CertificateFileError::OtherForm(form, remedy));
    }
    let found: Vec<_> = CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>()?;
    if found.is_empty() {
        return Err(CertificateFileError::Empty);
    }
    // Every certificate in DER or UTF-16 has NUL bytes. Those at the end may be left from a string of C.
    if pem.iter().rev().skip_while(|byte| matches!(byte, 0 | b'\n')).any(|byte| *byte == 0) {
        return Err(CertificateFileError::Mixed);
    }
    Ok(found)
}

fn other_form(file: &[u8]) -> Option<(&'static str, &'static str)> {
    /// The identifier of signed data, 1.2.840.113549.1.7.2.
    const PKCS_7: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02";
    /// The version 3, and the start of a sequence.
    const PKCS_12: &[u8] = b"\x02\x01\x03\x30";
    let has_line = |start: &[u8]| file.split(|byte| *byte == b'\n').any(|line| line.starts_with(start));
    // A binary file is one sequence of ASN.1, whose tag and length take up to five bytes.
    let begins = |content| {
        file.starts_with(b"\x30")
            && (2..=5).any(|at| file.get(at..).is_some_and(|rest| rest.starts_with(content)))
    };
    if has_line(b"-----BEGIN TRUSTED CERTIFICATE-") {
        Some(("a TRUSTED CERTIFICATE", "storeutl -certs FILE"))
    } else if has_line(b"-----BEGIN X509 CERTIFICATE-") {
        Some(("an X509 CERTIFICATE", "storeutl -certs FILE"))
    } else if has_line(b"-----BEGIN PKCS7-") {
        Some(("PKCS #7", "pkcs7 -print_certs -in FILE"))
    } else if begins(PKCS_7) {
        Some(("PKCS #7 in DER", "pkcs7 -inform DER -print_certs -in FILE"))
    } else if begins(PKCS_12) {
        Some(("PKCS #12", "pkcs12 -nodes -in FILE"))
    } else if x509_parser::parse_x509_certificate(file).is_ok() {
        Some(("a certificate in DER", "x509 -inform DER -in FILE"))
    } else {
        None
    }
}

/// What a server presents in the handshake.
#[derive(Debug)]
pub struct Presented<'a> {
    /// The server's own certificate.
    pub certificate: &'a CertificateDer<'a>,
    /// The intermediate certificates between the server's certificate and a CA.
    pub between: &'a [CertificateDer<'a>],
    /// The host name or address that the client connected to.
    pub host: &'a ServerName<'a>,
    /// The time of the handshake.
    pub now: UnixTime,
}

impl Presented<'_> {
    /// Checks that the certificate is valid now and chains to one of `authorities`. Does not check the host name.
    pub fn check_authority(&self, authorities: &RootCertStore) -> Result<(), Error> {
        let (parsed, algorithms) =
            (ParsedCertificate::try_from(self.certificate)?, PROVIDER.signature_verification_algorithms.all);
        verify_server_cert_signed_by_trust_anchor(&parsed, authorities, self.between, self.now, algorithms)
    }

    /// Checks that the certificate names the host.
    pub fn check_host(&self) -> Result<(), Error> {
        verify_server_name(&ParsedCertificate::try_from(self.certificate)?, self.host)
    }
}

/// A verifier that accepts the certificates that `check` accepts. The server must always prove that it has the key.
pub fn verifier(
    check: impl Fn(&Presented<'_>) -> Result<(), Error> + Send + Sync + 'static,
) -> Arc<dyn ServerCertVerifier> {
    Arc::new(Verifier(check))
}

fn public_key<'a>(certificate: &'a CertificateDer<'_>) -> Result<SubjectPublicKeyInfo<'a>, Error> {
    let (_, parsed) =
        x509_parser::parse_x509_certificate(certificate).map_err(|_| CertificateError::BadEncoding)?;
    Ok(parsed.tbs_certificate.subject_pki)
}

struct Verifier<F>(F);

impl<F> fmt::Debug for Verifier<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Verifier")
    }
}

impl<F: Fn(&Presented<'_>) -> Result<(), Error> + Send + Sync> ServerCertVerifier for Verifier<F> {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        (self.0)(&Presented { certificate, between, host, now }).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &PROVIDER.signature_verification_algorithms;
        if ParsedCertificate::try_from(certificate).is_ok() {
            return verify_tls12_signature(message, certificate, signature, algorithms);
        }
        // rustls cannot parse an X.509 version 1 certificate, so extract the public key and verify the signature directly.
        let key = public_key(certificate)?.subject_public_key.data;
        let mut of_scheme = algorithms
            .mapping
            .iter()
            .filter(|(scheme, _)| *scheme == signature.scheme)
            .flat_map(|(_, all)| *all);
        let is_valid = of_scheme
            .any(|algorithm| algorithm.verify_signature(&key, message, signature.signature()).is_ok());
        is_valid.then(HandshakeSignatureValid::assertion).ok_or(CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = SubjectPublicKeyInfoDer::from(public_key(certificate)?.raw);
        verify_tls13_signature_with_raw_key(
            message,
            &key,
            signature,
            &PROVIDER.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        PROVIDER.signature_verification_algorithms.supported_schemes()
    }
}

/// The error of rustls that has caused `error`, if there is one.
#[must_use]
pub fn cause<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a Error> {
    std::iter::successors(Some(error), |&error| error.source())
        .find_map(|error| error.downcast_ref::<std::io::Error>()?.get_ref()?.downcast_ref())
}
