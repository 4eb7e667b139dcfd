//! An exhaustive search, within bounds, for a case in which the broker drops a new QoS 2 message as a duplicate.

use core::time::Duration;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use stateright::{Checker, HasDiscoveries, Model, Property};

use crate::repetitions::RepetitionRule;
use crate::repetitions::client::{ClientKind, IdentifierUse, Resends};
use crate::repetitions::pair::{Cut, PublisherAndBroker};

/// Limits on what the client does along any one path of the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SearchBounds {
    /// The number of messages that the client publishes.
    pub messages: u16,
    /// The maximum number of lost connections.
    pub cuts: u64,
    /// The maximum number of SUBSCRIBE packets, which also use up packet identifiers.
    pub subscribes: u16,
}

/// Statistics about a search that found no violation.
#[derive(Clone, Copy, Debug)]
pub struct Searched {
    /// The number of distinct states visited.
    pub states: usize,
    /// The number of transitions in which the broker recognised a duplicate.
    pub recognised: u64,
    /// The time that the search took.
    pub elapsed: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SearchState {
    pair: PublisherAndBroker,
    subscribes: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum SearchStep {
    Publish,
    Subscribe,
    Send,
    BrokerReads,
    ClientReads,
    Cut(Cut),
}

struct Walks {
    kinds: Vec<ClientKind>,
    bounds: SearchBounds,
    rule: RepetitionRule,
    recognised: AtomicU64,
}

/// Visits every state that these clients can reach within the bounds.
///
/// # Errors
/// A property is violated. The error names it, and lists the shortest sequence of steps that leads there.
pub fn search(
    kinds: Vec<ClientKind>,
    bounds: SearchBounds,
    rule: RepetitionRule,
) -> Result<Searched, Vec<String>> {
    let started = Instant::now();
    let model = Walks { kinds, bounds, rule, recognised: AtomicU64::new(0) };
    let checker = model.checker().finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
    if let Some((property, path)) = checker.discoveries().into_iter().next() {
        let kind = path.last_state().pair.client.kind;
        let steps = path.into_actions().into_iter().map(|step| format!("{step:?}"));
        return Err([format!("{property}: {kind:?}")].into_iter().chain(steps).collect());
    }
    Ok(Searched {
        states: checker.unique_state_count(),
        recognised: checker.model().recognised.load(Ordering::Relaxed),
        elapsed: started.elapsed(),
    })
}

impl Model for Walks {
    type State = SearchState;
    type Action = SearchStep;

    fn init_states(&self) -> Vec<SearchState> {
        self.kinds
            .iter()
            .map(|kind| SearchState { pair: PublisherAndBroker::new(*kind, self.rule), subscribes: 0 })
            .collect()
    }

    fn actions(&self, state: &SearchState, steps: &mut Vec<SearchStep>) {
        let (pair, kind) = (&state.pair, state.pair.client.kind);
        if pair.client.has_room() {
            steps.extend((pair.client.made < self.bounds.messages).then_some(SearchStep::Publish));
            steps.extend((state.subscribes < self.bounds.subscribes).then_some(SearchStep::Subscribe));
        }
        steps.extend([SearchStep::Send, SearchStep::BrokerReads, SearchStep::ClientReads]);
        if pair.tally.cuts < self.bounds.cuts {
            let again: &[bool] = if pair.client.may_restart() { &[false, true] } else { &[false] };
            let wrongly: &[bool] =
                if kind.resends == Resends::SometimesPublish { &[false, true] } else { &[false] };
            let cut = |restarts| {
                wrongly.iter().map(move |wrongly| {
                    SearchStep::Cut(Cut { restarts, wrongly: *wrongly, ..Cut::default() })
                })
            };
            steps.extend(again.iter().copied().flat_map(cut));
        }
    }

    fn next_state(&self, last: &SearchState, step: SearchStep) -> Option<SearchState> {
        let mut state = last.clone();
        let pair = &mut state.pair;
        let happens = match step {
            SearchStep::Publish => {
                pair.begin(IdentifierUse::ExactlyOnce(pair.client.made), 0);
                true
            }
            SearchStep::Subscribe => {
                state.subscribes += 1;
                pair.begin(IdentifierUse::Subscribe, 0);
                true
            }
            SearchStep::Send => pair.send(),
            SearchStep::BrokerReads => pair.read(),
            SearchStep::ClientReads => pair.receive(),
            SearchStep::Cut(how) => {
                pair.cut(how);
                true
            }
        };
        let recognised = pair.tally.recognised - last.pair.tally.recognised;
        self.recognised.fetch_add(recognised, Ordering::Relaxed);
        happens.then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("no message is taken for a repetition", |_, state: &SearchState| {
                state.pair.tally.lost == 0
            }),
            Property::always("no error under any rule", |_, state: &SearchState| {
                state.pair.fault().is_none()
            }),
        ]
    }
}
