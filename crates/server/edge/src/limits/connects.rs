//! Limits how often clients connect, and how many connections an address has. Checked before a CONNECT is proposed, since each CONNECT is a
//! part of a log entry.
//!
//! ```text
//!   CONNECT ─► slot for its address? ─► rate of its client id ─► of its address ─► of all clients ─► proposed
//!                   └──────────────────── no: held until there is one ────────────────────┘
//! ```
//! Two clients with the same id would take the session from each other as fast as they can. So takeovers are counted per client id. After
//! too many, the connected client keeps the session for a while.
//!
//! Limits for addresses are off by default: behind a balancer or a router all clients have the same one.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use quartet_connection::ConnectRefusal;

use crate::limits::capacity::Capacity;
use crate::limits::half_open::client_network;
use crate::limits::rate::RateLimit;

/// The configured limits for connecting. Each rate is a pair of CONNECTs per second and burst size. 0 per second means no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectLimits {
    /// The CONNECT rate and burst allowed for each client id. CONNECTs are limited because each one is written to the Raft log.
    pub of_client: (u32, u32),
    /// How often a client id may lose its session to another connection on this node.
    pub takeovers: (u32, u32),
    /// The CONNECT rate and burst allowed for each IP address.
    pub of_address: (u32, u32),
    /// The maximum number of connections from one IP address. 0 means no limit.
    pub connections_of_address: u32,
}

/// Enforces the CONNECT rate limits, and the connection limit per IP address.
#[derive(Debug)]
pub struct ConnectLimiter {
    of_client: RateLimit,
    takeovers: RateLimit,
    of_address: RateLimit,
    /// The CONNECT rate limit for all clients together. It admits the clients that reconnect after a failover, but not a flood.
    in_all: RateLimit,
    connections_of_address: u32,
    /// The number of open connections from each IP address. Filled only if there is a limit per address. Has at most one entry per
    /// connection.
    addresses: Mutex<HashMap<IpAddr, u32>>,
}

/// Counts one connection against the limit of its IP address, until it is dropped.
#[derive(Debug)]
pub struct AddressSlot {
    all: Arc<ConnectLimiter>,
    address: IpAddr,
}

impl ConnectLimiter {
    /// A limiter that has seen no CONNECT yet.
    pub fn new(limits: ConnectLimits, capacity: Capacity) -> Self {
        let rate = |(per_second, burst)| RateLimit::new(per_second, burst);
        Self {
            of_client: rate(limits.of_client),
            takeovers: rate(limits.takeovers),
            of_address: rate(limits.of_address),
            in_all: rate((capacity.connects_per_second, capacity.connect_burst)),
            connections_of_address: limits.connections_of_address,
            addresses: Mutex::default(),
        }
    }

    /// Checks a CONNECT against all limits before it is proposed. If connections per address are limited, returns the slot that the
    /// connection must hold.
    pub fn admit(
        self: &Arc<Self>,
        client_id: &[u8],
        address: IpAddr,
        now: Instant,
    ) -> Result<Option<AddressSlot>, ConnectRefusal> {
        let address = client_network(address);
        let place = self.place(address)?;
        if !self.takeovers.would_admit(client_id, now) {
            return Err(ConnectRefusal::TakenOverTooOften);
        }
        // Consume tokens only if all limits admit the CONNECT, because a CONNECT that has to wait is checked repeatedly.
        if !self.of_client.would_admit(client_id, now) {
            return Err(ConnectRefusal::ConnectionRateExceeded);
        }
        if !self.of_address.would_admit(address, now) {
            return Err(ConnectRefusal::AddressRateExceeded);
        }
        if !self.in_all.admit((), now) {
            return Err(ConnectRefusal::NodeRateExceeded);
        }
        let _counted = (self.of_client.admit(client_id, now), self.of_address.admit(address, now));
        Ok(place)
    }

    fn place(self: &Arc<Self>, address: IpAddr) -> Result<Option<AddressSlot>, ConnectRefusal> {
        if self.connections_of_address == 0 {
            return Ok(None);
        }
        let mut addresses = self.addresses.lock();
        let count = addresses.entry(address).or_default();
        if *count >= self.connections_of_address {
            return Err(ConnectRefusal::AddressFull);
        }
        *count += 1;
        Ok(Some(AddressSlot { all: Arc::clone(self), address }))
    }

