//! Tries the hosts of a target in turn. Each has its own deadlines, so one that hangs does not hide the others.

use std::net::SocketAddr;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use quartet_link::Host;

use crate::Runner;
use crate::failure::{CONNECT_TIMEOUT, Failure, explained, step};

/// Most addresses of one name that are tried. Each may cost a time-out.
const ADDRESSES: usize = 4;
/// The errors of all hosts share so many characters, which fit into the link's error.
const ERROR_LENGTH: usize = 420;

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
            .map_err(|failure| errors.push((host, failure.into_text())));
        for address in Vec::from_iter(found.into_iter().flatten().take(ADDRESSES)) {
            match open(host, address).await {
                Ok(opened) => {
                    runner.hosts.0.store(place, Relaxed);
                    return Ok(opened);
                }
                Err(failure) => errors.push((host, failure.into_text())),
            }
        }
    }
    errors.dedup();
    Err(match &errors[..] {
        [(_, only)] => only.clone(),
        _ => joined(errors.iter().map(|(host, why)| format!("{host}: {why}"))),
    }
    .into())
}

/// Errors in one line. A long one does not push out the others.
pub(crate) fn joined(errors: impl ExactSizeIterator<Item = String>) -> String {
    let share = ERROR_LENGTH / errors.len().max(1);
    Vec::from_iter(errors.map(|error| error.chars().take(share).collect::<String>())).join(" | ")
}
