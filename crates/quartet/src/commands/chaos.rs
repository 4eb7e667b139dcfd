//! `quartet chaos`: runs the fault tests of the crate `quartet-chaos`, and gives that crate the means to start and inspect Quartet nodes.

use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use futures::future::BoxFuture;
use quartet_admin::Address;
use quartet_admin::nodes::GetMetrics;
use quartet_admin::sessions::FindSession;
use quartet_admin::streams::{AddStream, StreamValues};
use quartet_admin::tenants::{AddTenant, GetTenant, TenantFields};
use quartet_admin::work_queues::{AddWorkQueue, WorkValues};
use quartet_chaos::{
    Arguments, COLLECTED, COLLECTOR, Passage, QuartetBinary, SessionInspector, SessionRemains,
};
use quartet_cluster_port::key_connector::{file_of_account, make_key_of_account};
use quartet_edge::limits::open_files;
use quartet_operators::admin::address::with_shared_key;

/// How long a node may take to answer. It may still be catching up after a fault.
const ANSWER: Duration = Duration::from_secs(5);

/// The nodes run under this account, and so have its shared key.
fn address(node: SocketAddr) -> Address {
    with_shared_key(node.to_string(), Vec::from_iter(file_of_account()))
}

struct AdminService;

impl SessionInspector for AdminService {
    fn session<'a>(
        &'a self,
        node: SocketAddr,
        client_id: &'a str,
    ) -> BoxFuture<'a, Result<Option<SessionRemains>, String>> {
        Box::pin(async move {
            let request = FindSession { client_id: client_id.to_owned() };
            let reply = address(node).ask_within(request, ANSWER).await;
            let session = reply.map_err(|error| error.to_string())?.state;
            Ok(session.map(|session| SessionRemains {
                queued: session.queue.messages,
                handshakes: session.handshakes.len() as u64 + session.handshakes_left_out,
            }))
        })
    }

    fn add_tenant(&self, node: SocketAddr, name: String) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let node = address(node);
            // The tenant may exist already, if the answer to an earlier try was lost.
            if node.ask(GetTenant { name: name.clone() }).await.is_ok() {
                return Ok(());
            }
            let body = TenantFields { name, ..Default::default() };
            node.ask(AddTenant { body }).await.map(drop).map_err(|error| error.to_string())
        })
    }

    fn prepare(
        &self,
        node: SocketAddr,
        passage: Passage,
        tenant: Option<&str>,
    ) -> BoxFuture<'_, Result<(), String>> {
        let (name, filter) = match tenant {
            Some(tenant) => (format!("{tenant}:{COLLECTOR}"), format!("{tenant}/{COLLECTED}")),
            None => (COLLECTOR.to_owned(), COLLECTED.to_owned()),
        };
        Box::pin(async move {
            let node = address(node);
            match passage {
                Passage::Stream => node
                    .ask(AddStream {
                        name,
                        body: StreamValues {
                            filters: vec![filter],
                            keep: Some("7d".to_owned()),
                            maximum: None,
                        },
                    })
                    .await
                    .map(drop),
                Passage::Queue => {
                    let body = WorkValues {
                        filter: Some(filter),
                        key: Some("topic".to_owned()),
                        ..Default::default()
                    };
                    node.ask(AddWorkQueue { name, body }).await.map(drop)
                }
                Passage::Delay => Ok(()),
            }
            .map_err(|error| error.to_string())
        })
    }

    fn metrics(&self, node: SocketAddr) -> BoxFuture<'_, Result<String, String>> {
        Box::pin(async move {
            let reply = address(node).ask_within(GetMetrics {}, ANSWER).await;
            reply.map(|metrics| metrics.text).map_err(|error| error.to_string())
        })
    }
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    open_files::raise_limit();
    if arguments.targets.is_empty() && make_key_of_account().is_none() {
        // A usage error, because exit code 1 says that messages were lost.
        let text = "the nodes need a shared key in ~/.quartet.key; set HOME to a directory of your own\n";
        return Err(clap::Error::raw(clap::error::ErrorKind::Io, text).into());
    }
    let program = std::env::current_exe().context("the path of this program")?;
    Ok(quartet_chaos::run(arguments, QuartetBinary { program, inspector: Box::new(AdminService) }).await)
}
