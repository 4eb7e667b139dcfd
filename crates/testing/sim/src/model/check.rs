//! Runs the model checker.

use core::time::Duration;
use std::time::Instant;

use stateright::{Checker, CheckerBuilder, HasDiscoveries, Model};

use crate::model::{Bounds, HandshakeModel};

/// Statistics about a search of the model checker.
#[derive(Clone, Copy, Debug)]
pub struct SearchCounts {
    /// The number of distinct states visited.
    pub states: usize,
    /// The number of transitions taken, including those to states that were already visited.
    pub generated: usize,
    /// The length of the longest explored path, in states.
    pub depth: usize,
    /// The time that the search took.
    pub elapsed: Duration,
    /// Whether every state within the bounds was visited.
    pub complete: bool,
}

/// A violated property, with a sequence of actions that violates it.
#[derive(Clone, Debug)]
pub struct Counterexample {
    /// The name of the violated property.
    pub property: &'static str,
    /// The actions that lead from the initial state to the violation.
    pub steps: Vec<String>,
}

/// Visits every state within the bounds, until a property is broken or after `most` steps (0: no limit).
///
/// The search is depth-first, so that the pending states fit into memory.
///
/// # Errors
/// A property is violated. The reported path need not be the shortest; [`counterexample`] finds that one.
pub fn check(bounds: Bounds, threads: usize, most: usize) -> Result<SearchCounts, Counterexample> {
    let started = Instant::now();
    let checker = builder(HandshakeModel::new(bounds, None), threads, most).spawn_dfs().join();
    verdict(&checker, started, most)
}

/// Finds the shortest path to a violation, within the model's bounds and `most` steps (0: no limit). The search is breadth-first, on one
/// thread.
#[must_use]
pub fn counterexample(model: HandshakeModel, most: usize) -> (Option<Counterexample>, Option<SearchCounts>) {
    let started = Instant::now();
    let checker = builder(model, 1, most).spawn_bfs().join();
    match verdict(&checker, started, most) {
        Ok(counts) => (None, Some(counts)),
        Err(found) => (Some(found), None),
    }
}

fn builder(model: HandshakeModel, threads: usize, most: usize) -> CheckerBuilder<HandshakeModel> {
    let builder = model.checker().threads(threads).finish_when(HasDiscoveries::AnyFailures);
    if most == 0 { builder } else { builder.target_state_count(most) }
}

fn verdict(
    checker: &impl Checker<HandshakeModel>,
    started: Instant,
    most: usize,
) -> Result<SearchCounts, Counterexample> {
    let failures: Vec<&str> = checker
        .model()
        .properties()
        .iter()
        .filter(|property| property.expectation.discovery_is_failure())
        .map(|property| property.name)
        .collect();
    let mut discoveries = checker.discoveries().into_iter();
    if let Some((property, path)) = discoveries.find(|(name, _)| failures.contains(name)) {
        let steps = path.into_actions().iter().map(|action| format!("{action:?}")).collect();
        return Err(Counterexample { property, steps });
    }
    let complete = most == 0 || checker.state_count() < most;
    if complete && checker.discovery("everything is delivered").is_none() {
        return Err(Counterexample { property: "everything is delivered", steps: vec!["never".to_owned()] });
    }
    Ok(SearchCounts {
        states: checker.unique_state_count(),
        generated: checker.state_count(),
        depth: checker.max_depth(),
        elapsed: started.elapsed(),
        complete,
    })
}
