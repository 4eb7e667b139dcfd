//! Enhanced authentication: AUTH packets in both directions (MQTT 5.0 section 4.12).
//!
//! The mechanism itself is in the node (the driver), because it has secrets, may ask other servers and may be slow. This file checks whose
//! turn it is, which packets are allowed and how long the exchange may take.
//!
//! ```text
//!  client              connection                                     driver
//!    │─ CONNECT, method ►│── Authenticate(Begin, data) ──────────────►│ mechanism
//!    │◄─────── AUTH 0x18 │◄───────────────────────── Continue(data) ──│
//!    │─ AUTH 0x18 ──────►│── Authenticate(Continue, data) ───────────►│
//!    │                   │◄──────────────── Success(principal, data) ─│
//!    │◄──── CONNACK 0x00 │  once its CONNECT, proposed only now, comes back from the log
//!    │─ AUTH 0x19 ──────►│  the same again, beside all other packets; ends with AUTH 0x00, or with the connection
//!
//!                                                      Continue
//!   ┌──────┐  CONNECT, AUTH 0x19  ┌─────────────────┐            ┌──────────────┐
//!   │ Idle ├─────────────────────►│ AwaitsMechanism ├───────────►│ AwaitsClient │
//!   └──▲───┘                      └──┬───────▲──────┘            └───┬──────────┘
//!      └─────────── Success ─────────┘       └──────── AUTH 0x18 ────┘       anything else: the connection ends
//! ```
//! A CONNECT is proposed only after its client is authenticated, so that an unknown client costs no log entry. Until then any packet but
//! AUTH and DISCONNECT is a protocol error [MQTT-3.1.2-30]. The exchange is not replicated: if the node dies, the client starts again on
//! another node. A plain credential check without an Authentication Method (`identity.rs`) is treated as an exchange with a single step.
//!
//! The standard leaves these reason codes open. A changed method or an AUTH at the wrong moment gets 0x82, a timeout 0x87, and an exchange
//! that is too long 0x97. A rejection carries the mechanism's code if CONNACK or DISCONNECT allows that code, and otherwise 0x87.
//! Re-authenticating as another principal is rejected with 0x87, because the session and its permissions belong to the original principal.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;
use quartet_broker::{Connect, ConnectionCommand, LogIndex};
use quartet_packet::{Auth, Packet, ReasonCode, UserProperties, Utf8String};

use crate::grants::CredentialLimits;
use crate::phase::Phase;
use crate::{ClientCredentials, ClientIdentity, Connection, DisconnectReason, Error, MonotonicTime, Output};

/// The maximum number of packets that a client may send in one authentication exchange. Usual mechanisms need two or three.
const MAXIMUM_STEPS: u32 = 16;

/// The maximum total Authentication Data that a client may send in one exchange, in bytes. It is enough for any token or ticket.
const MAXIMUM_DATA: usize = 64 << 10;

/// The client's input to the authentication mechanism, from one CONNECT or AUTH packet.
#[derive(Clone, PartialEq, Eq)]
pub struct AuthenticationStep {
    /// Whether this step starts a new authentication exchange, which replaces any earlier exchange.
    pub begins: bool,
    /// The method: one of [`Config::authentication_methods`](crate::Config::authentication_methods).
    pub method: Utf8String,
    /// The Authentication Data property of the client's packet.
    pub data: Option<Bytes>,
}

/// The authentication mechanism's response to one step of the exchange.
#[derive(Clone, PartialEq, Eq)]
pub enum AuthenticationResult {
    /// The client must send more data: AUTH 0x18.
    Continue {
        /// The Authentication Data to send to the client in the AUTH packet.
        data: Option<Bytes>,
    },
    /// The client is authenticated.
    Success {
        /// The client's identity.
        identity: ClientIdentity,
        /// Authentication Data for CONNACK, or for AUTH 0x00.
        data: Option<Bytes>,
    },
    /// The client is refused, or cannot be checked. The connection ends with this reason.
    Failure(ReasonCode),
}

