//! The node's listeners, which a reload adds, changes and removes. A listener is known by its address.
//!
//! ```text
//!   prepare: bind the new addresses, read the new certificates ─► commit: swap the rules, start and end the tasks that accept
//!            a failure here changes nothing                               this cannot fail
//! ```
//! A connection keeps the rules under which it was accepted, also when its listener is removed.

use std::net::SocketAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use quartet_edge::listener::{ListenError, Listener, OpenListener};
use quartet_edge::tls::{Certificates, ClientCertificate, TlsFileError, TlsIdentity};
use quartet_host::net::{Port, PortHandle};
use tokio::task::JoinHandle;

use crate::accept::accept;
use crate::accept::tcp::TcpAcceptor;
use crate::context::ClientContext;

/// Why a listener cannot be opened.
#[derive(Debug)]
pub enum ListenerError {
    /// The address of the listener at this place in the configuration cannot be bound.
    Address(usize, ListenError),
    /// One of its TLS files cannot be used.
    Certificate(TlsFileError),
}

/// All listeners of a node.
pub struct Listeners {
    certificates: Arc<Certificates>,
    /// The runtime of the clients. A reload runs on another thread.
    runtime: tokio::runtime::Handle,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    sockets: Vec<Socket>,
    /// Set while clients are accepted.
    context: Option<Arc<ClientContext>>,
    is_closed: bool,
}

/// One bound address.
struct Socket {
    address: SocketAddr,
    rules: Arc<ArcSwap<OpenListener>>,
    handle: Option<PortHandle>,
    /// The socket, until its task takes it.
    acceptor: Option<TcpAcceptor>,
    task: Option<JoinHandle<()>>,
}

/// The listeners of a configuration, ready to replace the present ones. Dropping it changes nothing.
pub struct PreparedListeners {
    rules: Vec<Arc<OpenListener>>,
    new_sockets: Vec<Socket>,
    new_identities: Vec<Arc<TlsIdentity>>,
    /// The TLS identities that no listener uses afterwards.
    pub leaving_identities: Vec<Arc<TlsIdentity>>,
}

impl Listeners {
    /// No listener yet. Call this on the runtime of the clients.
    pub fn new(certificates: Arc<Certificates>) -> Self {
        Self { certificates, runtime: tokio::runtime::Handle::current(), state: Mutex::default() }
    }

    /// The present listeners.
    pub fn all(&self) -> Vec<Arc<OpenListener>> {
        self.state.lock().sockets.iter().map(|socket| socket.rules.load_full()).collect()
    }

    /// Binds the addresses of `wanted` that are new, and reads the TLS files that are new.
    ///
    /// # Errors
    /// The first address or file that cannot be used.
    pub fn prepare(&self, wanted: &[Listener]) -> Result<PreparedListeners, ListenerError> {
        let present = self.all();
        let mut prepared = PreparedListeners {
            rules: Vec::new(),
            new_sockets: Vec::new(),
            new_identities: Vec::new(),
            leaving_identities: present.iter().filter_map(|open| open.identity.clone()).collect(),
        };
        for (place, listener) in wanted.iter().enumerate() {
            let before = present.iter().find(|open| open.listener.address == listener.address);
            let rules = Arc::new(OpenListener {
                listener: listener.clone(),
                identity: prepared.take_identity(listener).map_err(ListenerError::Certificate)?,
                refusals: before.map(|open| Arc::clone(&open.refusals)).unwrap_or_default(),
            });
            if before.is_none() {
                let socket = self.bind(&rules, wanted).map_err(|source| {
                    let what = listener.protocol.what();
                    ListenerError::Address(place, ListenError { what, address: listener.address, source })
                })?;
                prepared.new_sockets.push(socket);
            }
            prepared.rules.push(rules);
        }
        Ok(prepared)
    }

