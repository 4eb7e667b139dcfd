//! IP networks such as `10.0.0.0/8`, for bans and for the trusted proxies of a listener.

use core::fmt;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use core::str::FromStr;

/// An IP network: all addresses with the same prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Network {
    /// The first address of the network.
    first: IpAddr,
    /// The length of the prefix in bits.
    prefix: u8,
}

impl Network {
    /// The network that contains `address` and has a prefix of `prefix` bits. `None` if the address has fewer bits.
    #[must_use]
    pub fn of(address: IpAddr, prefix: u8) -> Option<Self> {
        first(address, prefix).map(|first| Self { first, prefix })
    }

    /// The network's first address, and its prefix length in bits.
    #[must_use]
    pub fn parts(self) -> (IpAddr, u8) {
        (self.first, self.prefix)
    }

    /// Whether the address belongs to this network. An IPv4-mapped IPv6 address is treated as IPv4.
    #[must_use]
    pub fn contains(self, address: IpAddr) -> bool {
        first(address.to_canonical(), self.prefix) == Some(self.first)
    }
}

/// Clears all but the first `prefix` bits of an address. `None` if the address has fewer bits.
fn first(address: IpAddr, prefix: u8) -> Option<IpAddr> {
    let host_bits = |bits: u32| bits.checked_sub(prefix.into());
    Some(match address {
        IpAddr::V4(address) => {
            let mask = u32::MAX.checked_shl(host_bits(u32::BITS)?).unwrap_or(0);
            Ipv4Addr::from_bits(address.to_bits() & mask).into()
        }
        IpAddr::V6(address) => {
            let mask = u128::MAX.checked_shl(host_bits(u128::BITS)?).unwrap_or(0);
            Ipv6Addr::from_bits(address.to_bits() & mask).into()
        }
    })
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
        match first(address, prefix) {
            None => Err(NetworkError::PrefixTooLong(longest)),
            Some(first) if first != address => Err(NetworkError::HostBits(first, prefix)),
            // Client addresses are converted from IPv4-mapped IPv6 to IPv4 before they are compared, so convert the network too.
            Some(first) if first.to_canonical() != first => {
                Ok(Self { first: first.to_canonical(), prefix: prefix.saturating_sub(96) })
            }
            Some(first) => Ok(Self { first, prefix }),
        }
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.first, self.prefix)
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
