//! IP networks such as `10.0.0.0/8`, for bans and for the trusted proxies of a listener.

use core::fmt;
use core::net::IpAddr;
use core::str::FromStr;

use ipnet::IpNet;

/// An IP network: all addresses with the same prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Network(IpNet);

impl Network {
    /// The network that contains `address` and has a prefix of `prefix` bits. `None` if the address has fewer bits.
    #[must_use]
    pub fn of(address: IpAddr, prefix: u8) -> Option<Self> {
        Some(Self(IpNet::new(address, prefix).ok()?.trunc()))
    }

    /// The network's first address, and its prefix length in bits.
    #[must_use]
    pub fn parts(self) -> (IpAddr, u8) {
        (self.0.addr(), self.0.prefix_len())
    }

    /// Whether the address belongs to this network. An IPv4-mapped IPv6 address is treated as IPv4.
    #[must_use]
    pub fn contains(self, address: IpAddr) -> bool {
        self.0.contains(&address.to_canonical())
    }
}

/// Why a text is not a [`Network`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NetworkError {
    /// The text is neither an IP address nor an address with a prefix length.
    #[error("write one as 10.1.2.3, or a range as 10.1.0.0/16")]
    Malformed,
    /// The prefix is longer than the address, which has this many bits.
    #[error("such an address has {0} bits")]
    PrefixTooLong(u8),
    /// The address has bits set after the prefix, as in `10.1.2.3/8`. Holds the network that was probably meant.
    #[error("did you mean {0}/{1}?")]
    HostBits(IpAddr, u8),
}

impl FromStr for Network {
    type Err = NetworkError;

    fn from_str(text: &str) -> Result<Self, NetworkError> {
        let (address, prefix) = match text.split_once('/') {
            Some((address, prefix)) => (address, Some(prefix)),
            None => (text, None),
        };
        let address: IpAddr = address.parse().map_err(|_| NetworkError::Malformed)?;
        let longest = if address.is_ipv4() { 32 } else { 128 };
        let prefix = match prefix {
            None => longest,
            Some(prefix) => prefix.parse().map_err(|_| NetworkError::Malformed)?,
        };
        let (first, _) = Self::of(address, prefix).ok_or(NetworkError::PrefixTooLong(longest))?.parts();
        if first != address {
            return Err(NetworkError::HostBits(first, prefix));
        }
        // Client addresses are converted from IPv4-mapped IPv6 to IPv4 before they are compared, so convert the network too.
        let prefix = if first.to_canonical() == first { prefix } else { prefix.saturating_sub(96) };
        Self::of(first.to_canonical(), prefix).ok_or(NetworkError::Malformed)
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn network_is_parsed_and_contains_only_addresses_with_its_prefix() {
        for (network, inside, outside) in [
            ("10.0.0.0/8", "10.255.0.1", "11.0.0.0"),
            ("192.0.2.7", "192.0.2.7", "192.0.2.6"),
            ("10.0.0.0/8", "::ffff:10.1.2.3", "::ffff:11.1.2.3"),
            ("::ffff:10.0.0.0/104", "10.1.2.3", "11.1.2.3"),
            ("0.0.0.0/0", "203.0.113.1", "::1"),
            ("fd00::/8", "fdff::1", "fe80::1"),
            ("::/0", "2001:db8::1", "10.0.0.1"),
        ] {
            let parsed: Network = network.parse().expect("a network");
            assert!(parsed.contains(inside.parse().expect("an address")), "{network} {inside}");
            assert!(!parsed.contains(outside.parse().expect("an address")), "{network} {outside}");
            assert_eq!(parsed.to_string().parse(), Ok(parsed));
        }
        let wrong = |text: &str| text.parse::<Network>().expect_err(text);
        assert_eq!(wrong("10.1.2.3/8").to_string(), "did you mean 10.0.0.0/8?");
        assert_eq!(wrong("10.0.0.0/33").to_string(), "such an address has 32 bits");
        for text in ["", "/8", "10.0.0/8", "10.0.0.0/", "10.0.0.0/-1", "10.0.0.0/999", "host"] {
            assert_eq!(wrong(text), NetworkError::Malformed, "{text}");
        }
    }
}