    fn bind(&self, rules: &Arc<OpenListener>, wanted: &[Listener]) -> std::io::Result<Socket> {
        let address = rules.listener.address;
        let state = self.state.lock();
        let gives_way = |socket: &&Socket| {
            socket.address.port() == address.port() && wanted.iter().all(|one| one.address != socket.address)
        };
        let leaving =
            Vec::from_iter(state.sockets.iter().filter(gives_way).filter_map(|one| one.handle.as_ref()));
        let port = if leaving.is_empty() {
            Port::bind(address)?
        } else {
            Port::bind_in_place_of(address, &leaving)?
        };
        let handle = port.handle()?;
        let _clients = self.runtime.enter();
        let acceptor = Some(TcpAcceptor::new(port)?);
        Ok(Socket { address, rules: Arc::new(ArcSwap::new(Arc::clone(rules))), handle, acceptor, task: None })
    }

    /// Puts prepared listeners in the place of the present ones.
    pub fn commit(&self, prepared: PreparedListeners) {
        let PreparedListeners { rules, mut new_sockets, new_identities, leaving_identities } = prepared;
        self.certificates.replace(&leaving_identities, new_identities);
        let mut state = self.state.lock();
        if state.is_closed {
            return;
        }
        new_sockets.append(&mut state.sockets);
        for rules in rules {
            if let Some(place) =
                new_sockets.iter().position(|socket| socket.address == rules.listener.address)
            {
                let socket = new_sockets.swap_remove(place);
                socket.rules.store(rules);
                state.sockets.push(socket);
            }
        }
        self.start_tasks(&mut state);
    }

    /// Begins to accept clients. Those who have connected before are waiting in the kernel's queue.
    pub fn open(&self, context: &Arc<ClientContext>) {
        let mut state = self.state.lock();
        state.context = Some(Arc::clone(context));
        self.start_tasks(&mut state);
    }

    fn start_tasks(&self, state: &mut State) {
        let Some(context) = &state.context else { return };
        for socket in &mut state.sockets {
            if let Some(acceptor) = socket.acceptor.take() {
                let accepting = accept(acceptor, Arc::clone(&socket.rules), Arc::clone(context));
                socket.task = Some(self.runtime.spawn(accepting));
            }
        }
    }

    /// Closes all sockets for good. The rules stay, since they also bind publishers over HTTP.
    pub async fn close(&self) {
        let mut tasks = Vec::new();
        {
            let mut state = self.state.lock();
            state.is_closed = true;
            state.context = None;
            for socket in &mut state.sockets {
                socket.handle = None;
                socket.acceptor = None;
                tasks.extend(socket.task.take());
            }
        }
        tasks.iter().for_each(JoinHandle::abort);
        futures::future::join_all(tasks).await;
    }

    /// Whether every listener requires a client certificate. If so, a password is not enough to publish over HTTP either.
    pub fn all_need_certificates(&self) -> bool {
        self.all().iter().all(|open| {
            let tls = open.listener.tls.as_ref();
            tls.is_some_and(|tls| tls.config.client_certificate == ClientCertificate::Required)
        })
    }

    /// Whether every listener for remote clients asks for a tenant. If so, users without one may not publish over HTTP either.
    pub fn all_need_a_tenant(&self) -> bool {
        let mut outer = self.all();
        let is_remote = |open: &Arc<OpenListener>| !open.listener.address.ip().is_loopback();
        if outer.iter().any(is_remote) {
            outer.retain(is_remote);
        }
        outer.iter().all(|open| open.listener.tenant.is_some() || open.listener.requires_tenant)
    }
}

impl PreparedListeners {
    /// The TLS identity for a listener: a present one with the same files, or else a new one.
    fn take_identity(&mut self, listener: &Listener) -> Result<Option<Arc<TlsIdentity>>, TlsFileError> {
        let Some(tls) = &listener.tls else { return Ok(None) };
        if let Some(place) = self.leaving_identities.iter().position(|identity| identity.is_of(&tls.config)) {
            return Ok(Some(self.leaving_identities.swap_remove(place)));
        }
        let identity = Arc::new(TlsIdentity::load(tls.config.clone())?);
        self.new_identities.push(Arc::clone(&identity));
        Ok(Some(identity))
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}
