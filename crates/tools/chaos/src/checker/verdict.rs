//! The verdict of a chaos run: its message counts, and the violations of each property.

use std::fmt;

use quartet_units::grouped;
use serde::Serialize;

use crate::history::{Micros, Observation};

/// A guarantee that a chaos run checks. Each variant is named after the way in which it is violated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Property {
    /// Violated if an acknowledged message is not delivered.
    Lost,
    /// Violated if a message is delivered twice to one subscriber.
    Duplicated,
    /// Violated if messages are not delivered in the order of publishing.
    OutOfOrder,
    /// Violated if a subscriber gets a message that was not published, or that it has not subscribed to.
    Phantom,
    /// Violated if Session Present is wrong, as when a persistent session does not survive a reconnect.
    SessionLost,
    /// Violated if the broker sends something that the MQTT standard forbids.
    Forbidden,
    /// Violated if a handshake or a queue is unfinished at the end of the run.
    LeftInFlight,
    /// Violated if a node does not serve clients again after its fault has ended.
    NotServing,
    /// Violated if a reader gets the positions of a stream out of sequence.
    Misplaced,
    /// Violated if a work queue has two jobs with the same key in progress at once.
    Overlapping,
    /// Violated if a delayed message is delivered before its delay has passed.
    Early,
    /// Violated if a message is delivered to a client of another tenant.
    Crossed,
}

/// One violation of a guarantee: when and where it was seen, and what happened.
#[derive(Clone, Debug, Serialize)]
pub struct Violation {
    /// Time in microseconds since the run began.
    pub at: Micros,
    /// The name of the client or node at which the violation was seen.
    pub place: String,
    /// A description of the violation. It names messages as `publisher/topic#number`.
    pub said: String,
}

/// All violations of one property.
#[derive(Clone, Debug, Serialize)]
pub struct Violations {
    /// The property that these violations break.
    pub property: Property,
    /// Number of violations.
    pub count: u64,
    /// The first violations that were found, at most `MAXIMUM_EXAMPLES`.
    pub examples: Vec<Violation>,
}

/// The maximum number of violations that are kept in detail for each property. It is enough to see a pattern.
const MAXIMUM_EXAMPLES: usize = 20;

/// The result of checking a chaos run: its message counts, and the violations of each property.
#[derive(Clone, Debug, Serialize)]
pub struct Verdict {
    /// Number of messages sent.
    pub sent: u64,
    /// Number of messages acknowledged.
    pub acknowledged: u64,
    /// Number of deliveries to all subscribers.
    pub delivered: u64,
    /// The number of duplicate deliveries in a QoS 1 run, where they are allowed. `None` at QoS 2.
    pub repeated: Option<u64>,
    /// The number of duplicated or reordered deliveries that were tolerated because the main site was lost and a standby promoted. `None`
    /// if that never happened.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allowed_by_promotions: Option<u64>,
    /// The violations, grouped by property. Every property has an entry, even with a count of 0.
    pub violations: Vec<Violations>,
}

impl Violations {
    pub(super) fn of(property: Property, found: impl IntoIterator<Item = Violation>) -> Self {
        let mut violations = Self { property, count: 0, examples: Vec::new() };
        for violation in found {
            violations.count += 1;
            if violations.examples.len() < MAXIMUM_EXAMPLES {
                violations.examples.push(violation);
            }
        }
        violations
    }
}

impl Verdict {
    /// Number of violations of a property.
    pub fn count(&self, property: Property) -> u64 {
        self.violations.iter().find(|found| found.property == property).map_or(0, |found| found.count)
    }

    /// Whether there is no violation.
    pub fn is_clean(&self) -> bool {
        self.violations.iter().all(|found| found.count == 0)
    }
}

impl From<&Observation> for Violation {
    fn from(observation: &Observation) -> Self {
        let Observation { at, place, said } = observation.clone();
        Self { at, place, said }
    }
}

/// Formats the verdict as "0 lost, 0 duplicated, 0 out of order of 104,331", followed by any other violated properties.
impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let always = [Property::Lost, Property::Duplicated, Property::OutOfOrder];
        for (index, property) in always.into_iter().enumerate() {
            let comma = if index == 0 { "" } else { ", " };
            match (property, self.repeated) {
                (Property::Duplicated, Some(repeated)) => {
                    write!(f, "{comma}{} repeated (QoS 1 allows it)", grouped(repeated))?
                }
                _ => write!(f, "{comma}{} {property}", grouped(self.count(property)))?,
            }
        }
        write!(f, " of {}", grouped(self.acknowledged))?;
        let others = self.violations.iter().filter(|found| !always.contains(&found.property));
        for found in others.filter(|found| found.count > 0) {
            write!(f, ", {} {}", grouped(found.count), found.property)?;
        }
        self.allowed_by_promotions.map_or(Ok(()), |count| {
            write!(f, ", besides {} that came again or late after a promotion", grouped(count))
        })
    }
}

impl fmt::Display for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Lost => "lost",
            Self::Duplicated => "duplicated",
            Self::OutOfOrder => "out of order",
            Self::Phantom => "never sent",
            Self::SessionLost => "sessions lost",
            Self::Forbidden => "against the standard",
            Self::LeftInFlight => "left in flight",
            Self::NotServing => "not serving again",
            Self::Misplaced => "positions out of place",
            Self::Overlapping => "jobs beside another of their key",
            Self::Early => "too early",
            Self::Crossed => "from another tenant",
        })
    }
}
