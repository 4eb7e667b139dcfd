//! The names of nodes and operators in certificates for the cluster port.
//!
//! A name is a URI among the alternative names: `quartet:node:NAME` allows the holder to be the member NAME among peers and to use the
//! admin service, `quartet:operator:NAME` only the latter. Host names and addresses are not compared: members are known by name, and their
//! addresses change. No ordinary certificate contains such a URI by accident, while a CA may issue DNS names and common names to
//! anybody. Every tool can write a URI, and one certificate may hold several.

use std::net::IpAddr;

use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

/// The prefix of a node's name.
const NODE: &str = "quartet:node:";

/// The prefix of an operator's name.
const OPERATOR: &str = "quartet:operator:";

/// The holder that a certificate is made for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HolderRole {
    /// A member of the cluster.
    Node,
    /// A person or program that uses the admin service.
    Operator,
    /// An MQTT client, without rights on the cluster port.
    Client,
}

impl HolderRole {
    /// The URI that identifies the holder `name` in a certificate's subject alternative names. `None` for an MQTT client.
    pub fn uri(self, name: &str) -> Option<String> {
        match self {
            Self::Node => Some(format!("{NODE}{name}")),
            Self::Operator => Some(format!("{OPERATOR}{name}")),
            Self::Client => None,
        }
    }

    /// The name of this role in messages to the user.
    pub fn word(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Operator => "operator",
            Self::Client => "client",
        }
    }
}

/// All nodes and operators that a certificate names: usually one, or all pods of a StatefulSet that share a secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HolderNames {
    /// The names of nodes.
    pub nodes: Vec<String>,
    /// The names of operators.
    pub operators: Vec<String>,
}

impl HolderNames {
    /// Reads the names from a certificate in DER. An invalid one has none.
    pub fn of(certificate: &[u8]) -> Self {
        match X509Certificate::from_der(certificate) {
            Ok((_, certificate)) => Self::in_certificate(&certificate),
            Err(_) => Self::default(),
        }
    }

    /// Reads the names from a parsed certificate.
    pub fn in_certificate(certificate: &X509Certificate<'_>) -> Self {
        let mut names = Self::default();
        for name in alternative_names(certificate) {
            let GeneralName::URI(uri) = name else { continue };
            if let Some(node) = uri.strip_prefix(NODE) {
                names.nodes.push(node.to_owned());
            } else if let Some(operator) = uri.strip_prefix(OPERATOR) {
                names.operators.push(operator.to_owned());
            }
        }
        names
    }
}

/// The alternative names; none if the extension is missing or invalid.
pub fn alternative_names<'a>(
    certificate: &'a X509Certificate<'a>,
) -> impl Iterator<Item = &'a GeneralName<'a>> {
    let extension = certificate.subject_alternative_name().ok().flatten();
    extension.into_iter().flat_map(|extension| &extension.value.general_names)
}

/// The host names and addresses in a certificate in DER. An invalid one has none.
pub fn hosts(certificate: &[u8]) -> Vec<String> {
    match X509Certificate::from_der(certificate) {
        Ok((_, certificate)) => alternative_names(&certificate).filter_map(host).collect(),
        Err(_) => Vec::new(),
    }
}

/// The host in an alternative name, if it has one.
pub fn host(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from))
                .ok()
                .map(|address| address.to_string())
        }
        _ => None,
    }
}
