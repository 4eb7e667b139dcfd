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
pub use walk::walk;

use quartet_broker::Broker;

/// The ways of choosing identifiers that lose no messages. The others take the identifier that was freed last, or a random one of a few. No
/// library is known to do so.
pub const SAFE_CHOICES: [IdentifierChoice; 5] = [
    IdentifierChoice::CountsUp,
    IdentifierChoice::CountsAFew,
    IdentifierChoice::GoesRound,
    IdentifierChoice::Lowest,
    IdentifierChoice::FreedFirst,
];

/// Every kind of client.
pub fn kinds() -> impl Iterator<Item = ClientKind> {
    let resends = [Resends::PubRel, Resends::SometimesPublish, Resends::Publish];
    let restarts = [Restarts::Never, Restarts::KeepsMessages, Restarts::ForgetsAll];
    let choices = SAFE_CHOICES.into_iter().chain([IdentifierChoice::FreedLast, IdentifierChoice::ByChance]);
    choices.flat_map(move |choice| {
        resends.into_iter().flat_map(move |resends| {
            restarts.into_iter().flat_map(move |restarts| {
                [1, 2, 3, 8].into_iter().flat_map(move |window| {
                    [false, true].map(|hesitates| ClientKind { choice, resends, restarts, window, hesitates })
                })
            })
        })
    })
}

/// When a PUBLISH under an identifier in doubt counts as a repetition. The rules after the first are simpler, and lose messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RepetitionRule {
    /// The rule of the product.
    Real,
    /// Whenever the message is in doubt.
    InDoubt,
    /// When a lower identifier is free now, whether or not it was free when this one was chosen.
    LowerIsFree,
    /// The client counts as knowing that an identifier is free as soon as it is free.
    WithoutOrder,
}

impl RepetitionRule {
    /// All rules.
    pub const ALL: [Self; 4] = [Self::Real, Self::InDoubt, Self::LowerIsFree, Self::WithoutOrder];

    /// Whether this build has the rule.
    #[must_use]
    pub fn is_possible(self) -> bool {
        cfg!(feature = "weakened") || self == Self::Real
    }

    fn put_in_force(self, broker: &mut Broker) {
        #[cfg(feature = "weakened")]
        {
            let weak = &mut broker.weaknesses;
            weak.repetition_by_doubt = self == Self::InDoubt;
            weak.repetition_by_lower = self == Self::LowerIsFree;
            weak.repetition_without_order = self == Self::WithoutOrder;
        }
        #[cfg(not(feature = "weakened"))]
        let _ = (self, broker);
    }
}
