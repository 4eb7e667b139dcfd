//! Stops a node: gracefully when a stop is requested, and at once after a failure.
//!
//! ```text
//!   unready, clients served as before ─► no accepts ─► leadership handed over
//!     ─► clients finish their handshakes and get DISCONNECT, in slices ─► end of this boot committed ─► gRPC closed
//! ```
//! Safety does not depend on these steps: committed entries survive a kill at any moment. They spare the other nodes an election and the
//! time-out for a silent node, and spare clients a handshake that crosses a reconnect. The node stays a member of the cluster.

use std::time::Duration;

use quartet_connection::StopReason;

use crate::systemd::{self, Notification};
use quartet_clients::context::ClientContext;
use quartet_cluster_port::GrpcServer;
use quartet_operators::life::{Life, Phase};

/// How long clients have to receive their last bytes. A client that does not read must not delay the stop.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The number of clients that are disconnected in one batch during a shutdown.
const SLICE: usize = 100;

/// The pause between two batches of disconnects. This gives ten thousand clients a second, whose reconnects the other nodes can handle
/// without falling behind (each CONNECT goes through the Raft log).
const SLICE_INTERVAL: Duration = Duration::from_millis(10);

/// Disconnecting clients may take at most `1 / PACE_SHARE` of the shutdown timeout. The batches are enlarged to fit.
const PACE_SHARE: u32 = 3;

/// Clients wait at most `1 / HAND_OVER_SHARE` of the shutdown timeout for a new leader.
const HAND_OVER_SHARE: u32 = 5;

/// Reports the node as not ready, and serves clients as before until balancers have noticed.
pub(crate) async fn let_balancers_notice(context: &ClientContext, life: &Life) {
    life.enter(Phase::Draining);
    systemd::notify(Notification::Stopping);
    let wait = context.reloadable().drain_wait;
    if !wait.is_zero() {
        tracing::info!(
            "draining: not ready any more; clients are served for {} s more, until balancers have noticed",
            wait.as_secs_f32()
        );
        tokio::time::sleep(wait).await;
    }
}

/// Shuts a node down gracefully. Its listeners must already be closed.
pub(crate) async fn in_order(context: &ClientContext, grpc: GrpcServer) {
    tracing::info!(
        connections = context.metrics.connections(),
        "handing over leadership and closing client connections"
    );
    let steps = async {
        // Transfer leadership first, so that the cluster continues under another leader while clients are disconnected.
        // The wait is short, since the other nodes may have stopped. The replica's shutdown tries again.
        let limit = context.reloadable().shutdown_timeout / HAND_OVER_SHARE;
        let hand_over = async {
            tokio::time::timeout(limit, context.replica.transfer_leadership()).await.ok();
            disconnect_clients(context).await;
        };
        tokio::select! {
            () = hand_over => {}
            () = context.replica.wait_until_majority_is_gone() => {}
        }
        close_clients(context, StopReason::ServerStopping).await;
        // Close gRPC last: peers must be able to reach this node until the end of its boot (this run of the process) is committed.
        context.replica.shutdown().await;
        grpc.close().await;
    };
    in_time(context, steps).await;
}

/// Closes the clients of a node whose replica has failed.
pub(crate) async fn after_failure(context: &ClientContext) {
    let steps = async {
        close_clients(context, StopReason::NotServing).await;
        context.replica.abort().await;
    };
    in_time(context, steps).await;
}

/// Runs the steps for at most the shutdown time-out: a failed disk may block them.
async fn in_time(context: &ClientContext, steps: impl Future<Output = ()>) {
    let most = context.reloadable().shutdown_timeout;
    if tokio::time::timeout(most, steps).await.is_err() {
        tracing::warn!("the stop did not finish within {} s; the process ends now", most.as_secs_f32());
    }
}

/// Disconnects clients in batches, so that they do not all reconnect to the other nodes at once.
async fn disconnect_clients(context: &ClientContext) {
    let serials = context.mailboxes.serials();
    let steps = (context.reloadable().shutdown_timeout / PACE_SHARE).as_millis() / SLICE_INTERVAL.as_millis();
    let steps = usize::try_from(steps).unwrap_or(usize::MAX).max(1);
    let slice = SLICE.max(serials.len().div_ceil(steps));
    let mut slices = serials.chunks(slice).peekable();
    while let Some(slice) = slices.next() {
        context.mailboxes.wind_down(slice);
        if slices.peek().is_some() {
            tokio::time::sleep(SLICE_INTERVAL).await;
        }
    }
    context.tasks.close();
    tokio::time::timeout(context.reloadable().wind_down_timeout(), context.tasks.wait()).await.ok();
}

async fn close_clients(context: &ClientContext, stop: StopReason) {
    context.mailboxes.stop_all(stop);
    // Stop again with `ServerStopping`, because that reason also closes clients whose CONNECT is still waiting to be admitted.
    context.mailboxes.stop_all(StopReason::ServerStopping);
    context.tasks.close();
    if tokio::time::timeout(DISCONNECT_TIMEOUT, context.tasks.wait()).await.is_err() {
        tracing::warn!(
            connections = context.metrics.connections(),
            "some clients were closed without a DISCONNECT"
        );
    }
}
