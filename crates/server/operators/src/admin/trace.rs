//! Streams the packets of one client to an operator, for `quartet trace`.

use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::{self, BoxStream};
use quartet_admin::exchanges::TraceLine;
use quartet_admin::sessions::{TraceHere, TracedPacket};
use quartet_admin::{Address, Error, Parts, Perform};
use tonic::Status;

use super::cluster::failed;
use super::service::{Service, refused};
use quartet_clients::trace::TraceEvent;

/// The pause before a trace is requested again from a node whose stream has ended.
const ASK_AGAIN: Duration = Duration::from_secs(1);

impl Perform<TraceHere> for Service {
    async fn perform(&self, request: TraceHere) -> Result<Parts<TracedPacket>, Status> {
        let trace = self.handle.context.traces.begin(request.client_id);
        let trace =
            trace.ok_or_else(|| refused("too many clients are traced already; end another quartet trace"))?;
        let packets = stream::unfold(trace, async |mut trace| {
            let TraceEvent { at, text, left_out } = trace.next().await?;
            Some((Ok(TracedPacket { at, text, left_out }), trace))
        });
        Ok(packets.boxed())
    }
}

impl Service {
    /// Traces the client on all members, and merges their output into one stream.
    ///
    /// # Errors
    /// Fails if a node declines, because it already runs too many traces.
    pub(crate) async fn trace_everywhere(
        &self,
        client_id: String,
    ) -> Result<BoxStream<'static, TraceLine>, Status> {
        let (nodes, request) = (self.nodes()?, TraceHere { client_id });
        let asked: Vec<_> = nodes.iter().map(|(_, address)| address.ask(request.clone())).collect();
        let mut streams = Vec::new();
        for (begun, (node, address)) in join_all(asked).await.into_iter().zip(nodes) {
            if let Err(error @ Error::Declined(_)) = begun {
                return Err(failed(&node, error));
            }
            let trace = RemoteTrace { address, request: request.clone(), packets: begun.ok() };
            let line = move |packet| TraceLine { node: node.clone(), packet };
            streams.push(stream::unfold(trace, RemoteTrace::next).map(line).boxed());
        }
        Ok(stream::select_all(streams).boxed())
    }
}

/// The packet trace from one node. It reconnects when the stream ends, as after a restart of the node.
struct RemoteTrace {
    address: Address,
    request: TraceHere,
    packets: Option<Parts<TracedPacket>>,
}

impl RemoteTrace {
    async fn next(mut self) -> Option<(TracedPacket, Self)> {
        loop {
            if let Some(mut packets) = self.packets.take() {
                let Some(Ok(packet)) = packets.next().await else {
                    let text =
                        "· the node no longer answers; its packets are missing until it is back".to_owned();
                    let TraceEvent { at, text, left_out } = TraceEvent::now(text);
                    return Some((TracedPacket { at, text, left_out }, self));
                };
                return Some((packet, Self { packets: Some(packets), ..self }));
            }
            tokio::time::sleep(ASK_AGAIN).await;
            self.packets = self.address.ask(self.request.clone()).await.ok();
        }
    }
}
