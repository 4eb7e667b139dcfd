//! Defines a *cut*: the protocol step at which a client deliberately ends its connection, and how it does so.
//!
//! ```text
//!   we send        HalfSent   the first half of the packet is sent
//!                  Sent       the whole packet is sent, and no answer was read
//!   we receive     Unread     the packet has arrived, and the session state does not know it
//!                  Read       the session state knows it, and no answer was sent
//! ```
//!
//! Applied to each packet of a handshake, these four moments cover all the points at which a connection can end.

use std::fmt;

use quartet_packet::{PacketType, QoS};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

/// The stage of sending or receiving a packet at which a connection can be cut.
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

/// A protocol step at which a client can cut its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CutPoint {
    /// The stage of sending or receiving the packet.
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

/// A plan for deliberately ending a connection: at which protocol step, and how.
#[derive(Clone, Copy, Debug)]
pub struct Cut {
    /// The protocol step at which the connection ends.
    pub point: CutPoint,
    /// How the connection ends.
    pub manner: CutManner,
    /// How many times the connection gets past `point` unharmed before it is cut there.
    pub passes: u8,
}

/// The points at which a connection can be cut during CONNECT and CONNACK.
const OPENING: [CutPoint; 4] = [
    at(PacketMoment::HalfSent, PacketType::Connect),
    at(PacketMoment::Sent, PacketType::Connect),
    at(PacketMoment::Unread, PacketType::ConnAck),
    at(PacketMoment::Read, PacketType::ConnAck),
];

/// The points at which a connection can be cut during SUBSCRIBE and SUBACK.
const SUBSCRIBING: [CutPoint; 4] = [
    at(PacketMoment::HalfSent, PacketType::Subscribe),
    at(PacketMoment::Sent, PacketType::Subscribe),
    at(PacketMoment::Unread, PacketType::SubAck),
    at(PacketMoment::Read, PacketType::SubAck),
];

/// The points at which a publisher can cut its connection in a QoS 2 handshake.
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

/// The points at which a subscriber can cut its connection in a QoS 2 handshake.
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

/// The points at which a publisher can cut its connection in a QoS 1 handshake.
const SENDING_QOS_1: [CutPoint; 4] = [
    at(PacketMoment::HalfSent, PacketType::Publish),
    at(PacketMoment::Sent, PacketType::Publish),
    at(PacketMoment::Unread, PacketType::PubAck),
    at(PacketMoment::Read, PacketType::PubAck),
];

/// The points at which a subscriber can cut its connection in a QoS 1 handshake.
const RECEIVING_QOS_1: [CutPoint; 4] = [
    at(PacketMoment::Unread, PacketType::Publish),
    at(PacketMoment::Read, PacketType::Publish),
    at(PacketMoment::HalfSent, PacketType::PubAck),
    at(PacketMoment::Sent, PacketType::PubAck),
];

const fn at(moment: PacketMoment, packet: PacketType) -> CutPoint {
    CutPoint { moment, packet }
}

/// The maximum number of times that a connection gets past its cut point before it is cut there.
const MAXIMUM_PASSES: u8 = 4;

impl Cut {
    /// Draws a random cut during CONNECT or CONNACK.
    pub fn opening(rng: &mut StdRng) -> Self {
        Self::among(&OPENING, 0, rng)
    }

    /// Draws a random cut during SUBSCRIBE or SUBACK.
    pub fn subscribing(rng: &mut StdRng) -> Self {
        Self::among(&SUBSCRIBING, 0, rng)
    }

    /// Draws a random cut during a PUBLISH handshake of this role and QoS.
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

    /// All protocol steps at which a client of this role can cut its connection in a QoS 2 run.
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
    fn random_cuts_cover_every_cut_point() {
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
    fn cut_point_is_displayed_as_a_readable_phrase() {
        let point = at(PacketMoment::Unread, PacketType::PubComp);
        assert_eq!(point.to_string(), "before reading PUBCOMP");
    }
}
