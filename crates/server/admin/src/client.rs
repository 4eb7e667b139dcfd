//! The admin client: sends an operation to a node, with the timeout that the table of operations specifies.

use std::error::Error as Cause;
use std::sync::Arc;
use std::sync::LazyLock;
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use nix::unistd::{Uid, User};
use quartet_host::net::{wait_for_any_name, wait_for_name};
use tonic::client::Grpc;
use tonic::metadata::MetadataValue;
use tonic::transport::{self, Channel, Endpoint};
use tonic::{Code, Request, Status};

use crate::grpc::{CALLEE, DRY_RUN, FROM_NODE, LOGIN_NAME, SERVICE, Unchanged, with_header};
use crate::row::{Parts, Row};
use crate::table::Operation;

/// The login name of the user who runs this command, for the audit trail. It is not taken from `USER`, which containers and cron do not
/// set.
static OWN_LOGIN: LazyLock<Option<String>> = LazyLock::new(|| {
    std::env::var("SUDO_USER").ok().or_else(|| Some(User::from_uid(Uid::current()).ok()??.name))
});

/// Maximum size of an answer, in bytes. Nodes truncate a session's lists of subscriptions and handshakes to stay below it.
const MAXIMUM_ANSWER: usize = 16 << 20;

/// Why a request to a node failed. Each message is worded to follow the node's name, as in "node-2 does not lead".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Nothing listens on the node's address.
    #[error("does not answer on {0}: connection refused (is its process running?)")]
    Refused(String),
    /// The node listens, but does not answer in time.
    #[error("does not answer on {0} within {1:?} (stopped, or too busy?)")]
    Silent(String, Duration),
    /// Another program, or an incompatible version of Quartet, listens on the address.
    #[error("does not answer on {0} as a quartet node does: {1}")]
    Foreign(String, String),
    /// The node requires TLS, and the request was sent without it.
    #[error(
        "speaks TLS on {0}: show it a certificate with --certificate, --key and --authority (quartet cert operator NAME \
         makes one), or take a node's with --config FILE"
    )]
    Tls(String),
    /// The request was sent with TLS, but the node does not use TLS.
    #[error("speaks no TLS on {0}: ask it without --certificate, --key and --authority")]
    NoTls(String),
    /// The node's certificate was refused.
    #[error(
        "has a certificate on {0} that is refused: {1}; is --authority the one that signed for this cluster's nodes?"
    )]
    Untrusted(String, String),
    /// The node refuses the caller's certificate.
    #[error(
        "refuses our certificate on {0}: {1}; quartet cert show FILE tells who signed it and until when it holds"
    )]
    CertificateRefused(String, String),
    /// The node has no TLS, and the caller lacks its shared key. The text says what to do.
    #[error("asks for its shared key on {0}: {1}")]
    SharedKey(String, String),
    /// The node answers, but is not the leader.
    #[error("does not lead")]
    NotLeader,
    /// Something that the request names does not exist, such as a session or a new member. The text says what.
    #[error("{0}")]
    Absent(String),
    /// The node refuses. The text says why.
    #[error("refuses: {0}")]
    Declined(String),
    /// The node could not finish, and the result is unknown. The text says why.
    #[error("cannot finish: {0}")]
    Unfinished(String),
    /// The node's release is older than the operation.
    #[error("does not know this command: it needs {} on that node; upgrade it first", env!("CARGO_PKG_VERSION"))]
    Older,
    /// The node runs this release, which is older than the oldest that commands and nodes work with.
    #[error(
        "runs {0}, which is too old: stop all nodes and replace the program on each, or upgrade them to 0.8.0 first"
    )]
    TooOld(String),
    /// The node at a member's address belongs to another cluster.
    #[error("belongs to another cluster, {0}: clients that reach both lose messages or get them twice")]
    OtherCluster(String),
    /// Another member answers at this member's address.
    #[error("does not answer on {0}, but {1} does: check their addresses and DNS")]
    AnotherNode(String, String),
    /// The address is not a valid `host:port`.
    #[error("cannot be asked: {0:?} is no host:port")]
    Address(String),
}

/// Connects to nodes, and proves a certificate or a shared key there.
pub trait Dial: Send + Sync {
    /// Opens a connection.
    fn connect(&self, endpoint: Endpoint) -> BoxFuture<'static, Result<Channel, transport::Error>>;