/// What the exchange waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExchangeState {
    Idle,
    AwaitsMechanism,
    AwaitsClient,
}

/// The authentication exchange of one connection.
#[derive(Debug)]
pub(crate) struct AuthenticationExchange {
    /// The Authentication Method, which must be the same in every packet [MQTT-4.12.0-5]. `None` if the CONNECT had no method.
    method: Option<Utf8String>,
    state: ExchangeState,
    /// When the present exchange times out.
    deadline: MonotonicTime,
    steps: u32,
    data: usize,
}

impl AuthenticationExchange {
    /// Starts enhanced authentication for a CONNECT with an Authentication Method. Also returns the first step for the mechanism.
    fn begin(
        method: Utf8String,
        data: Option<Bytes>,
        deadline: MonotonicTime,
    ) -> Result<(Self, AuthenticationStep), Error> {
        let mut exchange =
            Self { method: Some(method.clone()), state: ExchangeState::Idle, deadline, steps: 0, data: 0 };
        let step = exchange.step(true, method, data)?;
        Ok((exchange, step))
    }

    /// Starts the single-step exchange for a CONNECT without an Authentication Method, which only waits for the credential check.
    fn without_method(deadline: MonotonicTime) -> Self {
        Self { method: None, state: ExchangeState::AwaitsMechanism, deadline, steps: 0, data: 0 }
    }

    /// Validates an AUTH packet and returns the next step for the mechanism. `deadline` applies only if the packet starts a
    /// re-authentication.
    fn read(&mut self, auth: Auth, deadline: MonotonicTime) -> Result<AuthenticationStep, Error> {
        let method = match auth.authentication_method {
            Some(method) if self.method.as_ref() == Some(&method) => method,
            Some(_) | None => return Err(Error::AuthenticationMethodChanged),
        };
        match (self.state, auth.reason) {
            (ExchangeState::AwaitsClient, ReasonCode::ContinueAuthentication) => {
                self.step(false, method, auth.authentication_data)
            }
            (ExchangeState::Idle, ReasonCode::ReAuthenticate) => {
                (self.deadline, self.steps, self.data) = (deadline, 0, 0);
                self.step(true, method, auth.authentication_data)
            }
            (ExchangeState::Idle | ExchangeState::AwaitsMechanism | ExchangeState::AwaitsClient, reason) => {
                Err(Error::AuthOutOfTurn(reason))
            }
        }
    }

    fn step(
        &mut self,
        begins: bool,
        method: Utf8String,
        data: Option<Bytes>,
    ) -> Result<AuthenticationStep, Error> {
        self.steps = self.steps.saturating_add(1);
        self.data = self.data.saturating_add(data.as_ref().map_or(0, Bytes::len));
        if self.steps > MAXIMUM_STEPS || self.data > MAXIMUM_DATA {
            return Err(Error::AuthenticationTooLong);
        }
        self.state = ExchangeState::AwaitsMechanism;
        Ok(AuthenticationStep { begins, method, data })
    }

    /// Whether the exchange is waiting for the authentication mechanism's response.
    pub(crate) fn awaits_mechanism(&self) -> bool {
        self.state == ExchangeState::AwaitsMechanism
    }

    /// Whether the client must send more data.
    pub(crate) fn awaits_client(&self) -> bool {
        self.state == ExchangeState::AwaitsClient
    }

    /// When the present exchange times out, if there is one.
    pub(crate) fn deadline(&self) -> Option<MonotonicTime> {
        (self.state != ExchangeState::Idle).then_some(self.deadline)
    }

    /// Postpones the exchange's deadline. Used when the delay is the node's fault, because it has not read the client's packets.
    pub(crate) fn wait_until(&mut self, deadline: MonotonicTime) {
        self.deadline = deadline;
    }

    /// Returns the Authentication Method, which CONNACK must repeat [MQTT-4.12.0-5].
    pub(crate) fn method(&self) -> Option<&Utf8String> {
        self.method.as_ref()
    }
}

