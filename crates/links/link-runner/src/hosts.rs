//! Tries the hosts of a target in turn. Each has its own deadlines, so one that hangs does not hide the others.

use std::net::SocketAddr;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use quartet_link::Host;

use crate::Runner;
use crate::error::{Failure, explained};
use crate::timeouts::{CONNECT_TIMEOUT, step};

/// The maximum number of IP addresses tried for one host name, because each attempt may take a full timeout.
const ADDRESSES: usize = 4;

/// The index of the target host to try first, which is normally the last host that accepted a connection.
#[derive(Debug, Default)]
pub struct HostOrder(AtomicUsize);

impl HostOrder {
    /// Moves on to the next host, after the current one accepted the connection and then failed.
    pub(crate) fn pass(&self) {
        self.0.fetch_add(1, Relaxed);
    }
}

/// Calls `open` for the addresses of each target host in turn. Returns the first connection that succeeds, or all the errors. `open` must
/// apply its own timeouts.
pub(crate) async fn first_open<'a, T, F: Future<Output = Result<T, Failure>>>(
    runner: &'a Runner,
    open: impl Fn(&'a Host, SocketAddr) -> F,
) -> Result<T, Failure> {
    let (hosts, first, mut errors) = (&runner.plan.url.hosts, runner.hosts.0.load(Relaxed), Vec::new());
    for place in (first..first + hosts.len()).map(|place| place % hosts.len()) {
        let host = &hosts[place];
        let lookup = async {
            tokio::net::lookup_host((host.name.as_str(), host.port)).await.map_err(|error| explained(&error))
        };
        let found = step("looking up its name", CONNECT_TIMEOUT, lookup)
            .await
            .map_err(|failure| errors.push((host.clone(), failure)));
        for address in Vec::from_iter(found.into_iter().flatten().take(ADDRESSES)) {
            match open(host, address).await {
                Ok(opened) => {
                    runner.hosts.0.store(place, Relaxed);
                    return Ok(opened);
                }
                Err(failure) => errors.push((host.clone(), failure)),
            }
        }
    }
    Err(Failure::NoHost(errors))
}
