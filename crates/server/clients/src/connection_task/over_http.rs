//! The MQTT connections that the HTTP API opens for somebody whom it has authenticated: an operator in the console, or a program that
//! waits for a device's response.
//!
//! Each is an ordinary client, subject to the ACL. An operator is the user `console:NAME` there. But it must not take messages or sessions
//! from other clients, or leave state behind: it gets an assigned client id, no shared subscriptions, no will, and a session that ends with
//! the connection.

use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use quartet_broker::{ConnectionCommand, FilterRequest, Principal, QUEUE_PREFIX, TokenRole};
use quartet_connection::{AuthenticationResult, ClientCredentials, ClientIdentity};
use quartet_host::net::TcpStream;
use quartet_metrics::ProtocolLabel;
use quartet_packet::{QoS, ReasonCode, TopicFilter, Utf8String};

use super::Task;
use super::arrival::Arrival;
use crate::context::ClientContext;
use crate::http_publishers::HTTP_CLIENT_ID;
use quartet_authentication::OPERATOR_PREFIX;
use quartet_configuration::tokens::Operator;
use quartet_edge::transport::{Plain, WebSocket};

/// The MQTT identity of somebody who connects through the HTTP API.
pub struct HttpLogin {
    identity: ClientIdentity,
    pub(super) client_id: Utf8String,
    pub(super) is_operator: bool,
    pub(super) reads_only: bool,
}

fn mqtt_string(text: String) -> io::Result<Utf8String> {
    Utf8String::try_from(text).map_err(|problem| io::Error::other(problem.to_string()))
}

impl HttpLogin {
    /// # Errors
    /// The operator's name is not a valid MQTT string.
    pub fn of_operator(operator: &Operator) -> io::Result<Self> {
        Ok(Self {
            identity: Principal(mqtt_string(format!("{OPERATOR_PREFIX}{}", operator.name))?).into(),
            client_id: mqtt_string(format!("{}{:016x}", operator.client_id_prefix(), rand::random::<u64>()))?,
            is_operator: true,
            reads_only: operator.role != TokenRole::Write,
        })
    }

    /// A user who only receives.
    ///
    /// # Errors
    /// None in practice: the client id is always valid.
    pub fn of_user(identity: ClientIdentity) -> io::Result<Self> {
        let client_id = mqtt_string(format!("{HTTP_CLIENT_ID}-{:016x}", rand::random::<u64>()))?;
        Ok(Self { identity, client_id, is_operator: false, reads_only: true })
    }

    pub(super) fn identify(&self, credentials: &ClientCredentials) -> AuthenticationResult {
        match credentials.client_id == self.client_id {
            true => AuthenticationResult::Success { identity: self.identity.clone(), data: None },
            false => AuthenticationResult::Failure(ReasonCode::ClientIdentifierNotValid),
        }
    }
}

/// Starts a connection task on the current runtime. Returns one end of a socket pair, on which the caller speaks `protocol`.
///
/// # Errors
/// The socket pair cannot be created.
pub fn spawn(
    context: &Arc<ClientContext>,
    login: HttpLogin,
    address: SocketAddr,
    protocol: ProtocolLabel,
) -> io::Result<UnixStream> {
    let (inner, outer) = UnixStream::pair()?;
    inner.set_nonblocking(true)?;
    outer.set_nonblocking(true)?;
    // Wrapping a Unix socket as a `TcpStream` works, because the task only reads, writes and closes it.
    let socket = TcpStream::from_std(OwnedFd::from(inner).into())?;
    let reloadable = context.reloadable();
    let config = Arc::clone(&reloadable.operator_connection);
    let task =
        Task::new(Arc::clone(context), reloadable, &config, Arrival::over_http(login, address, protocol));
    let largest_packet = task.incoming.largest_packet;
    context.tasks.spawn(async move {
        let orphan = match protocol {
            ProtocolLabel::Mqtt => Box::pin(task.run(Plain::new(socket))).await,
            ProtocolLabel::WebSocket => Box::pin(task.run(WebSocket::new(socket, largest_packet))).await,
        };
        if let Some(orphan) = orphan {
            tokio::spawn(orphan.wait());
        }
    });
    Ok(outer)
}

/// Restricts a command of such a connection: no will, no persistent session, no shared subscription or work queue, and only QoS 0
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
