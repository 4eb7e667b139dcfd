//! The main loop of a node's replica. `Member` is a pure state machine that decides what the node does: it numbers commands, makes log
//! entries as the leader, and asks for checkpoints. This loop feeds it the time, commands and Raft's events, and performs the I/O that it
//! asks for.
//!
//! I/O that takes a while waits in `Work`, and its result comes back to the member as an input.

pub(crate) mod backlog;
mod calls;
mod leader_log;
mod report;
mod return_log;

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::future::{BoxFuture, OptionFuture};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use openraft::errors::Fatal;
use openraft::raft::responder::ProgressResponder;
use parking_lot::Mutex;
use quartet_broker::{Boot, NodeId};
use quartet_raft_log::{Batch, TypeConfig};
use quartet_replica_core::own_disk::Evidence;
use quartet_replica_core::processes::Trust;
use quartet_replica_core::{
    DRAIN_TIMEOUT, Failure, HandOverReason, Input, Member, Output, Serving, Sickness,
};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use self::leader_log::LeaderLog;
use self::return_log::ReturnLog;
use crate::applying::undelivered_log::UndeliveredLog;
use crate::formed::{Formed, Leadership};
use crate::members::held_upgrade;
use crate::members::{reach, upgrade};
use crate::peers::{proto, wire};
use crate::proposing::gates::Gates;
use crate::role_watch::RoleWatch;
use crate::sink::Sink;
use crate::{Error, tick};

/// How many messages are buffered for the connection to the leader: enough to keep it busy, but few enough that resent commands go out
/// soon.
const MESSAGES_AHEAD: usize = 4;

/// A replica's main loop, which performs the I/O for its `Member` state machine.
pub(crate) struct Driver {
    pub(crate) formed: Arc<Formed>,
    pub(crate) gates: Arc<Gates>,
    pub(crate) sink: Arc<dyn Sink>,
    pub(crate) undelivered: Arc<Mutex<UndeliveredLog>>,
}

/// The I/O that is under way.
#[derive(Default)]
struct Work<'a> {
    /// Pending operations, each of which yields an input for the member. The member bounds their number.
    answers: FuturesUnordered<BoxFuture<'a, Result<Input<'static>, Error>>>,
    /// The stream of proposals to the leader: the sender for its messages, and the running RPC.
    stream: Option<(mpsc::Sender<proto::ProposeRequest>, BoxFuture<'a, tonic::Status>)>,
    /// Keeps this node out of elections after it has given way. A further attempt replaces it, or the first would end that time early.
    giving_way: Option<AbortOnDropHandle<()>>,
}

impl Driver {
    /// Drives the member until the replica stops, or Raft or the log fails.
    pub(crate) async fn run(self) {
        let Formed { shutdown, log, view, .. } = &*self.formed;
        let mut log_failed = log.failed();
        tokio::select! {
            biased;
            () = shutdown.stopping.cancelled() => {}
            Ok(()) = log_failed.wait_for(Option::is_some).map(|failed| failed.map(drop)) => {}
            Err(error) = self.drive_member() => if log.failed().borrow().is_none() && !shutdown.stopping.is_cancelled() {
                shutdown.fail(error);
            },
        }
        // Report the log's error rather than Raft's, which does not tell the operator what to do.
        if !shutdown.stopping.is_cancelled()
            && let Some(error) = log.failed().borrow().clone()
        {
            shutdown.fail(Error::Log(error));
        }
        view.set_serving(Serving::Stopping);
        self.undelivered.lock().write_all();
    }

