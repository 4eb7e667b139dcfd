//! Decides which process a node takes for a member, so that a copy of a disk never takes the place of its running original.
//!
//! A copy starts with the member's identity and a higher boot, just like the member after a restart. Only the address tells them apart.
//! So when a new process calls, the node calls the member back, and the process that answers there is the member.
//!
//! ```text
//!   a call ─► recognise ── the accepted process ───────────────► serve it
//!                 ├─────── a boot that was used before ────────► refuse it: its disk is stale
//!                 ├─────── registered in another log ──────────► refuse it: it has another history
//!                 └─────── a new process ─► call back ─► decide ─► accept it, refuse it as a copy, or let it call again
//! ```
//!
//! A node that is cut off from the original may accept a copy by mistake. That must not condemn the original. So a process whose boot is
//! in the log is *registered*, and only a higher boot in the log can stop it.
//!
//! Copies of a majority can find each other, and go on as a cluster with *another history*. Their log has higher boots for the originals,
//! and must neither reach them nor be believed by them. Such a copy shows itself by a boot that the originals' log lacks.

use core::time::Duration;

use quartet_broker::Boot;

/// One process of a member, as it presents itself in each call and answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    /// Its current boot.
    pub boot: Boot,
    /// A random number for each process.
    pub incarnation: u64,
    /// The last boot whose `NodeUp` it has applied.
    pub registered: Option<Boot>,
}

/// What a node makes of a process at first sight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recognition {
    /// It is the member.
    Member,
    /// It may be the member after a restart, or a copy.
    New,
    /// Its disk has not counted this boot of the member, so it has forgotten votes and entries.
    Stale(Boot),
    /// Its log is not this node's. If that is only because this node lags, a later call is accepted.
    OtherHistory,
}

/// How far a node trusts its own log against a peer's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Trust {
    /// It is not registered yet. Or its cluster has one voter, which registers alone, even on a disk that was set back.
    #[default]
    None,
    /// A majority has confirmed its boot.
    Confirmed,
    /// It has also had a leader lately, so its log is likely to be current.
    Current,
}

impl Trust {
    /// How long a log counts as current after the node has last had a leader. That bridges an election.
    const CURRENT_FOR: Duration = Duration::from_secs(5);

    /// The trust of a registered node, which has had a leader so long `ago`.
    #[must_use]
    pub fn for_registered_node(voters: usize, ago: Option<Duration>) -> Self {
        if voters <= 1 {
            Self::None
        } else if ago.is_some_and(|ago| ago < Self::CURRENT_FOR) {
            Self::Current
        } else {
            Self::Confirmed
        }
    }
}

/// What a node knows of one member.
#[derive(Clone, Copy, Debug, Default)]
pub struct KnownProcesses {
    /// The process that it takes for the member.
    pub accepted: Option<Process>,
    /// The incarnation of a process that has called this node's disk stale, and was not believed.
    pub disbelieved: Option<u64>,
}

impl KnownProcesses {
    /// Judges the process `shown`. `logged` is the member's boot in the log.
    #[must_use]
    pub fn recognise(self, shown: Process, logged: Boot, trust: Trust) -> Recognition {
        if logged == Boot::REMOVED {
            return Recognition::Stale(logged);
        }
        if self.disbelieved == Some(shown.incarnation) {
            return Recognition::OtherHistory;
        }
        // The boot of a known process does not matter: it may have gone on to a later one, and its calls may overtake each other.
        if self.accepted.is_some_and(|accepted| accepted.incarnation == shown.incarnation) {
            return Recognition::Member;
        }
        let seen = self.accepted.map_or(Boot(0), |accepted| accepted.boot);
        // A boot in the log may be new to this node, since followers seldom call each other.
        if shown.boot < logged || (shown.boot <= seen && shown.registered.is_none()) {
            return Recognition::Stale(seen.max(logged));
        }
        let is_taken = self.accepted.is_some_and(|accepted| accepted.registered == shown.registered);
        if trust == Trust::Current && shown.registered.is_some_and(|boot| boot > logged || is_taken) {
            return Recognition::OtherHistory;
        }
        Recognition::New
    }

    /// Whether this node believes the process `shown`, which calls its disk stale. If it trusts its log, that must be the process in it.
    #[must_use]
    pub fn believes_claim_of_stale_disk(self, shown: Process, logged: Boot, trust: Trust) -> bool {
        let is_accepted = self.accepted.is_none_or(|accepted| accepted.incarnation == shown.incarnation);
        trust == Trust::None || (is_accepted && shown.boot <= logged)
    }

    /// Takes `process` for the member from now on.
    pub fn accept(&mut self, process: Process) {
        // The calls of one process may overtake each other.
        let is_late = self.accepted.is_some_and(|accepted| {
            accepted.incarnation == process.incarnation
                && (process.boot, process.registered) < (accepted.boot, accepted.registered)
        });
        if !is_late {
            self.accepted = Some(process);
        }
    }
}

/// Who has answered with the member's identity when a node called back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// The new process itself.
    Caller,
    /// Another process.
    Another,
    /// Nobody, or a node with another identity.
    Nobody,
}

/// What a node has found out about a new process that calls it.
#[derive(Clone, Copy, Debug)]
pub struct CallBack {
    /// Who answers at the address where this node calls the member.
    pub at_known_address: Found,
    /// Who answers at the address that the caller names, if that is another one.
    pub at_new_address: Found,
    /// Whether the caller is registered.
    pub is_registered: bool,
}

/// What becomes of a new process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// It is the member from now on.
    Accept,
    /// The same, and this node calls the member at the new address.
    AcceptMoved,
    /// It runs on a copy, and must stop.
    Copy,
    /// Nothing is known yet. Its call is refused, and the next one is checked again.
    NotYet,
}