impl Connection {
    /// Starts enhanced authentication. The CONNECT is held back from the log until the mechanism has accepted the client.
    pub(crate) fn begin_authentication(
        &mut self,
        now: MonotonicTime,
        connect: Connect,
        method: Utf8String,
        data: Option<Bytes>,
        outputs: &mut Vec<Output>,
    ) {
        let deadline = now.plus(self.config.connect_timeout);
        match AuthenticationExchange::begin(method, data, deadline) {
            Ok((exchange, step)) => {
                self.exchange = Some(Box::new(exchange));
                self.phase = Phase::AwaitAuth { connect: Box::new(connect) };
                outputs.push(Output::Authenticate(step));
            }
            Err(error) => self.end(DisconnectReason::Broken(error), outputs),
        }
    }

    /// Starts the credential check for a CONNECT without an Authentication Method. The CONNECT is held back from the log until the check
    /// succeeds.
    pub(crate) fn begin_identification(
        &mut self,
        now: MonotonicTime,
        connect: Connect,
        credentials: ClientCredentials,
        outputs: &mut Vec<Output>,
    ) {
        self.exchange =
            Some(Box::new(AuthenticationExchange::without_method(now.plus(self.config.connect_timeout))));
        self.phase = Phase::AwaitAuth { connect: Box::new(connect) };
        outputs.push(Output::Identify(credentials));
    }

    /// Handles a packet between CONNECT and CONNACK, which must be AUTH or DISCONNECT [MQTT-3.1.2-30].
    pub(crate) fn packet_before_connack(
        &mut self,
        now: MonotonicTime,
        packet: Packet,
        applied: LogIndex,
        outputs: &mut Vec<Output>,
    ) {
        let packet_type = packet.packet_type();
        let result = if let Packet::Auth(auth) = packet {
            // Update `read_at`, the log index by which competing CONNECTs are ordered. Otherwise, after an exchange of some seconds, this
            // CONNECT would look older than one that came before it.
            if let Phase::AwaitAuth { connect } = &mut self.phase {
                connect.read_at = applied;
            }
            self.auth(now, *auth, outputs)
        } else if let Packet::Disconnect(disconnect) = packet {
            self.handle_disconnect(&disconnect, outputs)
        } else {
            Err(Error::BeforeConnAck(packet_type))
        };
        if let Err(error) = result {
            self.end(DisconnectReason::Broken(error), outputs);
        }
    }

    /// Handles an AUTH packet, before or after CONNACK.
    pub(crate) fn auth(
        &mut self,
        now: MonotonicTime,
        auth: Auth,
        outputs: &mut Vec<Output>,
    ) -> Result<(), Error> {
        let deadline = now.plus(self.config.connect_timeout);
        let exchange = self.exchange.as_mut().ok_or(Error::UnexpectedAuth)?;
        outputs.push(Output::Authenticate(exchange.read(auth, deadline)?));
        Ok(())
    }