    async fn drive_member(&self) -> Result<(), Error> {
        let Formed { member, raft, contact, .. } = &*self.formed;
        let mut work = Work::default();
        let mut outputs = Vec::new();
        let mut role = RoleWatch::new(raft.server_metrics());
        let mut leader_log = LeaderLog::default();
        let mut return_log = ReturnLog::default();
        let mut alarm = pin!(tokio::time::sleep_until(tick::instant(tick::now())));
        self.tell_member_if_leadership_changed();
        loop {
            if member.read(Member::check_due) <= tick::now() {
                // Poll the leadership as a safeguard. Normally a change in Raft's metrics triggers this.
                self.tell_member_if_leadership_changed();
                leader_log.follow(&self.formed);
                return_log.follow(&self.formed);
                update_peer_check_if_registered(&self.formed);
                member.feed(Input::Check(&report::read(&self.formed, &self.gates)?));
                let is_out = *self.formed.view.serving.borrow() == Serving::Sick(Sickness::ShortOfDisk);
                contact.is_full.store(is_out && self.gates.shortage.lock().of_reserve, Ordering::Relaxed);
                self.undelivered.lock().write_due();
                held_upgrade::watch(&self.formed);
                if self.formed.peers.transfers.wants_checkpoint() {
                    self.perform_output(Output::Checkpoint, &mut work).await?;
                }
            }
            let room = work.stream.as_ref().map_or(0, |(requests, _)| requests.capacity());
            let rest = member.turn(room, &mut outputs);
            for output in outputs.drain(..) {
                self.perform_output(output, &mut work).await?;
            }
            if alarm.deadline() != tick::instant(rest.until) {
                alarm.as_mut().reset(tick::instant(rest.until));
            }
            let mut call = None;
            let mut has_room = None;
            if let Some((requests, running_call)) = &mut work.stream {
                call = Some(running_call);
                if rest.has_unsent {
                    has_room = Some(requests.reserve());
                }
            }
            let is_due = rest.until <= tick::now();
            tokio::select! {
                Some(answer) = work.answers.next() => member.feed(answer?),
                Some(status) = OptionFuture::from(call) => {
                    tracing::debug!("the stream of proposals ends: {status}");
                    contact.suspected.notify_one();
                    member.feed(Input::StreamBroke);
                }
                Some(()) = role.changed() => self.tell_member_if_leadership_changed(),
                Some(Ok(_)) = OptionFuture::from(has_room) => {}
                () = member.inlet.wake.notified() => {}
                // If work is already due, just yield: the timer would wait for the next millisecond.
                () = tokio::task::yield_now(), if is_due => {}
                () = &mut alarm => {}
            }
        }
    }

    /// Tells the member if the leader or the term has changed.
    fn tell_member_if_leadership_changed(&self) {
        let Formed { member, raft, leadership, .. } = &*self.formed;
        let now = Leadership::of(raft);
        if *leadership.borrow() != now {
            let leader = match now.leader {
                // This node counts as the leader only while it has that role.
                Some((node, _)) if now.own == (node == self.formed.node()) => Some(node),
                _ => None,
            };
            member.feed(Input::Leader { term: now.term, leader, wall: tick::wall_clock() });
            leadership.send_replace(now);
        }
    }