    /// Takes back the CONNECT of a client that has done its work and left. The rate of a client id is meant for one that fails in a loop,
    /// not for a program that connects for each message.
    pub fn ended_in_order(&self, client_id: &[u8], now: Instant) {
        self.of_client.refund(client_id, now);
    }

    /// Counts a connection that lost its session to another one with its client id.
    pub fn taken_over(&self, client_id: &[u8], now: Instant) {
        // Consume a takeover token. When none is left, `admit` refuses further CONNECTs with this client id.
        let _counted = self.takeovers.admit(client_id, now);
    }
}

impl Drop for AddressSlot {
    fn drop(&mut self) {
        let mut addresses = self.all.addresses.lock();
        if let Some(count) = addresses.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                addresses.remove(&self.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const NONE: ConnectLimits =
        ConnectLimits { of_client: (0, 1), takeovers: (0, 1), of_address: (0, 1), connections_of_address: 0 };

    fn address(text: &str) -> IpAddr {
        text.parse().expect("an address")
    }

    #[test]
    fn closed_connection_frees_its_slot_in_the_per_address_limit() {
        let limits = Arc::new(ConnectLimiter::new(
            ConnectLimits { connections_of_address: 2, ..NONE },
            Capacity::FIXED,
        ));
        let now = Instant::now();
        let admit = |from: &str| limits.admit(b"a", address(from), now);
        let first = admit("192.0.2.1").expect("admitted");
        let _second = admit("192.0.2.1").expect("admitted");
        assert_eq!(admit("192.0.2.1").map(|_| ()), Err(ConnectRefusal::AddressFull));
        let _other = admit("192.0.2.2").expect("another address");
        drop(first);
        assert!(admit("192.0.2.1").is_ok());
        assert_eq!(limits.addresses.lock().len(), 2);
    }

    #[test]
    fn after_too_many_takeovers_a_client_keeps_its_session() {
        let limits =
            Arc::new(ConnectLimiter::new(ConnectLimits { takeovers: (1, 2), ..NONE }, Capacity::FIXED));
        let (now, from) = (Instant::now(), address("192.0.2.1"));
        for _ in 0..2 {
            assert!(limits.admit(b"a", from, now).is_ok());
            limits.taken_over(b"a", now);
        }
        assert_eq!(limits.admit(b"a", from, now).map(|_| ()), Err(ConnectRefusal::TakenOverTooOften));
        assert!(limits.admit(b"b", from, now).is_ok());
        assert!(limits.admit(b"a", from, now + Duration::from_secs(1)).is_ok());
    }

    #[test]
    fn connection_that_ends_in_order_does_not_count() {
        let (now, from) = (Instant::now(), address("192.0.2.1"));
        let limits = ConnectLimits { of_client: (1, 2), ..NONE };
        let limits = Arc::new(ConnectLimiter::new(limits, Capacity::FIXED));
        let runs = (0..100).filter(|_| limits.admit(b"a", from, now).is_ok());
        assert_eq!(runs.inspect(|_| limits.ended_in_order(b"a", now)).count(), 100);
    }

    #[test]
    fn each_exceeded_rate_limit_gives_its_own_refusal_reason() {
        let (now, from) = (Instant::now(), address("192.0.2.1"));
        let (usual, slow) =
            (Capacity::FIXED, Capacity { connects_per_second: 1, connect_burst: 1, ..Capacity::FIXED });
        for (limits, capacity, refusal) in [
            (ConnectLimits { of_client: (1, 1), ..NONE }, usual, ConnectRefusal::ConnectionRateExceeded),
            (ConnectLimits { of_address: (1, 1), ..NONE }, usual, ConnectRefusal::AddressRateExceeded),
            (NONE, slow, ConnectRefusal::NodeRateExceeded),
        ] {
            let limits = Arc::new(ConnectLimiter::new(limits, capacity));
            assert!(limits.admit(b"a", from, now).is_ok());
            assert_eq!(limits.admit(b"a", from, now).map(|_| ()), Err(refusal));
        }
    }
}
