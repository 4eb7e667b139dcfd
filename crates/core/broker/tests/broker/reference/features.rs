//! Measures test coverage: which pairs of features have been exercised by the same message.

use std::fmt;

/// A feature that a message can exercise: how it is published, how it is delivered, or what happens while it waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Feature {
    Publish,
    Qos0,
    Will,
    Delayed,
    FromLink,
    /// A restarted publisher resends the message with the same idempotency key.
    Repeated,
    /// The message is sent at QoS 0 behind a CONNECT that is superseded.
    Superseded,
    Http,
    DeadLetter,
    Live,
    Retained,
    Shared,
    Stream,
    Job,
    ToLink,
    AclChange,
    Token,
    Revocation,
    Limit,
    Budget,
    Expiry,
    BadWorker,
    Mqtt311,
    SessionEnd,
    Age,
    PacketSize,
    Checkpoint,
    Restore,
    /// The cluster version is raised while the message's handshake is open.
    Upgrade,
}

use Feature::*;

const ALL: [Feature; 29] = [
    Publish, Qos0, Will, Delayed, FromLink, Repeated, Superseded, Http, DeadLetter, Live, Retained, Shared,
    Stream, Job, ToLink, AclChange, Token, Revocation, Limit, Budget, Expiry, BadWorker, Mqtt311, SessionEnd,
    Age, PacketSize, Checkpoint, Restore, Upgrade,
];

/// The features that one message has exercised, as a bit set.
#[derive(Clone, Copy, Default)]
pub(crate) struct FeatureSet(u64);

impl FeatureSet {
    pub(crate) fn add(&mut self, feature: Feature) {
        self.0 |= 1 << feature as u8;
    }
}

/// For each pair of features, the number of messages that have exercised both.
#[derive(Default)]
pub(crate) struct Pairs([[u64; ALL.len()]; ALL.len()]);

impl Pairs {
    pub(crate) fn count(&mut self, FeatureSet(coverage): FeatureSet) {
        let all = Vec::from_iter((0..ALL.len()).filter(|at| coverage >> at & 1 == 1));
        all.iter().for_each(|one| all.iter().for_each(|other| self.0[*one][*other] += 1));
    }

    /// Returns the features that no message has exercised.
    pub(crate) fn uncovered(&self) -> Vec<Feature> {
        ALL.into_iter().filter(|one| self.0[*one as usize][*one as usize] == 0).collect()
    }

    /// Returns the pairs of features that no message has exercised together.
    pub(crate) fn missing(&self) -> Vec<(Feature, Feature)> {
        let pairs = ALL.into_iter().flat_map(|one| ALL.map(|other| (one, other)));
        // The variants up to `Http` are alternative ways to publish a message, so the coverage check does not require them in combination.
        pairs
            .filter(|(one, other)| {
                one < other && *other > Http && self.0[*one as usize][*other as usize] == 0
            })
            .collect()
    }
}

impl fmt::Display for Pairs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for one in ALL.into_iter().filter(|one| *one > Http) {
            let others = ALL
                .iter()
                .zip(self.0[one as usize])
                .take(one as usize)
                .map(|(other, count)| format!("{other:?} {count}"));
            writeln!(f, "{one:?} with {}", Vec::from_iter(others).join(", "))?;
        }
        Ok(())
    }
}
