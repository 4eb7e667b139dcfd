//! The MQTT connection of an operator whom the HTTP API has authenticated.
//!
//! The operator is an ordinary client, subject to the ACL as the user `console:NAME`. But it must not take messages or sessions from other
//! clients, or leave state behind: it gets an assigned client id, no shared subscriptions, no will, and a session that ends with the
//! connection.

use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use quartet_broker::{ConnectionCommand, FilterRequest, Principal, QUEUE_PREFIX, TokenRole};
use quartet_connection::{AuthenticationResult, ClientCredentials};
use quartet_host::net::TcpStream;
use quartet_packet::{QoS, ReasonCode, TopicFilter, Utf8String};

use super::Task;
use super::arrival::Arrival;
use crate::context::ClientContext;
use quartet_authentication::OPERATOR_PREFIX;
use quartet_configuration::tokens::Operator;
use quartet_edge::transport::WebSocket;

/// The MQTT identity of an operator who connects through the HTTP API.
pub(super) struct OperatorLogin {
    principal: Principal,
    pub(super) client_id: Utf8String,
    pub(super) reads_only: bool,
}

impl OperatorLogin {
    pub(super) fn identify(&self, credentials: &ClientCredentials) -> AuthenticationResult {
        match credentials.client_id == self.client_id {
            true => AuthenticationResult::Success { identity: self.principal.clone().into(), data: None },
            false => AuthenticationResult::Failure(ReasonCode::ClientIdentifierNotValid),
        }
    }
}

/// Starts an operator's connection task on the current runtime. Returns one end of a socket pair, through which the caller relays the
/// operator's WebSocket frames.
///
/// # Errors
/// Fails if the socket pair cannot be created, or if the operator's name is not a valid MQTT string.
pub fn spawn(
    context: &Arc<ClientContext>,
    operator: &Operator,
    address: SocketAddr,
) -> io::Result<tokio::net::UnixStream> {
    let string =
        |text: String| Utf8String::try_from(text).map_err(|problem| io::Error::other(problem.to_string()));
    let login = OperatorLogin {
        principal: Principal(string(format!("{OPERATOR_PREFIX}{}", operator.name))?),
        client_id: string(format!("{}{:016x}", operator.client_id_prefix(), rand::random::<u64>()))?,
        reads_only: operator.role != TokenRole::Write,
    };
    let (inner, outer) = UnixStream::pair()?;
    inner.set_nonblocking(true)?;
    outer.set_nonblocking(true)?;
    // Wrapping a Unix socket as a `TcpStream` works, because the task only reads, writes and closes it.
    let socket = TcpStream::from_std(OwnedFd::from(inner).into())?;
    let reloadable = context.reloadable();
    let config = Arc::clone(&reloadable.operator_connection);
    let task = Task::new(Arc::clone(context), reloadable, &config, Arrival::of_operator(login, address));
    let transport = WebSocket::new(socket, task.incoming.largest_packet);
    context.tasks.spawn(async move {
        if let Some(orphan) = task.run(transport).await {
            tokio::spawn(orphan.wait());
        }
    });
    tokio::net::UnixStream::from_std(outer)
}

/// Restricts a command from an operator's connection: no will, no persistent session, no shared subscription or work queue, and only QoS 0
/// subscriptions if `reads_only`.
pub(super) fn restrict(command: &mut ConnectionCommand, reads_only: bool) {
    match command {
        ConnectionCommand::Connect(connect) => (connect.session_expiry, connect.will) = (0, None),
        ConnectionCommand::Disconnect(disconnect) => disconnect.session_expiry = None,
        ConnectionCommand::Subscribe(subscribe) => {
            for request in &mut subscribe.filters {
                let takes_from_others =
                    |filter: &TopicFilter| filter.is_shared() || filter.as_str().starts_with(QUEUE_PREFIX);
                if matches!(request, FilterRequest::Admit(filter, _) if takes_from_others(filter)) {
                    *request = FilterRequest::Refuse(ReasonCode::SharedSubscriptionsNotSupported);
                } else if reads_only && let FilterRequest::Admit(_, options) = request {
                    // Limit a read-only operator to QoS 0. Otherwise its full queue could cause other clients' publishes to be rejected.
                    options.qos = QoS::AtMostOnce;
                }
            }
        }
        _ => {}
    }
}
