//! Reads the name that identifies a client from its certificate.
//!
//! The client's permissions depend on this name, so nothing is guessed: exactly one name of the configured kind must exist, as text without
//! control characters. Distinguished names are not offered, since they have more than one spelling.

use std::fmt;

use quartet_packet::Utf8String;
use rustls::pki_types::CertificateDer;
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;

/// Which name in a client's certificate identifies the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientNameKind {
    /// The common name of the subject.
    Common,
    /// A host name among the subject alternative names.
    Dns,
    /// A URI among the subject alternative names, as used by SPIFFE.
    Uri,
    /// An e-mail address among the subject alternative names.
    Email,
}

/// Why a certificate has no usable name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientNameError {
    /// The certificate or the encoding of the name is invalid.
    #[error("it cannot be decoded")]
    Malformed,
    /// The certificate has no name of the configured kind.
    #[error("it has no such name")]
    None,
    /// The certificate has several names of the configured kind.
    #[error("it has several such names, and only one is allowed")]
    Several,
    /// The name is empty, too long, or has control characters.
    #[error("such a name is empty, too long, or has control characters")]
    Unfit,
}

/// The maximum length of a client's name, in bytes, because every node stores it with the session. An e-mail address has at most 254, a
/// host name 253.
const LONGEST: usize = 1024;

impl ClientNameKind {
    /// Extracts the name of this kind from `certificate`.
    ///
    /// # Errors
    /// Fails unless the certificate has exactly one valid name of this kind.
    pub fn of(self, certificate: &CertificateDer<'_>) -> Result<Utf8String, ClientNameError> {
        let (_, certificate) = parse_x509_certificate(certificate).map_err(|_| ClientNameError::Malformed)?;
        if self == Self::Common {
            let names = certificate.subject().iter_common_name();
            return only(names.map(|name| name.as_str().map_err(|_| ClientNameError::Malformed)));
        }
        let names = certificate.subject_alternative_name().map_err(|_| ClientNameError::Malformed)?;
        let names = names.map(|names| names.value.general_names.as_slice()).unwrap_or_default();
        only(names.iter().filter_map(|name| match (self, name) {
            (Self::Dns, GeneralName::DNSName(name))
            | (Self::Uri, GeneralName::URI(name))
            | (Self::Email, GeneralName::RFC822Name(name)) => Some(Ok(*name)),
            // An undecodable name might be of the wanted kind, so reject the certificate.
            (_, GeneralName::Invalid(..)) => Some(Err(ClientNameError::Malformed)),
            _ => None,
        }))
    }
}

impl fmt::Display for ClientNameKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Common => "common name",
            Self::Dns => "DNS name",
            Self::Uri => "URI",
            Self::Email => "e-mail address",
        })
    }
}

fn only<'a>(
    mut names: impl Iterator<Item = Result<&'a str, ClientNameError>>,
) -> Result<Utf8String, ClientNameError> {
    let name = names.next().ok_or(ClientNameError::None)??;
    if names.next().is_some() {
        return Err(ClientNameError::Several);
    }
    match !name.is_empty() && name.len() <= LONGEST && !name.chars().any(char::is_control) {
        true => Utf8String::try_from(name).map_err(|_| ClientNameError::Unfit),
        false => Err(ClientNameError::Unfit),
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair, SanType};

    use super::*;

    fn certificate(common: Option<&str>, alternative: Vec<SanType>) -> CertificateDer<'static> {
        let mut params = CertificateParams::default();
        params.distinguished_name = rcgen::DistinguishedName::new();
        if let Some(name) = common {
            params.distinguished_name.push(DnType::CommonName, name);
        }
        params.subject_alt_names = alternative;
        let key = KeyPair::generate().expect("a key");
        params.self_signed(&key).expect("signed").der().clone()
    }

    #[test]
    fn certificate_must_have_exactly_one_valid_name_of_the_configured_kind() {
        let text = |text: &str| text.try_into().expect("ia5");
        let device = certificate(
            Some("Device 7/ü"),
            vec![
                SanType::DnsName(text("a.example")),
                SanType::URI(text("spiffe://example/device/7")),
                SanType::Rfc822Name(text("a@example")),
                SanType::Rfc822Name(text("b@example")),
            ],
        );
        let of = |name: ClientNameKind| name.of(&device).map(|name| name.as_str().to_owned());
        assert_eq!(of(ClientNameKind::Common), Ok("Device 7/ü".to_owned()));
        assert_eq!(of(ClientNameKind::Dns), Ok("a.example".to_owned()));
        assert_eq!(of(ClientNameKind::Uri), Ok("spiffe://example/device/7".to_owned()));
        assert_eq!(of(ClientNameKind::Email), Err(ClientNameError::Several));

        let bare = certificate(None, Vec::new());
        for name in [ClientNameKind::Common, ClientNameKind::Dns, ClientNameKind::Uri, ClientNameKind::Email]
        {
            assert_eq!(name.of(&bare), Err(ClientNameError::None));
        }
        for unfit in ["", "a\nb", "a\0", "\u{9b}31m", &"x".repeat(2000)] {
            let found = ClientNameKind::Common.of(&certificate(Some(unfit), Vec::new()));
            assert_eq!(found, Err(ClientNameError::Unfit), "{unfit:?}");
        }
        assert_eq!(
            ClientNameKind::Dns.of(&CertificateDer::from(vec![0x30])),
            Err(ClientNameError::Malformed)
        );
    }
}
