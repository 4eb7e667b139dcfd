//! Tries the hosts of a target in turn. Each has its own deadlines, so one that hangs does not hide the others.

use std::net::SocketAddr;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use quartet_link::Host;

use crate::Runner;
use crate::error::{Failure, explained};
use crate::timeouts::{CONNECT_TIMEOUT, step};

/// Most addresses of one name that are tried. Each may cost a time-out.
const ADDRESSES: usize = 4;

/// The place of the host that a runner tries first: the last one that has let it in.
#[derive(Debug, Default)]
pub struct HostOrder(AtomicUsize);

impl HostOrder {
    /// The host has let the link in, and then failed.
    pub(crate) fn pass(&self) {
        self.0.fetch_add(1, Relaxed);
    }
}

/// The first connection that `open` makes, or the error of each host. `open` bounds its own steps.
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