    /// Performs one output of the member, or begins it and adds it to `work`.
    #[deny(clippy::wildcard_enum_match_arm)]
    async fn perform_output<'a>(&'a self, output: Output, work: &mut Work<'a>) -> Result<(), Error> {
        let formed = &*self.formed;
        match output {
            Output::Append { term, batch, commands } => {
                formed.member.drained.notify_waiters();
                let (responder, complete) = ProgressResponder::complete_only();
                formed.raft.client_write_ff(Batch(batch), Some(responder)).await.map_err(raft_error)?;
                formed.counters.entries_proposed.one();
                formed.counters.commands_batched.add(u64::from(commands));
                let done = complete.map(move |outcome| {
                    Ok(Input::EntryDone { term, is_refused: !matches!(outcome, Ok(Ok(_))) })
                });
                work.answers.push(done.boxed());
            }
            Output::OpenStream(leader) => {
                let (requests, sent) = mpsc::channel(MESSAGES_AHEAD);
                work.stream = Some((requests, calls::propose(formed, leader, sent).boxed()));
            }
            Output::CloseStream => work.stream = None,
            Output::Send(proposals) => {
                // The member never sends more than the channel's free capacity. So this fails only if the RPC has ended, and then the
                // stream is reopened.
                if let Some((requests, _)) = &work.stream {
                    requests.try_send(wire::put_proposals(proposals)).ok();
                }
            }
            Output::NextBoot => work.answers.push(self.store_next_boot().boxed()),
            Output::Checkpoint => formed.raft.trigger().snapshot().await.map_err(raft_error)?,
            Output::HandOver(to, reason) => self.hand_over_leadership(to, reason, work).await?,
            Output::CompareLines { bytes, within } => {
                let compared = reach::reaches_majority_within(formed, bytes, within);
                work.answers.push(compared.map(|are_faster| Ok(Input::LinesCompared { are_faster })).boxed());
            }
            Output::Purge(index) => formed.raft.trigger().purge_log(index.0).await.map_err(raft_error)?,
            Output::ReadBacklog(read) => {
                let items = backlog::read(formed, read);
                work.answers.push(async move { Ok(Input::BacklogRead(items.await?)) }.boxed());
            }
            Output::Upgrade => {
                let attempt = upgrade::when_due(formed);
                work.answers.push(attempt.map(|is_done| Ok(Input::UpgradeTried { is_done })).boxed());
            }
            Output::AskPeer(ticket, owner) => {
                let call = calls::finish(formed, owner);
                work.answers.push(call.map(move |answer| Ok(Input::PeerAnswered(ticket, answer))).boxed());
            }
            Output::ReadToEnd(ticket, serial) => {
                let read = tokio::time::timeout(
                    DRAIN_TIMEOUT,
                    self.sink
                        .finish_connection(serial)
                        .then(move |()| formed.member.inlet.wait_for_turns(serial, 0)),
                );
                let numbered = read.map(move |_| {
                    formed.member.empty_inlet();
                    Ok(Input::WasRead(ticket))
                });
                work.answers.push(numbered.boxed());
            }
            Output::Fail(Failure::Removed) => return Err(Error::Removed { node: formed.identity.node_id }),
            Output::Fail(Failure::StaleBoot { own, known }) => return Err(Error::StaleBoot { own, known }),
            // The wait may have been for this node's own file, and be over by now. The advice would then open a cluster that has an ACL.
            Output::Serving(Serving::AccessList)
                if self.gates.awaits_another_node(&formed.view.access.borrow()) =>
            {
                tracing::info!(
                    "another node of this new cluster names an ACL: start that node, or load a list with quartet acl load FILE, or \
                 continue without a list with quartet acl clear"
                )
            }
            // The state machine stops a node that has diverged.
            Output::Fail(Failure::Diverged(_)) => {}
            // `MemberHandle` has already performed these outputs while holding its lock.
            Output::Free(_)
            | Output::Live(_)
            | Output::Serving(_)
            | Output::CloseAll(_)
            | Output::EndPeerStreams
            | Output::WaitOver { .. }
            | Output::AskAgain(_)
            | Output::Notice(_) => {}
        }
        Ok(())
    }

    async fn hand_over_leadership(
        &self,
        to: NodeId,
        reason: HandOverReason,
        work: &mut Work<'_>,
    ) -> Result<(), Error> {
        let why = match reason {
            HandOverReason::Stuck => {
                "most nodes answer, but their requests or its entries do not arrive in time; check its disk, the network and its MTU"
            }
            HandOverReason::Unreachable => {
                "most nodes cannot call this one; check the firewall and the network"
            }
            HandOverReason::Slow => "this node is far slower; check its disk and processor",
            HandOverReason::Outranked => "this node is a witness, or not in the preferred site",
            HandOverReason::Sick => "this node has left service",
            HandOverReason::Full => "this node is short of disk, and does not reach a voter",
        };
        tracing::warn!("handing the leadership to {}: {why}", self.formed.view.name_of(to));
        if reason != HandOverReason::Stuck {
            self.formed.raft.trigger().transfer_leader(to.0).await.map_err(raft_error)?;
        }
        if reason != HandOverReason::Outranked {
            let successor = if reason == HandOverReason::Stuck { Some(to) } else { None };
            let task = tokio::spawn(calls::give_way(Arc::clone(&self.formed), successor));
            work.giving_way = Some(AbortOnDropHandle::new(task));
        }
        Ok(())
    }

    /// Stores a new boot number, under which this node joins again after the cluster has declared it down.
    async fn store_next_boot(&self) -> Result<Input<'static>, Error> {
        let next = Boot(self.formed.log.next_boot().await?);
        tracing::warn!(
            boot = next.0,
            "the cluster has declared this node down, which ended the connections of its clients; it joins again"
        );
        self.formed.peers.disk_judge.learn(Evidence::BootStored(next));
        self.formed.peers.peer_check.set_boot(next);
        Ok(Input::BootStored(next))
    }
}

fn raft_error(fatal: Fatal<TypeConfig>) -> Error {
    Error::Raft { why: fatal.to_string() }
}

/// Tells the check of peers that this node is registered, and how far it can trust its log.
fn update_peer_check_if_registered(formed: &Formed) {
    let Some(origin) = *formed.view.origin.borrow() else { return };
    let voters = formed.view.roster.read().voter_count();
    formed.peers.peer_check.set_registered(origin.boot, Trust::for_registered_node(voters, formed.led()));
}