impl CallBack {
    /// Decides about the caller.
    #[must_use]
    pub fn decide_admission(self) -> Admission {
        match (self.at_known_address, self.at_new_address) {
            (Found::Caller, _) => Admission::Accept,
            // The other process may be the copy, which this node has accepted by mistake. The other members will stop it.
            (Found::Another, _) if self.is_registered => Admission::NotYet,
            (Found::Another, _) => Admission::Copy,
            (Found::Nobody, Found::Caller) => Admission::AcceptMoved,
            (Found::Nobody, _) if self.is_registered => Admission::Accept,
            // An unchanged clone waits here while its original restarts.
            (Found::Nobody, _) => Admission::NotYet,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn starting(boot: u64, incarnation: u64) -> Process {
        Process { boot: Boot(boot), incarnation, registered: None }
    }

    fn registered(boot: u64, incarnation: u64) -> Process {
        Process { registered: Some(Boot(boot)), ..starting(boot, incarnation) }
    }

    fn known(accepted: Option<Process>) -> KnownProcesses {
        KnownProcesses { accepted, disbelieved: None }
    }

    fn recognise(shown: Process, accepted: Option<Process>, logged: Boot) -> Recognition {
        known(accepted).recognise(shown, logged, Trust::Current)
    }

    #[test]
    fn process_that_is_registered_in_another_log_is_refused_unless_this_node_may_lag() {
        let original = Some(registered(5, 50));
        for copy in [registered(5, 51), registered(6, 51)] {
            assert_eq!(recognise(copy, original, Boot(5)), Recognition::OtherHistory);
            assert_eq!(known(original).recognise(copy, Boot(5), Trust::Confirmed), Recognition::New);
        }
        assert_eq!(recognise(registered(6, 51), original, Boot(6)), Recognition::New);
        let disbelieved = KnownProcesses { accepted: original, disbelieved: Some(50) };
        assert_eq!(disbelieved.recognise(registered(5, 50), Boot(5), Trust::None), Recognition::OtherHistory);
    }

    #[test]
    fn only_the_process_in_the_own_log_is_believed() {
        let can_condemn = |(shown, accepted)| {
            known(accepted).believes_claim_of_stale_disk(shown, Boot(5), Trust::Confirmed)
        };
        let (original, copy) = (registered(5, 50), registered(6, 51));
        assert_eq!([(original, Some(original)), (original, None)].map(can_condemn), [true; 2]);
        let copies = [(copy, Some(original)), (copy, Some(copy)), (registered(5, 51), Some(original))];
        assert_eq!(copies.map(can_condemn), [false; 3]);
        let of_only_voter = Trust::for_registered_node(1, Some(Duration::ZERO));
        assert!(known(Some(original)).believes_claim_of_stale_disk(copy, Boot(5), of_only_voter));
    }

    #[test]
    fn late_call_of_an_accepted_process_does_not_lower_its_boot() {
        let mut known = KnownProcesses::default();
        for boot in [5, 6, 5] {
            known.accept(starting(boot, 50));
        }
        assert_eq!(known.accepted, Some(starting(6, 50)));
    }

    #[test]
    fn boot_that_another_process_has_used_is_stale() {
        let after_six = |shown| recognise(shown, Some(starting(6, 50)), Boot(5));
        assert_eq!([starting(5, 50), starting(7, 50)].map(after_six), [Recognition::Member; 2]);
        assert_eq!([starting(3, 51), starting(6, 51)].map(after_six), [Recognition::Stale(Boot(6)); 2]);
        assert_eq!(after_six(starting(7, 51)), Recognition::New);
    }

    #[test]
    fn boot_in_the_log_is_new_until_a_process_has_shown_it() {
        assert_eq!(recognise(starting(8, 50), None, Boot(9)), Recognition::Stale(Boot(9)));
        assert_eq!(recognise(starting(9, 51), None, Boot(9)), Recognition::New);
        assert_eq!(recognise(starting(9, 51), Some(starting(8, 50)), Boot(9)), Recognition::New);
        assert_eq!(recognise(starting(9, 52), Some(starting(9, 51)), Boot(9)), Recognition::Stale(Boot(9)));
    }

    #[test]
    fn only_the_log_condemns_a_registered_process() {
        let (original, copy) = (registered(5, 50), starting(6, 51));
        assert_eq!(recognise(original, Some(copy), Boot(5)), Recognition::New);
        assert_eq!(recognise(original, Some(copy), Boot(6)), Recognition::Stale(Boot(6)));
        assert_eq!(recognise(original, Some(original), Boot::REMOVED), Recognition::Stale(Boot::REMOVED));
    }

    #[test]
    fn starting_process_is_accepted_only_where_it_answers_and_no_other_does() {
        let admit = |(at_known_address, at_new_address)| {
            CallBack { at_known_address, at_new_address, is_registered: false }.decide_admission()
        };
        assert_eq!(admit((Found::Caller, Found::Nobody)), Admission::Accept);
        assert_eq!(admit((Found::Nobody, Found::Caller)), Admission::AcceptMoved);
        assert_eq!(admit((Found::Another, Found::Caller)), Admission::Copy);
        assert_eq!(admit((Found::Nobody, Found::Nobody)), Admission::NotYet);
    }

    #[test]
    fn registered_process_is_never_called_a_copy() {
        let unfound =
            CallBack { at_known_address: Found::Nobody, at_new_address: Found::Nobody, is_registered: true };
        assert_eq!(unfound.decide_admission(), Admission::Accept);
        assert_eq!(
            CallBack { at_known_address: Found::Another, ..unfound }.decide_admission(),
            Admission::NotYet
        );
    }
}
