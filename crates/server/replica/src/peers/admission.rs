//! Decides whether a peer's call is served. A process that this node has not met is called back first, to tell a restarted member from a
//! copy of its disk (`replica-core/processes.rs`).

use std::sync::Arc;

use futures::future::{BoxFuture, OptionFuture};
use futures::{FutureExt, future};
use quartet_broker::Boot;
use quartet_host::net::wait_for_name;
use quartet_raft_log::MemberRecord;
use quartet_replica_core::processes::{Admission, CallBack, Found, Recognition};
use tokio::time::Instant;
use tonic::{Request, Status};

use super::channels::{PeerChannels, Peers};
use super::hello;
use super::peer_identity::{PeerIdentity, PeerRefusal, named_address};
use super::proto::HelloResponse;

/// Ends when a caller is accepted, or refused.
pub(crate) type Admitting = BoxFuture<'static, Result<PeerIdentity, Status>>;

/// Checks the caller and the callee of `request`. An error refuses it at once, because of what it says about either.
pub(crate) fn begin_admission<T>(peers: &Arc<Peers>, request: &Request<T>) -> Result<Admitting, Status> {
    // In this order, so that a call for another node still shows where its caller is. Members that have swapped addresses meet that way.
    let admitting = begin_check_of_caller(peers, request)?;
    peers.check_callee(request.metadata())?;
    Ok(admitting)
}

fn begin_check_of_caller<T>(peers: &Arc<Peers>, request: &Request<T>) -> Result<Admitting, Status> {
    let (caller, recognition) = peers.identify(request.metadata(), request.extensions().get())?;
    // A node that is missing in the membership here has no address to call. It may be the one that brings the membership.
    let member = if recognition == Recognition::New { peers.member(caller.node) } else { None };
    let Some(member) = member else {
        peers.peer_check.accept(&caller);
        return Ok(future::ready(Ok(caller)).boxed());
    };
    let named = named_address(request.metadata()).map(str::to_owned);
    // The task outlives a caller that gives up, whose next call then finds the result.
    let task = tokio::spawn(call_back_and_admit(Arc::clone(peers), caller, member, named));
    Ok(task.map(|ended| ended.unwrap_or_else(|_| Err(Status::unavailable("this node is stopping")))).boxed())
}

async fn call_back_and_admit(
    peers: Arc<Peers>,
    mut caller: PeerIdentity,
    member: MemberRecord,
    named: Option<String>,
) -> Result<PeerIdentity, Status> {
    let channels = peers.channels(caller.node, &member)?;
    let known = channels.address.clone();
    let new = named.filter(|named| *named != known);
    let at_new = OptionFuture::from(new.as_ref().map(|new| hello::ask(&peers.config, &member.name, new)));
    let (at_known, at_new) = future::join(send_hello_to_known_address(&peers, &channels), at_new).await;
    if at_known.as_ref().is_some_and(|answer| !answer.is_from(caller.cluster_id, caller.node)) {
        peers.redial(caller.node);
    }
    let at_new = at_new.and_then(Result::ok);
    // The call may have waited for the network, while its process has registered elsewhere.
    for answer in at_known.iter().chain(&at_new) {
        if answer.incarnation == caller.process.incarnation && answer.registered_boot > 0 {
            caller.process.registered = Some(Boot(answer.registered_boot));
            peers.check_process(&caller)?;
        }
    }
    let found = CallBack {
        at_known_address: who_answered(&caller, at_known),
        at_new_address: who_answered(&caller, at_new),
        is_registered: caller.process.registered.is_some(),
    };
    let node = caller.node;
    match found.decide_admission() {
        Admission::Accept => {}
        Admission::AcceptMoved => peers.moved(node, &member.peer_address, &new.unwrap_or(known)),
        Admission::Copy => return Err(peers.refuse(PeerRefusal::Copy { node, original: known })),
        Admission::NotYet => {
            return Err(peers.refuse(PeerRefusal::NotFound { node, address: new.unwrap_or(known) }));
        }
    }
    peers.peer_check.accept(&caller);
    Ok(caller)
}

/// Uses the connection that is open, which still leads to the original if a clone has taken its host name.
async fn send_hello_to_known_address(peers: &Peers, channels: &PeerChannels) -> Option<HelloResponse> {
    wait_for_name(&channels.address).await;
    let asked = Instant::now();
    let answer = hello::ask_on(&peers.config, channels.control.clone()).await;
    // After a power cut at the other end, the first call only finds out that the connection is dead.
    if answer.is_err() && asked.elapsed() < hello::ANSWER {
        return hello::ask_on(&peers.config, channels.control.clone()).await.ok();
    }
    answer.ok()
}

fn who_answered(caller: &PeerIdentity, answer: Option<HelloResponse>) -> Found {
    match answer.filter(|answer| answer.is_from(caller.cluster_id, caller.node)) {
        Some(answer) if answer.incarnation == caller.process.incarnation => Found::Caller,
        Some(_) => Found::Another,
        None => Found::Nobody,
    }
}
