//! A random walk that tests QoS 2 duplicate detection: one client session of a few dozen messages, with lost connections.

use crate::repetitions::RepetitionRule;
use crate::repetitions::client::{ClientKind, IdentifierChoice, IdentifierUse, Restarts};
use crate::repetitions::pair::{Cut, PublisherAndBroker, RepetitionTally};
use crate::seed::Random;

/// The number of random steps in one client session.
const STEPS: u64 = 400;

/// Steps between two checks of the core's invariants.
const CHECKED: u64 = 50;

/// Percent of steps that lose the connection.
const CUTS: usize = 3;

/// When connections are lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cuts {
    /// The connection may be lost at any step.
    AnyTime,
    /// The connection is lost only under steady load: not during the session's first messages, and only after the client has resent its
    /// open messages and sent a new one.
    UnderSteadyLoad,
}

/// Runs one client's session and returns its counts.
///
/// # Errors
/// An error occurred that no duplicate detection rule may cause: a conforming client's message is duplicated, a client waits for ever, or
/// an invariant of the core is broken.
pub fn walk(
    kind: ClientKind,
    seed: u64,
    rule: RepetitionRule,
    cuts: Cuts,
) -> Result<RepetitionTally, String> {
    let mut random = Random::new(seed);
    let mut pair = PublisherAndBroker::new(kind, rule);
    let busy = random.between(2, 40);
    // Percent of handshakes that are not for a QoS 2 message.
    let others = *random.pick(&[0, 0, 10, 40]).unwrap_or(&0);
    let has_all_identifiers =
        matches!(kind.choice, IdentifierChoice::CountsUp | IdentifierChoice::CountsFromAnywhere);
    for step in 1..=STEPS {
        let at = random.below(100);
        if at < CUTS {
            let is_steady =
                pair.tally.messages > 4 * u64::from(kind.window) + 8 && pair.has_resumed() && pair.has_fresh;
            if cuts == Cuts::UnderSteadyLoad && !is_steady {
                continue;
            }
            let restarts = random.chance(50);
            if restarts && kind.restarts == Restarts::WhenDone {
                pair.finish();
            }
            pair.cut(Cut {
                restarts,
                disconnects: random.chance(30),
                wrongly: random.chance(50),
                draw: random.below(60),
            });
        } else if at < CUTS + busy {
            if pair.client.has_room() {
                let of = match random.chance(others) {
                    true if has_all_identifiers && random.chance(33) => IdentifierUse::AtMostOnce,
                    true if random.chance(50) => IdentifierUse::Subscribe,
                    true => IdentifierUse::AtLeastOnce,
                    false => IdentifierUse::ExactlyOnce(pair.client.made),
                };
                pair.begin(of, random.below(usize::from(u16::MAX)));
            }
        } else {
            match random.below(if kind.hesitates { 5 } else { 4 }) {
                0 | 1 => {
                    pair.overtake(random.below(64));
                    pair.read()
                }
                2 | 3 => pair.receive(),
                _ => pair.send(),
            };
        }
        if (step.is_multiple_of(CHECKED) || step == STEPS)
            && let Some(fault) = pair.fault()
        {
            return Err(format!("{fault}: {kind:?}, seed {seed}, by step {step}: {:?}", pair.tally));
        }
    }
    pair.finish();
    if !pair.client.is_idle() {
        return Err(format!("a client waits for ever: {kind:?}, seed {seed}: {pair:?}"));
    }
    match pair.fault() {
        Some(fault) => Err(format!("{fault}: {kind:?}, seed {seed}: {:?}", pair.tally)),
        None => Ok(pair.tally),
    }
}
