//! Tests whether the broker core can tell a new QoS 2 message from a *repetition*: a PUBLISH that a faulty client sends again after it has
//! sent PUBREL.
//!
//! One client has a session in the real core, and loses its connection at arbitrary moments. All messages have the same content. There are
//! many [kinds](ClientKind) of clients, conforming and faulty, that choose packet identifiers in different ways. The core must never drop a
//! new message as a repetition. The repetitions that it recognises are counted.
//!
//! - [`walk()`] takes random steps.
//! - [`search()`] takes all steps, within bounds.
//! - [`compare()`] holds the core against the standard's own receiver, for any correct client.
//!
//! `MODEL.md` has the bounds and the results.

mod client;
mod pair;
mod search;
mod standard;
mod walk;
mod watched_session;

pub use client::{ClientKind, IdentifierChoice, Resends, Restarts};
pub use pair::RepetitionTally;
pub use search::{SearchBounds, Searched, search};
pub use standard::{Compared, Draw, compare};
pub use walk::{Cuts, walk};

use quartet_broker::{Broker, ClusterCommand, Effects, Settings, Upgrade};

use crate::log::fresh_broker;

impl ClientKind {
    /// Whether the broker's duplicate detection must never lose a message of this kind of client. For the other kinds, a new message can
    /// look exactly like a retransmission. They reuse the identifier freed last, or pick a random one of a few, or store identifiers for
    /// messages that they send only after a restart and then count from a random value. No client library is known to do so.
    #[must_use]
    pub fn is_safe(&self) -> bool {
        match self.choice {
            IdentifierChoice::FreedLast | IdentifierChoice::ByChance => false,
            IdentifierChoice::CountsFromAnywhere => {
                !(self.hesitates && self.restarts == Restarts::KeepsMessages)
            }
            _ => true,
        }
    }
}

/// Enumerates the client kinds to test: all combinations of the fields of `ClientKind`.
pub fn kinds() -> impl Iterator<Item = ClientKind> {
    let resends = [
        Resends::PubRel,
        Resends::PubRelWithoutDup,
        Resends::SometimesPublish,
        Resends::Publish,
        Resends::PublishInAnyOrder,
    ];
    let restarts = [Restarts::Never, Restarts::KeepsMessages, Restarts::WhenDone, Restarts::ForgetsAll];
    let choices = [
        IdentifierChoice::CountsUp,
        IdentifierChoice::CountsFromAnywhere,
        IdentifierChoice::CountsAFew,
        IdentifierChoice::GoesRound,
        IdentifierChoice::Lowest,
        IdentifierChoice::FreedFirst,
        IdentifierChoice::FreedLast,
        IdentifierChoice::ByChance,
    ];
    choices.into_iter().flat_map(move |choice| {
        resends.into_iter().flat_map(move |resends| {
            restarts.into_iter().flat_map(move |restarts| {
                [1, 2, 3, 8].into_iter().flat_map(move |window| {
                    [false, true].map(|hesitates| ClientKind { choice, resends, restarts, window, hesitates })
                })
            })
        })
    })
}

/// The rule that decides whether a PUBLISH under a recently released packet identifier is a duplicate. `WithoutDup`, `OfClusterVersion3`
/// and `InDoubt` can lose new messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RepetitionRule {
    /// The broker's real rule, with default settings.
    Real,
    /// The broker's real rule, with the setting `recognise_repetitions` off.
    Off,
    /// The rule of releases 0.4.0 to 0.6.0, which takes random identifiers for a count.
    OfClusterVersion6,
    /// The broker's real rule, with the setting `recognise_repetitions_without_dup`.
    WithoutDup,
    /// The rule of release 0.3.0 (cluster version 3).
    OfClusterVersion3,
    /// A planted bug: a PUBLISH is taken for a duplicate without checking that the client assigns its identifiers in sequence.
    InDoubt,
    /// A planted bug: the broker assumes without proof that the client has read a PUBCOMP. In all random walks, the other safeguards
    /// prevent a loss.
    WithoutOrder,
}

impl RepetitionRule {
    /// All rules.
    pub const ALL: [Self; 7] = [
        Self::Real,
        Self::Off,
        Self::OfClusterVersion6,
        Self::WithoutDup,
        Self::OfClusterVersion3,
        Self::InDoubt,
        Self::WithoutOrder,
    ];

    /// Whether this build can use the rule. `InDoubt` and `WithoutOrder` need the feature `mutants`.
    #[must_use]
    pub fn is_possible(self) -> bool {
        cfg!(feature = "mutants") || self < Self::InDoubt
    }

    /// Creates a broker that uses this rule to detect duplicates.
    fn broker(self) -> Broker {
        if let Self::OfClusterVersion3 | Self::OfClusterVersion6 = self {
            let cluster_version = if self == Self::OfClusterVersion3 { 3 } else { 6 };
            let mut broker = Broker::new(1, Settings::default());
            broker.apply(ClusterCommand::Upgrade(Upgrade { cluster_version }), &mut Effects::all());
            return broker;
        }
        let settings = Settings {
            recognise_repetitions: self != Self::Off,
            recognise_repetitions_without_dup: self == Self::WithoutDup,
            ..Settings::of_new_clusters()
        };
        let mut broker = fresh_broker(&settings);
        if self == Self::InDoubt {
            broker.set_mutants(broker.mutants().with(quartet_broker::Mutant::RepeatsByDoubt));
        } else if self == Self::WithoutOrder {
            broker.set_mutants(broker.mutants().with(quartet_broker::Mutant::FreeWithoutOrder));
        }
        broker
    }
}
