//! Serves the admin operations over gRPC on the cluster port. `cluster-port/caller.rs` has already rejected all callers but operators and
//! nodes.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::future::BoxFuture;
use quartet_admin::grpc::{self, CALLEE, FROM_NODE, LOGIN_NAME, SERVICE, Unchanged};
use quartet_admin::{Entry, Parts, Work};
use tokio_util::task::AbortOnDropHandle;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::metadata::MetadataMap;
use tonic::server::{Grpc, NamedService, ServerStreamingService};
use tonic::{Request, Response, Status};

use super::actor::Actor;
use super::{Service, TABLE};
use crate::logging::requests::{LoggedRequest, call_in_words};
use quartet_cluster_port::caller::{Caller, Connection};

/// The base size limit of a request in bytes, which is gRPC's default. Space for one MQTT message in JSON is added to it.
const LARGEST_REQUEST: usize = 4 << 20;

/// The worst-case size in JSON of one payload byte: a control character is escaped as six bytes.
const JSON_ESCAPE: usize = 6;

#[derive(Clone)]
pub(super) struct Server(pub(super) Arc<Service>);

impl NamedService for Server {
    const NAME: &str = SERVICE;
}

impl tonic::codegen::Service<http::Request<Body>> for Server {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let name = request.uri().path().splitn(3, '/').nth(2).unwrap_or_default();
        let call = Call { service: Arc::clone(&self.0), entry: TABLE.call(name) };
        let packet = self.0.handle.context.reloadable().any_connection().maximum_packet_size;
        let largest = LARGEST_REQUEST + JSON_ESCAPE * packet as usize;
        let answer = async move {
            Grpc::new(Unchanged).max_decoding_message_size(largest).server_streaming(call, request).await
        };
        // The cluster port's own thread also carries heartbeats, and on a small machine it is Raft's. A long list must not hold it up.
        let answer = AbortOnDropHandle::new(self.0.handle.operator_runtime.spawn(answer));
        Box::pin(async {
            Ok(answer.await.unwrap_or_else(|error| Status::internal(error.to_string()).into_http()))
        })
    }
}

struct Call {
    service: Arc<Service>,
    /// The operation, and whether the call is a dry run of it.
    entry: Option<(&'static Entry<Service>, bool)>,
}

impl ServerStreamingService<Bytes> for Call {
    type Response = Bytes;
    type ResponseStream = Parts<Bytes>;
    type Future = BoxFuture<'static, Result<Response<Parts<Bytes>>, Status>>;

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        let (service, entry) = (Arc::clone(&self.service), self.entry);
        Box::pin(async move {
            let Some((Entry { about, work: Work::Handler { grpc: perform, .. } }, is_dry_run)) = entry else {
                return Err(Status::unimplemented("this node has no such call"));
            };
            let (metadata, extensions, message) = request.into_parts();
            grpc::check_header(message.clone(), &service.cluster_id())?;
            check_callee(&metadata, &service)?;
            let actor = actor(extensions.get(), &metadata);
            let logged = (about.logged && !is_dry_run).then(|| {
                let what = call_in_words(&about.name, grpc::parameters(message.clone()).as_ref());
                LoggedRequest::begin(who(extensions.get(), actor.as_ref()), what)
            });
            if actor.is_some() {
                service.handle.replica.freshen().await;
            }
            let answer = Actor::run(actor, perform(&service, message, is_dry_run)).await;
            if let (Some(logged), Err(status)) = (logged, &answer) {
                logged.failed(status);
            }
            answer.map(Response::new)
        })
    }
}

/// Refuses a call that is meant for another member, as after an old answer of DNS.
fn check_callee(metadata: &MetadataMap, service: &Service) -> Result<(), Status> {
    let Some(named) = metadata.get_bin(CALLEE) else { return Ok(()) };
    let own = service.replica().status().name;
    if named.to_bytes().is_ok_and(|named| named == own) {
        return Ok(());
    }
    Err(Status::failed_precondition(format!(
        "{own} answers at the address of the called node; check DNS, and try again"
    )))
}

/// Identifies the operator who made a call. `None` if another node forwarded the call.
fn actor(connection: Option<&Connection>, metadata: &MetadataMap) -> Option<Actor> {
    let Connection { caller, from, .. } = connection?;
    let login =
        metadata.get_bin(LOGIN_NAME).and_then(|name| String::from_utf8(name.to_bytes().ok()?.into()).ok());
    let login = login.as_deref().unwrap_or("a command");
    Some(match caller {
        Caller::Certified { operator: Some(name), .. } => Actor::new(name, "certificate", *from, None),
        _ if metadata.contains_key(FROM_NODE) => return None,
        Caller::Certified { nodes, .. } => {
            Actor::new(&format!("{login}@{}", nodes.first()?), "node-certificate", *from, None)
        }
        // The shared key proves the right, but not the name.
        Caller::Unauthenticated | Caller::KeyHolder => Actor::new(login, "none", *from, None),
    })
}

/// The caller, for the log: the name in its certificate, or else the login name that it states.
fn who<'a>(connection: Option<&'a Connection>, actor: Option<&'a Actor>) -> &'a str {
    match connection.map(|connection| &connection.caller) {
        Some(Caller::Certified { nodes, operator }) => {
            operator.as_deref().or(nodes.first().map(String::as_str)).unwrap_or_default()
        }
        Some(Caller::Unauthenticated | Caller::KeyHolder) | None => {
            actor.map_or("another node", |actor| &actor.who)
        }
    }
}
