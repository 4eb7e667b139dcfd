//! Follows the packets of one client.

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

/// Pause before a node is asked again whose trace has ended.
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
    /// The lines of all members.
    ///
    /// # Errors
    /// A node refuses another trace.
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

/// The trace on one node, across its restarts.
struct RemoteTrace {
    address: Address,
    request: TraceHere,
    packets: Option<Parts<TracedPacket>>,
}

impl RemoteTrace {
    async fn next(mut self) -> Option<(TracedPacket, Self)> {
        loop {
            if let Some(packets) = &mut self.packets
                && let Some(Ok(packet)) = packets.next().await
            {
                return Some((packet, self));
            }
            tokio::time::sleep(ASK_AGAIN).await;
            self.packets = self.address.ask(self.request.clone()).await.ok();
        }
    }
}
