//! TLS between two holders of the shared key. Both derive the same Ed25519 pair from it, show its public key in place of a certificate
//! (RFC 7250), and accept no other. rustls has no pre-shared keys, which would say the same.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, LazyLock};

use aws_lc_rs::hmac;
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use quartet_replica::shared_key::SharedKey;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption};
use rustls::crypto::aws_lc_rs::kx_group::X25519;
use rustls::crypto::aws_lc_rs::sign::any_eddsa_type;
use rustls::crypto::{CryptoProvider, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, PeerIncompatible,
    ServerConfig, SignatureScheme,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

/// Keeps the pair apart from anything else that is ever derived from the same key.
const PURPOSE: &[u8] = b"quartet: the key pair of the cluster port";

/// Only X25519. A post-quantum key share fills a whole packet, so nodes could no longer reach each other over a line with a wrong MTU, even
/// to say that it is faulty.
static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    Arc::new(CryptoProvider {
        kx_groups: vec![X25519],
        ..CryptoProvider::clone(&quartet_egress::tls::PROVIDER)
    })
});

pub(super) type PublicKey = [u8; 32];

pub(super) struct KeyPair {
    public: PublicKey,
    shown: Arc<CertifiedKey>,
    trusted: Arc<TrustedKey>,
}

impl KeyPair {
    pub(super) fn of(key: &SharedKey) -> io::Result<Self> {
        let seed = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key.secret()), PURPOSE);
        let pair = Ed25519KeyPair::from_seed_unchecked(seed.as_ref()).map_err(io::Error::other)?;
        let private = pair.to_pkcs8v1().map_err(io::Error::other)?;
        let signer = any_eddsa_type(&private.as_ref().into()).map_err(io::Error::other)?;
        let encoded = signer.public_key().ok_or(io::ErrorKind::InvalidData)?.to_vec();
        Ok(Self {
            public: pair.public_key().as_ref().try_into().map_err(io::Error::other)?,
            shown: Arc::new(CertifiedKey::new(vec![encoded.clone().into()], signer)),
            trusted: Arc::new(TrustedKey(encoded.into())),
        })
    }

    /// This pair, in the hands of somebody who accepts `other`.
    #[cfg(test)]
    pub(super) fn trusting(self, other: &Self) -> Self {
        Self { trusted: Arc::clone(&other.trusted), ..self }
    }

    pub(super) fn public(&self) -> PublicKey {
        self.public
    }

    pub(super) async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        socket: S,
    ) -> io::Result<client::TlsStream<S>> {
        let mut config = ClientConfig::builder_with_provider(Arc::clone(&PROVIDER))
            .with_protocol_versions(&[&TLS13])
            .map_err(io::Error::other)?
            .dangerous()
            .with_custom_certificate_verifier(self.trusted.clone())
            .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(self.shown.clone())));
        config.resumption = Resumption::disabled();
        let nobody = ServerName::from(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        TlsConnector::from(Arc::new(config)).connect(nobody, socket).await
    }

    pub(super) async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        socket: S,
    ) -> io::Result<server::TlsStream<S>> {
        let mut config = ServerConfig::builder_with_provider(Arc::clone(&PROVIDER))
            .with_protocol_versions(&[&TLS13])
            .map_err(io::Error::other)?
            .with_client_cert_verifier(self.trusted.clone())
            .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(self.shown.clone())));
        config.send_tls13_tickets = 0;
        TlsAcceptor::from(Arc::new(config)).accept(socket).await
    }
}

/// The one public key that the other side may show.
#[derive(Debug)]
struct TrustedKey(SubjectPublicKeyInfoDer<'static>);

impl TrustedKey {
    fn check_key(&self, shown: &[u8]) -> Result<(), Error> {
        if *shown == *self.0 { Ok(()) } else { Err(CertificateError::UnknownIssuer.into()) }
    }

    fn check_signature(
        &self,
        message: &[u8],
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(
            message,
            &self.0,
            signature,
            &PROVIDER.signature_verification_algorithms,
        )
    }
}

/// The methods that the verifiers of both sides have in common.
macro_rules! signatures_of_the_trusted_key {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(PeerIncompatible::Tls12NotOffered.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            _: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.check_signature(message, signature)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for TrustedKey {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check_key(shown).map(|()| ServerCertVerified::assertion())
    }

    signatures_of_the_trusted_key!();
}

impl ClientCertVerifier for TrustedKey {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        shown: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check_key(shown).map(|()| ClientCertVerified::assertion())
    }

    signatures_of_the_trusted_key!();
}
