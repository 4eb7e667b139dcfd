//! Defects of a certificate for which TLS libraries refuse it, whoever signed it.

use std::fmt;

use x509_parser::prelude::X509Certificate;
use x509_parser::public_key::PublicKey;
use x509_parser::x509::X509Version;

/// The shortest RSA key that TLS libraries accept, in bits.
const SHORTEST_RSA: usize = 2048;

/// The OIDs of weak signature algorithms: RSA with MD5, RSA with SHA-1, and ECDSA with SHA-1.
const WEAK: [&str; 3] = ["1.2.840.113549.1.1.4", "1.2.840.113549.1.1.5", "1.2.840.10045.4.1"];

/// A flaw for which TLS libraries reject a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateDefect {
    /// The certificate is older than X.509 version 3, so it has no extensions to state its purpose.
    Version1,
    /// The certificate is signed with a hash for which collisions can be made.
    Hash,
    /// The certificate's RSA key is too short. The value is its length in bits.
    Key(usize),
}

/// What a certificate is used for. This selects the advice on how to issue a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateUse {
    /// The certificate of an MQTT listener or an HTTP server.
    Server,
    /// The certificate of an MQTT client.
    Client,
    /// The certificate with which an operator's CLI commands connect to the cluster.
    Operator,
}

impl CertificateDefect {
    /// The first defect of this certificate.
    pub fn of(certificate: &X509Certificate<'_>) -> Option<Self> {
        if certificate.version() != X509Version::V3 {
            return Some(Self::Version1);
        }
        let algorithm = certificate.signature_algorithm.algorithm.to_id_string();
        // The signature of a trusted CA is never checked.
        if !certificate.is_ca() && WEAK.contains(&algorithm.as_str()) {
            return Some(Self::Hash);
        }
        match certificate.public_key().parsed() {
            // 0 stands for an unknown size.
            Ok(PublicKey::RSA(key)) if (1..SHORTEST_RSA).contains(&key.key_size()) => {
                Some(Self::Key(key.key_size()))
            }
            _ => None,
        }
    }

    /// Returns advice for the user on how to issue a certificate without this defect.
    pub fn remedy(self, for_use: CertificateUse) -> String {
        match self {
            Self::Key(_) => format!("make a longer key (openssl genrsa 2048), then {}", for_use.signing()),
            Self::Version1 | Self::Hash => for_use.signing(),
        }
    }
}

impl CertificateUse {
    /// Returns instructions for the user on how to issue a certificate for this use.
    pub(crate) fn signing(self) -> String {
        let (extension, name, command) = match self {
            CertificateUse::Server => ("subjectAltName=DNS:HOST", "server", "quartet cert node NAME HOST"),
            CertificateUse::Client => ("extendedKeyUsage=clientAuth", "client", "quartet cert client NAME"),
            // No `openssl` recipe here: an operator's certificate must name the operator, which takes more than one extension.
            CertificateUse::Operator => return "make one with `quartet cert operator NAME`".to_owned(),
        };
        format!(
            "sign it again: `echo {extension} >v3.ext; openssl x509 -req -sha256 -in {name}.csr -CA ca.crt -CAkey ca.key \
             -CAcreateserial -days 365 -extfile v3.ext -out {name}.crt`, or make one with `{command}`"
        )
    }
}

impl fmt::Display for CertificateUse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Server => "server",
            Self::Client => "client",
            Self::Operator => "operator",
        })
    }
}

impl fmt::Display for CertificateDefect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Version1 => {
                f.write_str("it is an X.509 version 1 certificate, and TLS takes version 3 only")
            }
            Self::Hash => f.write_str("it is signed with SHA-1 or MD5, which can be forged"),
            Self::Key(bits) => write!(f, "its RSA key has {bits} bits, and needs at least {SHORTEST_RSA}"),
        }
    }
}
