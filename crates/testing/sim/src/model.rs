//! The model check: it walks through all interleavings of a tiny cluster with the real [`Broker`](quartet_broker::Broker).
//!
//! Two nodes apply one log at their own pace. One publisher sends messages in a small window, and one subscriber with a lasting session
//! receives them. Every command that a node has proposed may be appended late, in any order and any number of times. That also covers lost
//! proposals, which are never appended. Within bounds nodes restart, are declared down while they live, and install snapshots. Clients end
//! connections, with or without a close that arrives, and connect to any node.
//!
//! ```text
//!   Read(conn)      a node reads a packet: a command joins its stream
//!   Append(command) the log takes a command from any stream, the next or any other
//!   Apply(node)     a node applies its next entry; its packets reach a connected client at once
//!   Connect(client) to any node, with or without packets behind CONNECT
//!   Cut, Restart, Down, Snapshot   within bounds
//! ```
//!
//! These reductions keep the state space small, without hiding violations:
//!
//! - A proposal is dropped if the cursor says that it is repeated, or if its boot is over. It can never change anything, since cursors and
//!   boots never go back (an invariant of the core). With some planted bugs nothing is dropped.
//! - A node's answer reaches its client in the step that applies the entry. A client that closed before is one that never read the answer.
//! - A restarted node keeps its place in the log. To apply the same entries again would only change its pace, since their connections are
//!   gone.
//! - CONNECT carries the index of the client's last applied CONNECT. The core cannot tell the indexes after it apart, since no entry of the
//!   client lies between.
//! - A node applies an entry at once if it shows nothing to the node's clients, is no CONNECT, and does not concern the node's boot.
//! - Packets of a living client on an open connection are read at once, since a late read has the same effect as a late append. Only the
//!   order in which one node reads two living clients is missed.

mod act;
mod applied;
mod check;
mod client;
mod node;
mod planted;
mod state;

pub use act::ModelAction;
pub use check::{Counterexample, SearchCounts, check, counterexample};
pub use planted::{bounds_for, bounds_for_harm};
pub use state::{Bounds, ModelState};

use std::sync::atomic::{AtomicBool, Ordering};

use quartet_broker::Mutant;
use stateright::{Model, Property};

use crate::model::applied::Applier;
use crate::planted_bug::PlantedBug;

/// The model of MQTT handshakes that the model checker explores, with its bounds and an optional planted bug.
#[derive(Debug)]
pub struct HandshakeModel {
    pub(crate) bounds: Bounds,
    pub(crate) planted: Option<Mutant>,
    pub(crate) applier: Applier,
    /// Whether to report only violations that an application would notice, such as a lost or duplicated message.
    harms_only: bool,
    /// A violation was found. Later ones are ignored, so that the first and shortest is kept.
    found: AtomicBool,
}

impl HandshakeModel {
    /// A model with these bounds.
    #[must_use]
    pub fn new(bounds: Bounds, planted: Option<PlantedBug>) -> Self {
        let planted = planted.and_then(PlantedBug::shipped);
        let applier = Applier::new(planted.is_none_or(|planted| planted == Mutant::BootsReopened));
        Self { bounds, planted, applier, harms_only: false, found: AtomicBool::new(false) }
    }

    /// Restricts the model to reporting violations that an application would notice.
    #[must_use]
    pub fn harms_only(self) -> Self {
        Self { harms_only: true, ..self }
    }

    /// Filters the result of a property, so that only the first violation of the search returns false.
    fn holds(&self, holds: bool) -> bool {
        holds || self.found.swap(true, Ordering::Relaxed)
    }
}

impl Model for HandshakeModel {
    type State = ModelState;
    type Action = ModelAction;

    fn init_states(&self) -> Vec<ModelState> {
        vec![ModelState::first(self.bounds, self.planted)]
    }

    fn actions(&self, state: &ModelState, actions: &mut Vec<ModelAction>) {
        state.steps(self, actions);
        state.faults(self, actions);
    }

    fn next_state(&self, last: &ModelState, action: ModelAction) -> Option<ModelState> {
        last.after(self, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("no message twice at qos 2", |model: &Self, state: &ModelState| {
                model.holds(!state.is_doubled(model))
            }),
            Property::always("publishing order", |model: &Self, state: &ModelState| {
                model.holds(state.is_ordered())
            }),
            Property::always("no acknowledged message is lost", |model: &Self, state: &ModelState| {
                model.holds(!state.is_lost(model))
            }),
            Property::always(
                "disconnect comes before the next connect",
                |model: &Self, state: &ModelState| model.holds(!state.overtaken),
            ),
            Property::always("no client waits for ever", |model: &Self, state: &ModelState| {
                model.harms_only || model.holds(!state.is_stuck(model))
            }),
            Property::always("the invariants of the core", |model: &Self, state: &ModelState| {
                model.harms_only || model.holds(state.sound)
            }),
            Property::sometimes("everything is delivered", |model: &Self, state: &ModelState| {
                state.is_finished(model)
            }),
        ]
    }
}
