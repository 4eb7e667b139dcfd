//! [`Visit`]: what a session remembers of its client's present or last connection, for operators.

use alloc::boxed::Box;
use core::fmt;
use core::num::{NonZeroU8, NonZeroU32};

use crate::values::digest::DigestHasher;
use crate::values::timestamp::Timestamp;

/// The reasons of the `disconnected` event, each with its meaning. Sessions store the place in this list, so add new ones at the end.
const DEPARTURES: [(&str, &str); 28] = [
    ("normal", "it sent DISCONNECT"),
    ("client-error", "it sent DISCONNECT with an error"),
    ("connection-lost", "its connection ended without DISCONNECT"),
    ("keep-alive-timeout", "it was silent for longer than its Keep Alive allows"),
    ("taken-over", "another connection came with its client id"),
    ("node-lost", "its node failed"),
    ("node-stopped", "its node was stopped"),
    ("unavailable", "its node could not serve"),
    ("operator", "an operator closed its connection"),
    ("too-slow", "it read or sent too slowly"),
    ("limit", "it exceeded a limit"),
    ("protocol-error", "it broke a rule of MQTT"),
    ("server-error", "the broker failed on one of its packets"),
    ("not-authorized", "it did something that it may not"),
    ("bad-credentials", "its credentials had expired, or were wrong"),
    ("revoked", "its credentials were revoked"),
    ("waited-too-long", "its messages waited for room for too long"),
    ("never-fits", "it published a message that can never fit"),
    ("blocks-publishers", "its full queue held up publishers"),
    ("jobs-unanswered", "it left its jobs unanswered"),
    ("banned", "it was banned"),
    ("user-disabled", "its user was disabled"),
    ("user-ended", "its user reached its end date"),
    ("user-removed", "its user was removed"),
    ("secret-ended", "its secret ended"),
    ("client-id-reserved", "its client id is reserved for another user"),
    ("wrong-tenant", "it no longer belongs to its tenant"),
    ("tenant-disabled", "its tenant was disabled"),
];

/// A client's present or last connection. It is empty for a client that has not come or gone since cluster version 9.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Visit {
    /// When the client connected or, if it is offline, when it left. In seconds since 1970.
    pub since: Option<NonZeroU32>,
    /// Why it left. `None` while it is connected.
    pub departure: Option<Departure>,
    /// The certificate that it has shown.
    pub certificate: Option<Box<CertificateSerial>>,
}

/// Why a client's connection has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Departure(NonZeroU8);

/// The serial number of a certificate, big-endian. RFC 5280 allows 20 bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CertificateSerial(pub [u8; 20]);

impl Visit {
    pub(crate) fn begun(date: Timestamp, certificate: Option<Box<CertificateSerial>>) -> Self {
        Self { since: whole_seconds(date), departure: None, certificate }
    }

    pub(crate) fn record_departure(&mut self, date: Timestamp, reason: &str) {
        self.since = whole_seconds(date);
        self.departure = (1..)
            .zip(DEPARTURES)
            .find(|(_, (name, _))| *name == reason)
            .and_then(|(number, _)| Departure::of_number(number));
    }

    /// When the client connected or left.
    #[must_use]
    pub fn date(&self) -> Option<Timestamp> {
        self.since.map(|seconds| Timestamp(u64::from(seconds.get()) * 1000))
    }

    /// An empty visit adds nothing, so that older releases get the same digest.
    pub(crate) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self { since, departure, certificate } = self;
        let Some(since) = since else { return mixer };
        let mixer =
            mixer.word(u64::from(since.get()) << 8 | u64::from(departure.map_or(0, Departure::number)));
        certificate.iter().fold(mixer, |mixer, serial| mixer.bytes(&serial.0))
    }
}

fn whole_seconds(date: Timestamp) -> Option<NonZeroU32> {
    NonZeroU32::new(u32::try_from(date.0 / 1000).unwrap_or(u32::MAX).max(1))
}

impl Departure {
    /// `None` if no reason has this number.
    #[must_use]
    pub fn of_number(number: u8) -> Option<Self> {
        NonZeroU8::new(number).filter(|_| usize::from(number) <= DEPARTURES.len()).map(Self)
    }

    /// The stored number, from 1 on.
    #[must_use]
    pub fn number(self) -> u8 {
        self.0.get()
    }

    /// The `reason` of the `disconnected` event.
    #[must_use]
    pub fn name(self) -> &'static str {
        DEPARTURES[usize::from(self.number() - 1)].0
    }

    /// The reason as a clause about the client.
    #[must_use]
    pub fn why(self) -> &'static str {
        DEPARTURES[usize::from(self.number() - 1)].1
    }
}

impl CertificateSerial {
    /// Takes the bytes of the number. Of a longer one than the standard allows, it keeps the last.
    #[must_use]
    pub fn new(bytes: &[u8]) -> Self {
        let mut serial = [0; 20];
        for (to, from) in serial.iter_mut().rev().zip(bytes.iter().rev()) {
            *to = *from;
        }
        Self(serial)
    }
}

/// As `openssl x509 -serial` prints it.
impl fmt::Display for CertificateSerial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let first = self.0.iter().position(|byte| *byte > 0).unwrap_or(self.0.len() - 1);
        self.0[first..].iter().try_for_each(|byte| write!(f, "{byte:02X}"))
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn each_documented_reason_of_a_disconnect_is_stored() {
        let manual = include_str!("../../../../../docs/events-reference.md");
        for (name, _) in DEPARTURES {
            let mut visit = Visit::default();
            visit.record_departure(Timestamp(5999), name);
            assert_eq!(
                (visit.date(), visit.departure.map(Departure::name)),
                (Some(Timestamp(5000)), Some(name))
            );
            assert!(manual.contains(&alloc::format!("`{name}`")), "the manual lacks {name}");
        }
    }

    #[test]
    fn serial_number_is_printed_without_its_padding() {
        assert_eq!(CertificateSerial::new(&[0, 0x8a, 0, 1]).to_string(), "8A0001");
        assert_eq!(CertificateSerial::new(&[0]).to_string(), "00");
        assert_eq!(CertificateSerial::new(&[1; 30]).to_string(), "01".repeat(20));
    }
}
