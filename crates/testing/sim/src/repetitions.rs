//! Whether the core can tell a repetition from a new message, when clients publish again after PUBREL.
//!
//! One client has a session in the real core, and its connection is lost at any moment. All messages are equal. There are many
//! [kinds](ClientKind) of clients, right and wrong, that choose identifiers in different ways. No new message may be taken for a repetition
//! and lost. The recognised repetitions of wrong clients are counted.
//!
//! - [`walk()`] takes random steps.
//! - [`search()`] takes all steps, within bounds.
//!
//! `MODEL.md` has the bounds and the results.

mod client;
mod pair;
mod search;
mod walk;

pub use client::{ClientKind, IdentifierChoice, Resends, Restarts};
pub use pair::RepetitionTally;
pub use search::{SearchBounds, Searched, search};
pub use walk::{Cuts, walk};

use quartet_broker::{Broker, ClusterCommand, Effects, Settings, Upgrade};

use crate::log::fresh_broker;

impl ClientKind {
    /// Whether the product's rule must lose none of its messages. The packets of the others can be the same as those of a repetition:
    /// they take the identifier that was freed last or a random one of a few, or they store identifiers for messages that they send only
    /// after a new start, and then count from anywhere. No library is known to do so.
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

/// Every kind of client.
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

/// When a PUBLISH under an identifier in doubt counts as a repetition. The three after the first lose messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RepetitionRule {
    /// The rule of the product.
    Real,
    /// The product's rule with the setting `recognise_repetitions_without_dup`.
    WithoutDup,
    /// The rule of 0.3.0.
    OfClusterVersion3,
    /// However the client chooses identifiers.
    InDoubt,
    /// The client counts as knowing that an identifier is free as soon as it is free. The other guards cover that in all walks.
    WithoutOrder,
}

impl RepetitionRule {
    /// All rules.
    pub const ALL: [Self; 5] =
        [Self::Real, Self::WithoutDup, Self::OfClusterVersion3, Self::InDoubt, Self::WithoutOrder];

    /// Whether this build has the rule.
    #[must_use]
    pub fn is_possible(self) -> bool {
        cfg!(feature = "mutants") || self < Self::InDoubt
    }

    /// A core with this rule.
    fn broker(self) -> Broker {
        if self == Self::OfClusterVersion3 {
            let mut broker = Broker::new(1, Settings::default());
            broker.apply(ClusterCommand::Upgrade(Upgrade { cluster_version: 3 }), &mut Effects::all());
            return broker;
        }
        let settings =
            Settings { recognise_repetitions_without_dup: self == Self::WithoutDup, ..Settings::default() };
        let mut broker = fresh_broker(&settings);
        if self == Self::InDoubt {
            broker.set_mutants(broker.mutants().with(quartet_broker::Mutant::RepeatsByDoubt));
        } else if self == Self::WithoutOrder {
            broker.set_mutants(broker.mutants().with(quartet_broker::Mutant::FreeWithoutOrder));
        }
        broker
    }
}