    /// Converts a failed handshake with `address`, or a failed check of the node's proof, into an `Error`.
    fn explain(&self, address: &str, cause: &(dyn Cause + 'static)) -> Error;
}

/// A node's `host:port`, and what to prove there.
#[derive(Clone)]
pub struct Address {
    at: String,
    dial: Option<Arc<dyn Dial>>,
    cluster_id: String,
    is_for_node: bool,
    callee: Option<String>,
    least_timeout: Duration,
}

impl Address {
    /// Creates the address of a node without anything to prove there. Only a cluster below version 9 answers that.
    pub fn plain(at: impl Into<String>) -> Self {
        Self {
            at: at.into(),
            dial: None,
            cluster_id: String::new(),
            is_for_node: false,
            callee: None,
            least_timeout: Duration::ZERO,
        }
    }

    /// Returns this address, to be dialled with a certificate or a shared key.
    pub fn with_dial(self, dial: impl Dial + 'static) -> Self {
        Self { dial: Some(Arc::new(dial)), ..self }
    }

    /// Marks requests to this address as sent by another node. Such forwarded requests are already in the audit trail.
    #[must_use]
    pub fn for_node(self) -> Self {
        Self { is_for_node: true, ..self }
    }

    /// Returns this address with a minimum timeout, which overrides any shorter timeout of an operation.
    #[must_use]
    pub fn with_least_timeout(self, least_timeout: Duration) -> Self {
        Self { least_timeout, ..self }
    }

    /// Returns the address of another node of the same cluster, at `at`, reusing this certificate or key.
    pub fn beside(&self, at: String) -> Self {
        Self { at, callee: None, ..self.clone() }
    }

    /// Like [`beside`](Self::beside), for requests that only the member `name` may answer.
    pub fn of_member(&self, name: &str, at: &str) -> Self {
        Self { at: at.to_owned(), callee: Some(name.to_owned()), ..self.clone() }
    }

    /// Returns this address with a cluster id. The node must refuse requests unless it belongs to that cluster.
    pub fn in_cluster(&self, cluster_id: &str) -> Self {
        Self { cluster_id: cluster_id.to_owned(), ..self.clone() }
    }

    /// Sends an operation to the node, and returns its answer.
    ///
    /// # Errors
    /// Fails if the node is unreachable, times out, or rejects the request.
    pub async fn ask<O: Operation>(&self, request: O) -> Result<O::Answer, Error> {
        self.ask_by_ref(&request).await
    }

    /// Like `ask`, for a request that the caller may send again.
    ///
    /// # Errors
    /// Fails if the node is unreachable, times out, or rejects the request.
    pub fn ask_by_ref<O: Operation>(
        &self,
        request: &O,
    ) -> impl Future<Output = Result<O::Answer, Error>> + use<'_, O> {
        self.send::<O>(
            self.encode(request),
            request.is_dry_run(),
            O::row().about.within.max(self.least_timeout),
        )
    }

    /// Like `ask`, with a given timeout. For a streamed answer, the timeout applies only until the stream begins.
    ///
    /// # Errors
    /// Fails if the node is unreachable, times out, or rejects the request.
    pub async fn ask_within<O: Operation>(&self, request: O, within: Duration) -> Result<O::Answer, Error> {
        self.send::<O>(self.encode(&request), request.is_dry_run(), within).await
    }

    /// Waits for DNS before a round of [`ask_at_once`](Self::ask_at_once).
    pub(crate) async fn wait_for_any(addresses: impl IntoIterator<Item = &Self>) {
        wait_for_any_name(&Vec::from_iter(addresses.into_iter().map(|address| address.at.clone()))).await;
    }

    /// Like `ask`, but a slow DNS look-up counts as silence.
    pub(crate) async fn ask_at_once<O: Operation>(&self, request: O) -> Result<O::Answer, Error> {
        let within = O::row().about.within.max(self.least_timeout);
        self.send_at_once::<O>(self.encode(&request), request.is_dry_run(), within).await
    }

    fn encode<O: Operation>(&self, request: &O) -> Bytes {
        with_header(&self.cluster_id, &(O::row().wire.write_request)(request))
    }

    async fn send<O: Operation>(
        &self,
        message: Bytes,
        is_dry_run: bool,
        within: Duration,
    ) -> Result<O::Answer, Error> {
        wait_for_name(&self.at).await;
        self.send_at_once::<O>(message, is_dry_run, within).await
    }

    async fn send_at_once<O: Operation>(
        &self,
        message: Bytes,
        is_dry_run: bool,
        within: Duration,
    ) -> Result<O::Answer, Error> {
        let Row { about, wire, .. } = O::row();
        let name = if is_dry_run { format!("{DRY_RUN}{}", about.name) } else { about.name };
        let answer = async {
            let parts = call(self.connect(within).await?, &name, self.request(message)).await;
            let answer = async { (wire.read_answer)(parts?).await };
            answer.await.map_err(|status| self.refusal(&status, wire.is_json || is_dry_run, within))
        };
        match tokio::time::timeout(within, answer).await {
            Ok(answer) => answer,
            Err(_) => Err(Error::Silent(self.at.clone(), within)),
        }
    }

    fn request(&self, message: Bytes) -> Request<Bytes> {
        let mut request = Request::new(message);
        if let Some(name) = &self.callee {
            request.metadata_mut().insert_bin(CALLEE, MetadataValue::from_bytes(name.as_bytes()));
        }
        if self.is_for_node {
            request.metadata_mut().insert(FROM_NODE, MetadataValue::from_static("1"));
        } else if let Some(name) = &*OWN_LOGIN {
            request.metadata_mut().insert_bin(LOGIN_NAME, MetadataValue::from_bytes(name.as_bytes()));
        }
        request
    }

    async fn connect(&self, within: Duration) -> Result<Channel, Error> {
        let endpoint =
            Endpoint::from_shared(format!("http://{self}")).map_err(|_| Error::Address(self.at.clone()))?;
        let channel = match &self.dial {
            None => quartet_host::grpc::connect(endpoint.connect_timeout(within)).await,
            Some(dial) => dial.connect(endpoint.connect_timeout(within)).await,
        };
        channel.map_err(|error| self.unreachable(within, &error))
    }

    /// Classifies a failed connection attempt by its underlying `io::Error`, which two layers of transport errors wrap.
    fn unreachable(&self, within: Duration, error: &(dyn Cause + 'static)) -> Error {
        let (at, io) = (self.at.clone(), error.downcast_ref::<io::Error>());
        match (
            io.map(io::Error::kind),
            io.and_then(io::Error::get_ref).zip(self.dial.as_ref()),
            error.source(),
        ) {
            (Some(io::ErrorKind::ConnectionRefused), ..) => Error::Refused(at),
            (Some(io::ErrorKind::TimedOut), ..) => Error::Silent(at, within),
            (_, Some((cause, dial)), _) => dial.explain(&at, cause),
            (_, None, Some(cause)) => self.unreachable(within, cause),
            (_, None, None) => Error::Foreign(at, error.to_string()),
        }
    }

    fn refusal(&self, status: &Status, is_json: bool, within: Duration) -> Error {
        let (at, why) = (self.at.clone(), status.message().to_owned());
        match status.code() {
            Code::DeadlineExceeded | Code::Cancelled => Error::Silent(at, within),
            // Without a source, the status is not a transport error: the node itself reports that another node is unavailable.
            Code::Unavailable if is_json && status.source().is_none() => Error::Unfinished(why),
            Code::Unavailable => Error::Refused(at),
            Code::Aborted => Error::NotLeader,
            Code::NotFound => Error::Absent(why),
            Code::InvalidArgument | Code::FailedPrecondition | Code::PermissionDenied => Error::Declined(why),
            Code::OutOfRange | Code::ResourceExhausted if is_json => Error::Declined(why),
            // The node does not know the operation. For a protobuf call, a status with a message means a version mismatch instead.
            Code::Unimplemented if is_json || status.message().is_empty() => Error::Older,
            _ => Error::Foreign(at, why),
        }
    }
}

async fn call(channel: Channel, name: &str, request: Request<Bytes>) -> Result<Parts<Bytes>, Status> {
    let mut client = Grpc::new(channel).max_decoding_message_size(MAXIMUM_ANSWER);
    client.ready().await.map_err(|error| Status::unknown(error.to_string()))?;
    let path = format!("/{SERVICE}/{name}").parse().expect("the names of the table are words");
    Ok(client.server_streaming(request, path, Unchanged).await?.into_inner().boxed())
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.at)
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.at)
    }
}
