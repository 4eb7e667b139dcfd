//! A Server Reference (MQTT 5.0, 4.11): the text that tells clients of a node that stops where to connect.

use super::field::{Field, FieldError, text};
use super::layers::Value;

/// Host names or addresses with one space between them, each with a port unless it is the usual one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServerReference(pub(crate) String);

/// The maximum length of a Server Reference, in bytes. A list of nodes is far shorter, and the text goes to all clients at once.
const MAXIMUM_LENGTH: usize = 1024;

impl Field for ServerReference {
    const EXPECTED: &'static str =
        "write host or host:port, several with one space between, as \"mqtt.example:1883\"";

    fn read(value: &Value) -> Result<Self, FieldError> {
        let text = text(value)?;
        if text.len() > MAXIMUM_LENGTH {
            return Err(FieldError::Invalid(format!("longer than {MAXIMUM_LENGTH} bytes")));
        }
        match text.split(' ').find(|reference| !is_reference(reference)) {
            Some(reference) => Err(FieldError::Invalid(format!("{reference:?} is no host and port"))),
            None => Ok(Self(text.to_owned())),
        }
    }

    fn toml(&self) -> String {
        format!("{:?}", self.0)
    }
}

/// Whether `reference` is a host with an optional port. A host with colons (IPv6) must be in brackets.
fn is_reference(reference: &str) -> bool {
    let (name, port) = match reference.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((name, "")) => (name, None),
        Some((name, port)) => (name, Some(port.strip_prefix(':').unwrap_or_default())),
        None => match reference.split_once(':') {
            Some((name, port)) => (name, Some(port)),
            None => (reference, None),
        },
    };
    let is_name = !name.is_empty() && name.chars().all(|c| !c.is_control() && !matches!(c, '[' | ']'));
    let is_port =
        |port: &str| port.bytes().all(|byte| byte.is_ascii_digit()) && matches!(port.parse(), Ok(1_u16..));
    is_name && port.is_none_or(is_port)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_reference_accepts_only_space_separated_hosts_with_optional_ports() {
        let read = |text: &str| ServerReference::read(&Value::Text(text.to_owned()));
        for good in
            ["a", "a.example:1883", "10.0.0.1:1", "[fe80::9610:3eff:fe1c]:1883", "[::1]", "a b:1883 c"]
        {
            assert_eq!(read(good), Ok(ServerReference(good.to_owned())));
        }
        for bad in
            ["", " a", "a  b", "a:", "a:0", "a:65536", "a:+1", ":1883", "::1", "[]:1", "[::1]1883", "a\0"]
        {
            assert!(read(bad).is_err(), "{bad:?}");
        }
    }
}
