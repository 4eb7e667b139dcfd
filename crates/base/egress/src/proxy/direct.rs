//! The hosts that are reached without a proxy, in the forms that are usual in `no_proxy`.

use std::fmt;
use std::net::IpAddr;

use ipnet::IpNet;

/// A name with all names below it, an address, a network, or `*` for all. A port may follow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectHost {
    written: String,
    hosts: Hosts,
    port: Option<u16>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Hosts {
    All,
    Domain(String),
    Network(IpNet),
}

impl DirectHost {
    /// Reads one entry. Returns `None` if it has none of the forms.
    #[must_use]
    pub fn read(text: &str) -> Option<Self> {
        let (hosts, port) = match Hosts::read(text) {
            Some(hosts) => (hosts, None),
            None => {
                let (host, port) = text.rsplit_once(':')?;
                (Hosts::read(host)?, Some(port.parse().ok()?))
            }
        };
        Some(Self { written: text.to_owned(), hosts, port })
    }

    /// Names are not looked up, so a network covers only hosts that are written as addresses.
    pub(super) fn covers(&self, host: &str, port: u16) -> bool {
        let is_host = match (&self.hosts, host.parse::<IpAddr>()) {
            (Hosts::All, _) => true,
            (Hosts::Domain(domain), Err(_)) => {
                let host = host.trim_end_matches('.').to_ascii_lowercase();
                host.strip_suffix(domain.as_str())
                    .is_some_and(|front| front.is_empty() || front.ends_with('.'))
            }
            (Hosts::Network(network), Ok(address)) => network.contains(&address),
            (Hosts::Domain(_) | Hosts::Network(..), _) => false,
        };
        is_host && self.port.is_none_or(|own| own == port)
    }
}

impl Hosts {
    fn read(text: &str) -> Option<Self> {
        if text == "*" {
            return Some(Self::All);
        }
        let (address, bits) =
            text.split_once('/').map_or((text, None), |(address, bits)| (address, Some(bits)));
        if let Ok(address) = address.trim_matches(['[', ']']).parse::<IpAddr>() {
            let network =
                bits.map_or(Some(address.into()), |bits| IpNet::new(address, bits.parse().ok()?).ok());
            return network.map(Self::Network);
        }
        let domain = text.strip_prefix("*.").unwrap_or(text).trim_matches('.');
        let is_name = domain.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
        (is_name && !domain.is_empty()).then(|| Self::Domain(domain.to_ascii_lowercase()))
    }
}

impl fmt::Display for DirectHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.written)
    }
}
