//! Checks whether the node can listen on its configured addresses.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;

use quartet_admin::nodes::GetNode;
use quartet_configuration::Config;
use quartet_host::net::bind_real;
use quartet_operators::admin::address;

use super::finding::{Finding, Severity};
use crate::system::port_holder;

/// Describes the processes that listen on the node's configured addresses. They are looked up before root is dropped, because only root
/// sees the processes of all users.
#[derive(Default)]
pub(super) struct Holders(BTreeMap<SocketAddr, String>);

impl Holders {
    pub(super) fn of(config: &Config) -> Self {
        let taken = addresses(config).filter(|(_, address)| port_holder::is_taken(*address));
        Self(taken.map(|(_, address)| (address, port_holder::describe(address))).collect())
    }

    fn describe(&self, address: SocketAddr) -> String {
        self.0.get(&address).cloned().unwrap_or_else(|| port_holder::describe(address))
    }
}

pub(super) async fn check(config: &Config, holders: &Holders) -> Vec<Finding> {
    let running = is_running(config).await;
    let judge = |(key, address)| judge(key, address, bind_real(address).map(drop), running, holders);
    let for_console = config.http.on_loopback().map(|address| {
        let finding = judge(("http.address, for the console".to_owned(), address));
        // A problem with the console's loopback address is not fatal, because the node starts without that listener.
        let severity = if finding.severity == Severity::Bad { Severity::Poor } else { finding.severity };
        Finding { severity, ..finding }
    });
    addresses(config).map(judge).chain(for_console).collect()
}

/// Each address on which the node listens, with its configuration key.
fn addresses(config: &Config) -> impl Iterator<Item = (String, SocketAddr)> {
    let listeners = config.listeners.iter().enumerate();
    listeners
        .map(|(index, listener)| (format!("listener.{index}.address"), listener.address))
        .chain([("cluster.address".to_owned(), config.cluster.address)])
        .chain(config.http.address.map(|address| ("http.address".to_owned(), address)))
}

/// Whether this node is already running, in which case its ports are expected to be in use.
async fn is_running(config: &Config) -> bool {
    let Ok(own) = address::of(config) else { return false };
    let status = own.ask(GetNode {}).await;
    status.is_ok_and(|status| status.name == config.node.name)
}

fn judge(
    key: String,
    address: SocketAddr,
    bound: io::Result<()>,
    running: bool,
    holders: &Holders,
) -> Finding {
    let Err(error) = bound else { return Finding::good(key, format!("{address} is free")) };
    let bad = |found: String, remedy: &str| Finding::new(key.clone(), Severity::Bad, found, remedy);
    match error.kind() {
        ErrorKind::AddrInUse if running => {
            Finding::good(key, format!("{address} is used by this node, which is running"))
        }
        ErrorKind::AddrInUse => bad(
            format!("{address} is taken {}", holders.describe(address)),
            "end that process, or choose another port",
        ),
        ErrorKind::AddrNotAvailable => bad(
            format!("{address} is no address of this machine"),
            "write an address of this machine, or 0.0.0.0 for all",
        ),
        ErrorKind::PermissionDenied => {
            bad(format!("this user may not listen on {address}"), "choose a port from 1024 on")
        }
        _ => bad(format!("{address}: {error}"), "choose another address"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_in_use_is_reported_as_bad_unless_the_node_itself_is_running() {
        let holder = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = holder.local_addr().expect("its address");
        let judge = |key, address, bound, running| judge(key, address, bound, running, &Holders::default());
        let bound = || bind_real(address).map(drop);
        assert_eq!(judge("a".into(), address, bound(), true).severity, Severity::Good);
        let finding = judge("a".into(), address, bound(), false);
        assert_eq!(finding.severity, Severity::Bad);
        assert!(finding.found.contains(&format!("(pid {})", std::process::id())), "{finding:?}");
        let elsewhere = "192.0.2.1:1883".parse().expect("an address");
        let finding = judge("a".into(), elsewhere, bind_real(elsewhere).map(drop), false);
        assert!(finding.found.ends_with("is no address of this machine"), "{finding:?}");
    }
}
