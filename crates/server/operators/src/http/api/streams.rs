//! Long-running responses: backups, packet traces, and MQTT over WebSocket.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures::stream::{self, StreamExt};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use quartet_admin::Perform;
use quartet_admin::exchanges::TraceClient;
use quartet_admin::nodes::Backup;
use quartet_websocket::{Origins, UpgradeRules, answer_upgrade};
use serde_json::json;
use tokio::io::copy;
use tokio::net::UnixStream;
use tokio::sync::Semaphore;
use tokio::time::sleep;
use tonic::Status;

use super::Requester;
use super::sign_in::SignIns;
use crate::admin::Service;
use crate::http::answer::Answer;
use quartet_clients::connection_task::over_http::{self, HttpLogin};
use quartet_metrics::ProtocolLabel;

/// The maximum number of open traces and WebSockets. It is a quarter of the HTTP port's own connections, so that probes can always connect.
const MAXIMUM_OPEN: usize = 16;
/// How often the credential of an open trace or WebSocket is checked again. A trace also sends an empty line at this interval, to detect a
/// reader that is gone.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Streams {
    admin: Arc<Service>,
    sign_ins: Arc<SignIns>,
    places: Arc<Semaphore>,
    clients: tokio::runtime::Handle,
}

impl Streams {
    pub(super) fn new(admin: Arc<Service>, sign_ins: Arc<SignIns>) -> Self {
        Self {
            admin,
            sign_ins,
            places: Arc::new(Semaphore::new(MAXIMUM_OPEN)),
            clients: tokio::runtime::Handle::current(),
        }
    }

    /// Streams a backup. The response starts only once the first part is ready, so that an earlier failure can still be returned as an HTTP
    /// error.
    pub(super) async fn backup(&self) -> Result<Answer, Status> {
        let mut parts = self.admin.perform(Backup { will_confirm: false }).await?;
        let first = parts.next().await.transpose()?;
        let all = stream::iter(first.map(Ok)).chain(parts);
        Ok(Answer::stream("application/octet-stream", all.map(|part| part.map(|part| part.content)).boxed()))
    }

    /// Streams one line of JSON for each MQTT packet of a client.
    pub(super) async fn trace(
        &self,
        requester: Requester,
        TraceClient { client_id }: TraceClient,
    ) -> Result<Answer, Status> {
        if client_id.is_empty() {
            return Err(Status::invalid_argument("client_id is missing"));
        }
        let allowed = self.while_allowed(requester)?;
        let lines = self.admin.trace_everywhere(client_id).await?.map(|line| json!(line).to_string());
        let pauses = stream::once(async {}).chain(stream::repeat(CHECK_INTERVAL).then(sleep));
        let all = stream::select(lines, pauses.map(|()| String::new())).take_until(allowed);
        Ok(Answer::stream("application/x-ndjson", all.map(|line| Ok(Bytes::from(line + "\n"))).boxed()))
    }

    /// Upgrades to a WebSocket, and passes its bytes to and from a connection task.
    pub(super) fn mqtt(&self, requester: Requester, mut http: Request<Body>) -> Result<Answer, Status> {
        let upgraded = hyper::upgrade::on(&mut http);
        // Allow any origin here: it was already checked when the request's cookie was authenticated.
        let rules = UpgradeRules { path: None, origins: &Origins::Any, local_port: None, forwarded: false };
        let (response, _) = answer_upgrade(&http.map(drop), &rules)
            .map_err(|why| Status::invalid_argument(why.to_string()))?;
        let login = HttpLogin::of_operator(&requester.operator)?;
        let address = requester.peer.address;
        let allowed = self.while_allowed(requester)?;
        let _clients = self.clients.enter();
        let mut task = self.connect(login, address, ProtocolLabel::WebSocket)?;
        tokio::spawn(async move {
            let Ok(upgraded) = upgraded.await else { return };
            let ((mut from_page, mut to_page), (mut from_task, mut to_task)) =
                (tokio::io::split(TokioIo::new(upgraded)), task.split());
            tokio::select! {
                _ = copy(&mut from_page, &mut to_task) => {}
                _ = copy(&mut from_task, &mut to_page) => {}
                () = allowed => {}
            }
        });
        let switch = Answer::empty(StatusCode::SWITCHING_PROTOCOLS);
        Ok(response.headers().iter().fold(switch, |answer, (name, value)| answer.with(name.clone(), value)))
    }

    /// Starts a connection task among the clients, and returns the socket that leads to it.
    pub(super) fn connect(
        &self,
        login: HttpLogin,
        address: SocketAddr,
        protocol: ProtocolLabel,
    ) -> io::Result<UnixStream> {
        let socket = {
            let _clients = self.clients.enter();
            over_http::spawn(&self.admin.handle.context, login, address, protocol)?
        };
        UnixStream::from_std(socket)
    }

    /// Takes one of the `MAXIMUM_OPEN` slots. The returned future holds it, and completes when the credential becomes invalid or its role
    /// changes.
    fn while_allowed(&self, requester: Requester) -> Result<impl Future<Output = ()> + use<>, Status> {
        let place = Arc::clone(&self.places).try_acquire_owned().map_err(|_| {
            Status::resource_exhausted(format!(
                "{MAXIMUM_OPEN} traces and WebSockets are open on this node; end one"
            ))
        })?;
        let sign_ins = Arc::clone(&self.sign_ins);
        Ok(async move {
            while let Ok(Some(now)) = sign_ins.operator(&requester.credential).await
                && now.role == requester.operator.role
            {
                sleep(CHECK_INTERVAL).await;
            }
            drop(place);
        })
    }
}