    /// Handles the answer of the mechanism, or of the check of user name and password.
    pub(crate) fn authenticated(
        &mut self,
        now: MonotonicTime,
        answer: AuthenticationResult,
        outputs: &mut Vec<Output>,
    ) {
        // Ignore the result if it comes too late, when no exchange is waiting for it any more.
        let Some(exchange) = self.exchange.as_mut().filter(|exchange| exchange.awaits_mechanism()) else {
            return;
        };
        let result = match (&mut self.phase, answer) {
            (
                Phase::AwaitConnect { .. }
                | Phase::Deferred
                | Phase::AwaitConnAck
                | Phase::Superseded(_)
                | Phase::Orphaned
                | Phase::Closed,
                _,
            ) => Ok(()),
            (Phase::AwaitAuth { .. } | Phase::Connected { .. }, AuthenticationResult::Continue { data }) => {
                exchange.state = ExchangeState::AwaitsClient;
                // The client may have sent its next packet early, so the input buffer must be checked again.
                self.may_hold_packets = true;
                self.write_auth(ReasonCode::ContinueAuthentication, data)
            }
            (Phase::AwaitAuth { connect }, AuthenticationResult::Success { identity, data }) => {
                exchange.state = ExchangeState::Idle;
                connect.principal = identity.principal.clone();
                connect.login.secret = identity.secret;
                connect.grants = identity.grants.clone();
                let will = connect.will.as_ref().map(|will| will.message.topic.clone());
                self.grants = CredentialLimits::new(now, &identity);
                let mut named = Ok(());
                if let Some(client) = &mut self.client {
                    client.authenticated(identity.principal, data);
                    client.claimed_tenant = identity.tenant;
                    named = client.take_user_as_id(&self.config);
                    connect.client_id = client.client_id.clone();
                }
                match will.is_none_or(|topic| self.is_publish_granted(&topic)) {
                    true => named,
                    false => Err(Error::WillNotGranted),
                }
            }
            (Phase::Connected { .. }, AuthenticationResult::Success { identity, data }) => {
                exchange.state = ExchangeState::Idle;
                match self.client.as_ref().is_some_and(|client| {
                    client.principal == identity.principal && client.claimed_tenant == identity.tenant
                }) {
                    true => {
                        self.renew_grants(now, &identity, outputs);
                        self.write_auth(ReasonCode::Success, data)
                    }
                    false => Err(Error::PrincipalChanged),
                }
            }
            (Phase::AwaitAuth { .. } | Phase::Connected { .. }, AuthenticationResult::Failure(reason)) => {
                Err(Error::Authentication(reason))
            }
        };
        if let Err(error) = result {
            self.end(DisconnectReason::Broken(error), outputs);
        }
    }

    /// Proposes the held-back CONNECT if its client is now authenticated, and returns whether it did. Called during a read, because the
    /// driver then holds a permit to propose.
    pub(crate) fn propose_authenticated(&mut self, outputs: &mut Vec<Output>) -> bool {
        let rests = self.exchange.as_ref().is_some_and(|exchange| exchange.state == ExchangeState::Idle);
        if !rests || !matches!(self.phase, Phase::AwaitAuth { .. }) {
            return false;
        }
        if let Phase::AwaitAuth { connect } = core::mem::replace(&mut self.phase, Phase::AwaitConnAck) {
            outputs.push(Output::Propose(ConnectionCommand::Connect(*connect)));
        }
        // Drop the exchange if the CONNECT had no Authentication Method, because such a client cannot re-authenticate [MQTT-4.12.0-7].
        self.exchange.take_if(|exchange| exchange.method.is_none());
        true
    }

    fn write_auth(&mut self, reason: ReasonCode, data: Option<Bytes>) -> Result<(), Error> {
        let authentication_method = self.exchange.as_ref().and_then(|exchange| exchange.method.clone());
        self.write_pingresp_or_auth(&Packet::Auth(Box::new(Auth {
            reason,
            authentication_method,
            authentication_data: data,
            reason_string: None,
            user_properties: UserProperties::default(),
        })))
    }
}

impl fmt::Debug for AuthenticationStep {
    /// Authentication data is secret: only its length is shown.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AuthenticationStep")
            .field("begins", &self.begins)
            .field("method", &self.method)
            .field("data", &self.data.as_ref().map(Bytes::len))
            .finish()
    }
}

impl fmt::Debug for AuthenticationResult {
    /// Authentication data is secret: only its length is shown.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Continue { data } => {
                f.debug_struct("Continue").field("data", &data.as_ref().map(Bytes::len)).finish()
            }
            Self::Success { identity, data } => f
                .debug_struct("Success")
                .field("identity", identity)
                .field("data", &data.as_ref().map(Bytes::len))
                .finish(),
            Self::Failure(reason) => f.debug_tuple("Failure").field(reason).finish(),
        }
    }
}
