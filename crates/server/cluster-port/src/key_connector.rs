//! Opens connections to a cluster port without TLS, for other nodes and for CLI commands, and proves the shared key there.
//!
//! Until cluster version 9 the other side may be of an earlier release, or still have another key. Then the connector calls once more, and
//! proves nothing.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use hyper_util::rt::TokioIo;
use nix::unistd::{Uid, User};
use quartet_admin::Error;
use quartet_host::net::TcpStream;
use quartet_replica::shared_key::{HIDDEN, NodeKey, SharedKey};
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;
use tonic::codegen::Service;
use tonic::codegen::http::uri::{Authority, Uri};
use tonic::transport::{self, Channel, Endpoint};

use super::proof::{self, Found};
use super::refusal::LogThrottle;

/// A connection on which both sides have proved the key, or one on which neither has.
type Stream = Either<Box<TlsStream<TcpStream>>, TcpStream>;

/// Opens connections with a shared key.
#[derive(Clone, Debug)]
pub struct KeyConnector {
    keys: Keys,
    /// Set once a node has proved the key and said that it admits nobody else. Then no member of its cluster has a reason to prove nothing.
    has_met_closed_port: Arc<AtomicBool>,
    /// The node that a peer calls, for the log.
    callee: Option<String>,
    log: Arc<LogThrottle>,
}

#[derive(Clone, Debug)]
enum Keys {
    OfNode(Arc<NodeKey>),
    /// They are read for each connection, because a command may begin before its node has made the key.
    InFiles(Arc<[PathBuf]>),
}

/// Why a port cannot be used with a shared key.
#[derive(Debug, thiserror::Error)]
enum Mismatch {
    #[error("it has another shared key; {0}")]
    OtherKey(String),
    #[error("it proves no shared key, so it is no node of this cluster, or runs a release before 0.9.0")]
    NoProof,
    #[error("it speaks TLS; give this node certificate, key and authority under [cluster]")]
    Tls,
    #[error("it has closed the connection")]
    Closed,
    #[error("another program listens there")]
    Foreign,
}

impl KeyConnector {
    /// For a running node.
    pub fn of_node(key: Arc<NodeKey>) -> Self {
        Self::new(Keys::OfNode(key))
    }

    /// For a command, which uses whichever of these files has the node's key.
    pub fn of_files(files: Vec<PathBuf>) -> Self {
        Self::new(Keys::InFiles(files.into()))
    }

    fn new(keys: Keys) -> Self {
        Self { keys, has_met_closed_port: Arc::default(), callee: None, log: Arc::default() }
    }

    async fn open(&self, address: &str) -> io::Result<Stream> {
        let socket = TcpStream::connect_to_node(address).await?;
        let found = proof::call(socket, &self.keys.read()).await?;
        let mismatch = match found {
            Found::SameKey { stream, admits_unproved } => {
                self.has_met_closed_port.fetch_or(!admits_unproved, Ordering::Relaxed);
                return Ok(Either::Left(stream));
            }
            Found::NoProof | Found::Nothing | Found::OtherKey { admits_unproved: true }
                if self.may_prove_nothing() =>
            {
                return TcpStream::connect_to_node(address).await.map(Either::Right);
            }
            Found::OtherKey { .. } => Mismatch::OtherKey(self.keys.advice()),
            // A node that is down is reported elsewhere.
            Found::Nothing => return Err(io::Error::other(Mismatch::Closed)),
            Found::NoProof => Mismatch::NoProof,
            Found::Tls => Mismatch::Tls,
            Found::Foreign => Mismatch::Foreign,
        };
        if let Some(callee) = &self.callee {
            self.log.tell(|| tracing::warn!("no connection to {callee} at {address}: {mismatch}"));
        }
        Err(io::Error::other(mismatch))
    }

    fn may_prove_nothing(&self) -> bool {
        match &self.keys {
            Keys::OfNode(key) => key.calls_unproved(),
            Keys::InFiles(_) => !self.has_met_closed_port.load(Ordering::Relaxed),
        }
    }
}

impl Keys {
    fn read(&self) -> Vec<SharedKey> {
        match self {
            Self::OfNode(key) => vec![key.key()],
            Self::InFiles(files) => files.iter().filter_map(|file| SharedKey::read(file).ok()).collect(),
        }
    }

    /// What to do about a node that has proved none of the keys.
    fn advice(&self) -> String {
        const FLAG: &str = "run the command as the node's user (sudo -u quartet), or name a copy of the node's file with --shared-key FILE";
        let files = match self {
            Self::OfNode(key) => {
                let file = key.place_for_a_copy();
                return format!(
                    "all nodes need the same file, which on the calling node is {}",
                    file.display()
                );
            }
            Self::InFiles(files) => Vec::from_iter(files.iter().filter(|file| file.exists())),
        };
        if let Some(fault) = files.iter().find_map(|file| SharedKey::read(file).err()) {
            return fault.to_string();
        }
        match files.first() {
            Some(file) => format!("{} has another; {FLAG}", file.display()),
            None => format!("this command has found none; {FLAG}"),
        }
    }
}

impl Service<Uri> for KeyConnector {
    type Response = TokioIo<Stream>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move {
            connector.open(uri.authority().map_or("", Authority::as_str)).await.map(TokioIo::new)
        })
    }
}

impl quartet_replica::Dial for KeyConnector {
    fn channel(&self, endpoint: &Endpoint, name: &str) -> Channel {
        endpoint.connect_with_connector_lazy(Self { callee: Some(name.to_owned()), ..self.clone() })
    }
}

impl quartet_admin::Dial for KeyConnector {
    fn connect(&self, endpoint: Endpoint) -> BoxFuture<'static, Result<Channel, transport::Error>> {
        let connector = self.clone();
        Box::pin(async move { endpoint.connect_with_connector(connector).await })
    }

    fn explain(&self, address: &str, cause: &(dyn std::error::Error + 'static)) -> Error {
        let at = address.to_owned();
        match cause.downcast_ref::<Mismatch>() {
            Some(Mismatch::OtherKey(advice)) => Error::SharedKey(at, advice.clone()),
            Some(Mismatch::Closed) => Error::Refused(at),
            Some(Mismatch::Tls) => Error::Tls(at),
            Some(Mismatch::NoProof | Mismatch::Foreign) | None => Error::Foreign(at, cause.to_string()),
        }
    }
}

/// The home directory in which this process may make a key. `HOME` can be another account's, as after `setpriv`.
pub fn own_home() -> Option<PathBuf> {
    std::env::home_dir().filter(|home| owner(home) == Some(Uid::effective()))
}

/// The file of the key that this account's nodes make for themselves.
pub fn file_of_account() -> Option<PathBuf> {
    Some(std::env::home_dir()?.join(HIDDEN))
}

/// Makes that key unless it exists. `None` if this account has no home directory to keep it in.
pub fn make_key_of_account() -> Option<PathBuf> {
    let file = own_home()?.join(HIDDEN);
    // A faulty file is reported by the node that reads it.
    SharedKey::random().store_unless_present(&file).ok();
    file.exists().then_some(file)
}

/// The key's file of the account that owns `data_dir`, so that root's commands find the key of a node that runs as another user.
pub fn file_of_owner(data_dir: &Path) -> Option<PathBuf> {
    Some(User::from_uid(owner(data_dir)?).ok()??.dir.join(HIDDEN))
}

fn owner(path: &Path) -> Option<Uid> {
    Some(Uid::from_raw(std::os::unix::fs::MetadataExt::uid(&path.metadata().ok()?)))
}
