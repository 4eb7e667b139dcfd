//! Accepts client sockets and starts a task for each.
//!
//! At the connection limit, the listener stops accepting until a connection ends, and new clients wait in the kernel's listen backlog. It
//! also pauses when file descriptors or memory run out.

mod keepalive;
pub(crate) mod tcp;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;

use crate::connection_task;
use crate::context::ClientContext;
use quartet_edge::listener::refusals::RefusedAt;
use quartet_edge::listener::{Network, OpenListener};
use quartet_edge::transport::ClientSocket;
use quartet_metrics::ProxyRefused;
use tcp::TcpAcceptor;

/// Pause after a failed accept: long enough for resources to be freed, short enough for waiting clients.
const PAUSE: Duration = Duration::from_millis(100);

/// Accepts client connections on one socket until the future is dropped. Each gets the rules that `rules` has at that moment.
pub(crate) async fn accept(
    mut acceptor: TcpAcceptor,
    rules: Arc<ArcSwap<OpenListener>>,
    context: Arc<ClientContext>,
) {
    let connections = &context.places.free;
    acceptor.set_keepalive(context.limits.tcp_keepalive);
    loop {
        let permit = match Arc::clone(connections).try_acquire_owned() {
            Ok(permit) => permit,
            Err(_) => {
                context.metrics.limit_reached("maximum_connections");
                let freed = Arc::clone(connections).acquire_owned();
                let Ok(permit) = context.rejections.while_full(freed).await else { return };
                permit
            }
        };
        let accepted = acceptor.accept(&context.replica).await;
        let entrance = rules.load_full();
        match accepted {
            Ok((_, peer)) if !may_connect(entrance.listener.proxies.as_deref(), peer) => {
                context.metrics.edge.proxy_refused(ProxyRefused::Untrusted);
                entrance.note_refusal(RefusedAt::Address, peer);
                tracing::debug!(%peer, "closed: the peer is not in the trusted_proxies of this listener");
            }
            Ok((socket, peer)) => {
                // Disable Nagle's algorithm, so that small packets are sent immediately.
                if let Err(error) = socket.set_nodelay(true) {
                    tracing::debug!("tcp_nodelay: {error}");
                }
                let socket = ClientSocket::new(socket, context.memory.unsent_limit(context.places.taken()));
                connection_task::spawn(&context, entrance, socket, peer, permit, acceptor.backlog_empty_at);
            }
            Err(error) => {
                context.metrics.accept_failures.inc();
                tracing::warn!(
                    "a listener cannot accept connections: {error}; trying again in {} ms",
                    PAUSE.as_millis()
                );
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// Whether this peer may connect: any, or only the trusted proxies if the listener has some.
fn may_connect(proxies: Option<&[Network]>, peer: SocketAddr) -> bool {
    proxies.is_none_or(|proxies| proxies.iter().any(|network| network.contains(peer.ip())))
}
