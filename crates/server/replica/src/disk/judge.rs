//! [`DiskJudge`] shares the process's [`OwnDisk`] between the tasks that learn about the disk and those that need its permission.

use quartet_raft_log::LogId;
use quartet_replica_core::own_disk::{EntryId, Evidence, OwnDisk, Permission};
use tokio::sync::watch;
use tonic::Status;

use crate::{Error, tick};

/// Clones share one value.
#[derive(Clone)]
pub(crate) struct DiskJudge(watch::Sender<OwnDisk>);

impl DiskJudge {
    pub(crate) fn new() -> Self {
        Self(watch::Sender::new(OwnDisk::new(tick::now())))
    }

    pub(crate) fn learn(&self, evidence: Evidence) {
        self.0.send_modify(|disk| disk.learn(evidence));
    }

    /// Learns `evidence`, and returns the error with which the node must stop if its disk is stale.
    pub(crate) fn weigh(&self, evidence: Evidence) -> Option<Error> {
        self.learn(evidence);
        self.0.borrow().proof_of_staleness().map(Error::from)
    }

    pub(crate) fn committed(&self) -> EntryId {
        self.0.borrow().highest_known_commit()
    }

    pub(crate) fn permission_to_found(&self) -> Permission {
        self.0.borrow().permission_to_found(tick::now())
    }

    /// Waits until each member has had the time to object to this process (`members/others_led.rs`).
    pub(crate) async fn wait_until_members_are_asked(&self) {
        // Never an error: the sender is in `self`.
        self.0.subscribe().wait_for(OwnDisk::has_asked_members).await.ok();
    }

    /// Fails unless this node may help to elect a node whose log ends at `last`.
    pub(crate) async fn check_election(&self, last: Option<LogId>) -> Result<(), Status> {
        self.check(
            |disk| disk.permission_to_vote_for(entry_id(last)),
            "a log in this election lacks committed entries",
        )
        .await
    }

    /// Fails unless this node may follow a leader of `term`.
    pub(crate) async fn check_leader(&self, term: u64) -> Result<(), Status> {
        self.check(
            |disk| disk.permission_to_follow(term),
            "this node's disk is stale, or a later leader has committed entries",
        )
        .await
    }

    /// After a start, this waits for the first round of calls in `members/others_led.rs`.
    async fn check(&self, ask: impl Fn(&OwnDisk) -> Permission, refusal: &str) -> Result<(), Status> {
        if ask(&self.0.borrow()) == Permission::NotYet {
            self.0.subscribe().wait_for(|disk| ask(disk) != Permission::NotYet).await.ok();
        }
        (ask(&self.0.borrow()) == Permission::Yes).then_some(()).ok_or_else(|| Status::unavailable(refusal))
    }
}

pub(crate) fn entry_id(log_id: Option<LogId>) -> EntryId {
    log_id.map(|log_id| EntryId { term: log_id.leader_id.term, index: log_id.index }).unwrap_or_default()
}
