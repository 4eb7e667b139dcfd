//! openraft's calls between servers, as messages of the simulated network.

use std::fmt::Debug;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::channel::mpsc;
use futures::{FutureExt, StreamExt};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::type_config::alias::VoteOf;
use openraft::{AsyncRuntime, EmptyNode};
use quartet_broker::NodeId;

use crate::raft::rules::install_snapshot;
use crate::raft::runtime::VirtualRuntime;
use crate::raft::storage::{RaftSnapshot, Storage};
use crate::raft::{Envelope, Raft, SimulatedTypes};
use crate::snapshot::Snapshot;

/// The timeout of an RPC between servers, which is a few clock ticks of the simulation.
const PATIENCE: Duration = Duration::from_millis(100);

type Answer<T> = Result<T, RPCError<SimulatedTypes>>;

/// The RPC client with which one Raft server calls another.
pub(super) struct Caller {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) own: Storage,
}

impl Caller {
    /// Sends a request, and returns the first response. The other server runs `serve` for every copy that the network delivers.
    async fn call<Q, A, E, F>(&self, request: Q, serve: fn(Raft, Q) -> F) -> Answer<A>
    where
        Q: Clone + Debug + Send + Sync + 'static,
        A: Debug + Send + 'static,
        F: Future<Output = Result<A, E>> + Send + 'static,
    {
        let (from, to, (back, mut answers)) = (self.from, self.to, mpsc::unbounded());
        // Pass on only a clone of the sender, so that the channel stays open and a lost message shows only as a timeout.
        let (request, caller) = (Arc::new(request), back.clone());
        self.own.lock().news.sent.push(Envelope {
            from,
            to,
            content: request.clone(),
            arrive: Arc::new(move |raft, there| {
                let caller = caller.clone();
                let reply = move |answer: A| {
                    let answer = Arc::new(Mutex::new(Some(answer)));
                    let content = answer.clone();
                    let arrive = move |_, _| {
                        answer.lock().ok().and_then(|mut answer| caller.unbounded_send(answer.take()?).ok());
                        async {}.boxed()
                    };
                    there.lock().news.sent.push(Envelope {
                        from: to,
                        to: from,
                        content,
                        arrive: Arc::new(arrive),
                    });
                };
                serve(raft, Q::clone(&request)).map(|answer| answer.map_or((), reply)).boxed()
            }),
        });
        let answer = VirtualRuntime::timeout(PATIENCE, answers.next()).await.ok().flatten();
        answer.ok_or_else(|| RPCError::Network(NetworkError::new(&io::Error::other("no answer"))))
    }
}

impl RaftNetworkFactory<SimulatedTypes> for Caller {
    type Network = Self;

    async fn new_client(&mut self, target: u64, _: &EmptyNode) -> Self {
        Self { from: self.from, to: NodeId(target), own: self.own.clone() }
    }
}

impl RaftNetworkV2<SimulatedTypes> for Caller {
    type SnapshotData = Snapshot;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<SimulatedTypes>,
        _: RPCOption,
    ) -> Answer<AppendResult<SimulatedTypes>> {
        self.call(request, |raft, request| async move { raft.append_entries(request).await }).await
    }

    async fn vote(
        &mut self,
        request: VoteRequest<SimulatedTypes>,
        _: RPCOption,
    ) -> Answer<VoteResponse<SimulatedTypes>> {
        self.call(request, |raft, request| async move { raft.vote(request).await }).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<SimulatedTypes>,
        _: RPCOption,
    ) -> Answer<VoteResponse<SimulatedTypes>> {
        self.call(request, |raft, request| async move { raft.pre_vote(request).await }).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<SimulatedTypes>,
        checkpoint: RaftSnapshot,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<SimulatedTypes>, StreamingError<SimulatedTypes>> {
        let request = (vote, checkpoint.meta, checkpoint.snapshot);
        Ok(self
            .call(request, |raft, (vote, meta, snapshot)| async move {
                install_snapshot(&raft, vote, RaftSnapshot { meta, snapshot }).await
            })
            .await?)
    }
}
