//! Where in a conversation a client ends its connection, and how.
//!
//! ```text
//!   we send        HalfSent   the first half of the packet is sent
//!                  Sent       the whole packet is sent, and no answer was read
//!   we receive     Unread     the packet has arrived, and the session state does not know it
//!                  Read       the session state knows it, and no answer was sent
//! ```
//!
//! These moments of all packets of a handshake are all the places where a connection can end.

use std::fmt;

use quartet_packet::{PacketType, QoS};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

/// A moment while a packet is sent or received.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PacketMoment {
    /// Half of the packet is sent.
    HalfSent,
    /// The packet is sent.
    Sent,
    /// The packet has arrived and is not read.
    Unread,
    /// The packet is read and not answered.
    Read,
}

/// A place in a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CutPoint {
    /// The moment.
    pub moment: PacketMoment,
    /// The packet's type.
    pub packet: PacketType,
}

/// How a connection ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CutManner {
    /// The socket is closed.
    Closed,
    /// The socket is reset.
    Reset,
    /// The next connection is opened while this one is open. The rest of a half-sent packet follows later, as in a slow
    /// network.
    TakenOver,
    /// The client sends DISCONNECT, which keeps the session.
    Disconnected,
}

/// The role of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientRole {
    /// The client publishes.
    Publisher,
    /// The client subscribes and receives.
    Subscriber,
}

/// The end of a connection, decided before it begins.
#[derive(Clone, Copy, Debug)]
pub struct Cut {
    /// The place.
    pub point: CutPoint,
    /// The manner.
    pub manner: CutManner,
    /// How many times the connection passes the place before it ends there.
    pub passes: u8,
}

/// Places while a connection is opened.
const OPENING: [CutPoint; 4] = [
    at(PacketMoment::HalfSent, PacketType::Connect),
    at(PacketMoment::Sent, PacketType::Connect),
    at(PacketMoment::Unread, PacketType::ConnAck),
    at(PacketMoment::Read, PacketType::ConnAck),
];

/// Places while a client subscribes.
const SUBSCRIBING: [CutPoint; 4] = [
    at(PacketMoment::HalfSent, PacketType::Subscribe),
    at(PacketMoment::Sent, PacketType::Subscribe),
    at(PacketMoment::Unread, PacketType::SubAck),
    at(PacketMoment::Read, PacketType::SubAck),
];

/// Places in a QoS 2 handshake of a publisher.
const SENDING: [CutPoint; 8] = [
    at(PacketMoment::HalfSent, PacketType::Publish),
    at(PacketMoment::Sent, PacketType::Publish),
    at(PacketMoment::Unread, PacketType::PubRec),
    at(PacketMoment::Read, PacketType::PubRec),
    at(PacketMoment::HalfSent, PacketType::PubRel),
    at(PacketMoment::Sent, PacketType::PubRel),
    at(PacketMoment::Unread, PacketType::PubComp),
    at(PacketMoment::Read, PacketType::PubComp),
];

/// Places in a QoS 2 handshake of a subscriber.
const RECEIVING: [CutPoint; 8] = [
    at(PacketMoment::Unread, PacketType::Publish),
    at(PacketMoment::Read, PacketType::Publish),
    at(PacketMoment::HalfSent, PacketType::PubRec),
    at(PacketMoment::Sent, PacketType::PubRec),
    at(PacketMoment::Unread, PacketType::PubRel),
    at(PacketMoment::Read, PacketType::PubRel),
    at(PacketMoment::HalfSent, PacketType::PubComp),
    at(PacketMoment::Sent, PacketType::PubComp),
];

/// Places in a QoS 1 handshake of a publisher.
const SENDING_QOS_1: [CutPoint; 4] = [
    at(PacketMoment::HalfSent, PacketType::Publish),
    at(PacketMoment::Sent, PacketType::Publish),
    at(PacketMoment::Unread, PacketType::PubAck),
    at(PacketMoment::Read, PacketType::PubAck),
];

