//! Limits half-open sockets: those whose client has not sent CONNECT yet.
//!
//! ```text
//!   accepted ──► half-open ── CONNECT read ──► counted as a connection only
//!                    │ one too many: the oldest of the address with the most half-open sockets
//!                    ▼
//!              read once more, and closed if there is no CONNECT (without an answer: the protocol version is unknown)
//! ```
//! A half-open socket costs a descriptor and a connection until the time-out for CONNECT, and costs its owner nothing. Refusing new sockets
//! would shut out real clients. Closing the oldest ones of the busiest address hits idle sockets: a client in a storm has sent its CONNECT
//! by then.
//!
//! `connects.rs` limits the connections of each address.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use quartet_metrics::CountGauge;

/// All half-open sockets of a node.
#[derive(Debug)]
pub struct HalfOpenSockets {
    maximum: usize,
    /// The number of half-open sockets, for the metrics.
    count: CountGauge,
    table: Mutex<Table>,
}

#[derive(Debug, Default)]
struct Table {
    /// The number of half-open sockets, excluding those that were evicted but are not closed yet.
    count: usize,
    next: u64,
    /// The sockets of each address, keyed by arrival number. The `Notify` tells a socket that it is evicted.
    by_address: HashMap<IpAddr, BTreeMap<u64, Arc<Notify>>>,
}

impl Table {
    fn remove(&mut self, address: IpAddr, number: u64) -> Option<Arc<Notify>> {
        let sockets = self.by_address.get_mut(&address)?;
        let removed = sockets.remove(&number)?;
        if sockets.is_empty() {
            self.by_address.remove(&address);
        }
        self.count -= 1;
        Some(removed)
    }

    /// Returns the oldest socket of the address with the most sockets. In a tie, the address with the older socket is chosen.
    fn busiest(&self) -> Option<(IpAddr, u64)> {
        let oldest = |sockets: &BTreeMap<u64, _>| sockets.keys().next().copied().unwrap_or(u64::MAX);
        let sockets = self.by_address.iter();
        sockets
            .map(|(address, sockets)| (sockets.len(), std::cmp::Reverse(oldest(sockets)), *address))
            .max()
            .map(|(_, std::cmp::Reverse(number), address)| (address, number))
    }
}

/// A half-open socket; dropped when its CONNECT is read or it is closed.
#[derive(Debug)]
pub struct HalfOpenSocket {
    all: Arc<HalfOpenSockets>,
    address: IpAddr,
    number: u64,
    told: Arc<Notify>,
}

impl HalfOpenSockets {
    /// Allows `maximum` sockets, at least one. `count` is the gauge for the metrics.
    pub fn new(maximum: usize, count: CountGauge) -> Self {
        Self { maximum: maximum.max(1), count, table: Mutex::default() }
    }

    /// Adds a socket from this address. If there are too many, evicts another one.
    pub fn enter(self: &Arc<Self>, address: IpAddr) -> HalfOpenSocket {
        let address = client_network(address);
        let told = Arc::new(Notify::new());
        let mut table = self.table.lock();
        if table.count >= self.maximum
            && let Some((address, number)) = table.busiest()
            && let Some(evicted) = table.remove(address, number)
        {
            evicted.notify_one();
        }
        let number = table.next;
        table.next += 1;
        table.count += 1;
        table.by_address.entry(address).or_default().insert(number, Arc::clone(&told));
        self.count.inc();
        HalfOpenSocket { all: Arc::clone(self), address, number, told }
    }
}

impl HalfOpenSocket {
    /// Waits until this socket is evicted.
    pub async fn evicted(&self) {
        self.told.notified().await;
    }
}

impl Drop for HalfOpenSocket {
    fn drop(&mut self) {
        self.all.count.dec();
        self.all.table.lock().remove(self.address, self.number);
    }
}

/// The network that counts as one client address: for IPv6 the whole /64, which usually has one owner.
pub fn client_network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let [a, b, c, d, ..] = address.segments();
            IpAddr::V6(Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0))
        }
        address @ IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    fn out(socket: &HalfOpenSocket) -> bool {
        socket.evicted().now_or_never().is_some()
    }

    #[test]
    fn the_oldest_socket_of_the_busiest_address_is_evicted() {
        let all = Arc::new(HalfOpenSockets::new(4, CountGauge::default()));
        let [greedy, modest] = ["192.0.2.1", "192.0.2.2"].map(|text| text.parse().expect("an address"));
        let first = all.enter(modest);
        let sockets: Vec<_> = (0..3).map(|_| all.enter(greedy)).collect();
        assert!(!out(&first) && sockets.iter().all(|socket| !out(socket)));
        let last = all.enter(modest);
        assert_eq!(sockets.iter().map(out).collect::<Vec<_>>(), [true, false, false]);
        assert!(!out(&first) && !out(&last));
        assert_eq!((all.table.lock().count, all.count.get()), (4, 5), "one of them is told and not gone");
        drop((first, last, sockets));
        assert_eq!(
            (all.table.lock().count, all.count.get()),
            (0, 0),
            "nothing is left, of evicted sockets either"
        );
        assert!(all.table.lock().by_address.is_empty());
    }

    #[test]
    fn ipv6_addresses_in_one_slash_64_count_as_one_client_address() {
        let parse = |text: &str| text.parse::<IpAddr>().expect("an address");
        assert_eq!(client_network(parse("2001:db8::1")), client_network(parse("2001:db8::ffff:2")));
        assert_ne!(client_network(parse("2001:db8::1")), client_network(parse("2001:db8:0:1::1")));
        assert_eq!(client_network(parse("::ffff:192.0.2.1")), parse("192.0.2.1"));
    }
}