/// Places in a QoS 1 handshake of a subscriber.
const RECEIVING_QOS_1: [CutPoint; 4] = [
    at(PacketMoment::Unread, PacketType::Publish),
    at(PacketMoment::Read, PacketType::Publish),
    at(PacketMoment::HalfSent, PacketType::PubAck),
    at(PacketMoment::Sent, PacketType::PubAck),
];

const fn at(moment: PacketMoment, packet: PacketType) -> CutPoint {
    CutPoint { moment, packet }
}

/// The most times that a connection passes its place before it ends there.
const MAXIMUM_PASSES: u8 = 4;

impl Cut {
    /// A cut while a connection is opened.
    pub fn opening(rng: &mut StdRng) -> Self {
        Self::among(&OPENING, 0, rng)
    }

    /// A cut while a client subscribes.
    pub fn subscribing(rng: &mut StdRng) -> Self {
        Self::among(&SUBSCRIBING, 0, rng)
    }

    /// A cut in a handshake.
    pub fn handshake(role: ClientRole, qos: QoS, rng: &mut StdRng) -> Self {
        let passes = rng.random_range(0..=MAXIMUM_PASSES);
        let points: &[CutPoint] = match (role, qos) {
            (ClientRole::Publisher, QoS::ExactlyOnce) => &SENDING,
            (ClientRole::Subscriber, QoS::ExactlyOnce) => &RECEIVING,
            (ClientRole::Publisher, _) => &SENDING_QOS_1,
            (ClientRole::Subscriber, _) => &RECEIVING_QOS_1,
        };
        Self::among(points, passes, rng)
    }

    fn among(points: &[CutPoint], passes: u8, rng: &mut StdRng) -> Self {
        let point = points.choose(rng).copied().unwrap_or(points[0]);
        let manner = match rng.random_range(0..10) {
            0..3 => CutManner::Closed,
            3..6 => CutManner::Reset,
            6..9 => CutManner::TakenOver,
            // DISCONNECT is not allowed after half a packet or before CONNACK.
            _ if point.moment == PacketMoment::HalfSent || OPENING.contains(&point) => CutManner::Closed,
            _ => CutManner::Disconnected,
        };
        Self { point, manner, passes }
    }

    /// All places where a client of this role can end a connection at QoS 2.
    pub fn points(role: ClientRole) -> Vec<CutPoint> {
        match role {
            ClientRole::Publisher => OPENING.into_iter().chain(SENDING).collect(),
            ClientRole::Subscriber => OPENING.into_iter().chain(SUBSCRIBING).chain(RECEIVING).collect(),
        }
    }
}

impl fmt::Display for CutPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let packet = self.packet.name();
        match self.moment {
            PacketMoment::HalfSent => write!(f, "in the middle of sending {packet}"),
            PacketMoment::Sent => write!(f, "after sending {packet}"),
            PacketMoment::Unread => write!(f, "before reading {packet}"),
            PacketMoment::Read => write!(f, "after reading {packet}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn every_place_is_drawn() {
        let mut rng = StdRng::seed_from_u64(1);
        for role in [ClientRole::Publisher, ClientRole::Subscriber] {
            let mut seen = std::collections::BTreeSet::new();
            for _ in 0..4000 {
                for cut in [
                    Cut::opening(&mut rng),
                    Cut::subscribing(&mut rng),
                    Cut::handshake(role, QoS::ExactlyOnce, &mut rng),
                ] {
                    if cut.manner == CutManner::Disconnected {
                        assert_ne!(cut.point.moment, PacketMoment::HalfSent);
                        assert!(!OPENING.contains(&cut.point));
                    }
                    seen.insert(cut.point);
                }
            }
            let missing: Vec<_> =
                Cut::points(role).into_iter().filter(|point| !seen.contains(point)).collect();
            assert!(missing.is_empty(), "{missing:?}");
        }
    }

    #[test]
    fn places_are_described() {
        let point = at(PacketMoment::Unread, PacketType::PubComp);
        assert_eq!(point.to_string(), "before reading PUBCOMP");
    }
}
