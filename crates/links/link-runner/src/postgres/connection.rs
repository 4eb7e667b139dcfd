//! A connection to PostgreSQL, and the beginning of its transactions.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::time::Duration;

use quartet_egress::socket::{self, Keepalive};
use quartet_link::Host;
use quartet_link::postgres::{ChannelBinding, PostgresPlan, SslMode, TcpPlan};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_postgres::config;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{Client, Config, Error, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::task::AbortOnDropHandle;

use super::guard::Guarded;
use super::statements::literal;
use crate::Runner;
use crate::error::{Failure, PostgresError, SecretError, explained};
use crate::timeouts::{CONNECT_TIMEOUT, step};
use crate::tls::{self, Check};

/// The SQL that begins each transaction. Commits are synchronous, because the link's session drops its messages afterwards. The server's
/// time-outs are shorter than the runner's, so that statements do not pile up, and they end the transaction of a frozen runner.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED;
    SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off';
    SET LOCAL statement_timeout = '25s'; SET LOCAL lock_timeout = '10s'; SET LOCAL idle_in_transaction_session_timeout = '8s'";

/// How long the link tries to cancel a statement. Other tenants wait meanwhile, and `statement_timeout` ends it anyway.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Connection {
    pub(super) client: Client,
    task: AbortOnDropHandle<Result<(), Error>>,
    /// Whether a transaction has begun.
    pub(super) is_open: bool,
    /// Whether the database's encoding is UTF-8, and so can store every character.
    pub(super) has_utf8: bool,
    begin: String,
    server: Server,
}

/// Where a connection goes, and how it starts TLS.
#[derive(Clone)]
struct Server {
    name: String,
    address: SocketAddr,
    tls: MakeRustlsConnect,
    tcp: TcpPlan,
}

/// A connection whose login has succeeded.
struct LoggedIn {
    client: Client,
    task: AbortOnDropHandle<Result<(), Error>>,
    has_utf8: bool,
}

impl Connection {
    /// Frees the connection's place at the server. Every later call fails.
    pub(super) fn close(&self) {
        self.task.abort();
    }

    pub(super) async fn open(
        runner: &Runner,
        plan: &PostgresPlan,
        host: &Host,
        address: SocketAddr,
    ) -> Result<Self, Failure> {
        use config::SslMode::{Disable, Prefer, Require};
        let (check, first, second) = match plan.connection.ssl_mode {
            SslMode::Disable => (Check::Nothing, Disable, None),
            SslMode::Allow => (Check::Nothing, Disable, Some(Require)),
            SslMode::Prefer => (Check::Nothing, Prefer, Some(Disable)),
            SslMode::Require => (Check::Nothing, Require, None),
            SslMode::VerifyCa => (Check::Authority, Require, None),
            SslMode::VerifyFull => (Check::AuthorityAndHost, Require, None),
        };
        let tls = MakeRustlsConnect::new(tls::config(runner, check)?);
        let server = Server { name: host.name.clone(), address, tls, tcp: plan.connection.tcp };
        let mut settings = settings(runner, plan)?;
        let is_guarded = plan.connection.withholds_password && !address.ip().to_canonical().is_loopback();
        // As in psql, switch between TLS and plain text if TLS fails, or if pg_hba.conf has no line for the mode that was tried first.
        let is_way = |error: &Error| {
            error.code().map_or_else(|| is_of_tls(error), |code| matches!(code.code(), "28000" | "08P01"))
        };
        let connect = async {
            let logged_in = match (server.log_in(settings.ssl_mode(first), is_guarded).await?, second) {
                (Err(error), Some(second)) if is_way(&error) => {
                    server.log_in(settings.ssl_mode(second), is_guarded).await?.map_err(|_| error)?
                }
                (logged_in, _) => logged_in?,
            };
            check_writable(&logged_in.client).await?;
            Ok(logged_in)
        };
        let LoggedIn { client, task, has_utf8 } = step(
            "connecting and logging in",
            plan.connection.connect_timeout.unwrap_or(CONNECT_TIMEOUT),
            connect,
        )
        .await?;
        let zone = plan.time_zone.as_deref().map(|zone| format!("; SET LOCAL TIME ZONE {}", literal(zone)));
        let begin = format!("{BEGIN}{}", zone.unwrap_or_default());
        Ok(Self { client, task, is_open: false, has_utf8, begin, server })
    }

    /// Ends the running statement. PostgreSQL would finish it even on a closed connection, and keep its locks until then.
    pub(super) async fn cancel(&self) {
        let token = self.client.cancel_token();
        let cancel = async {
            let socket = self.server.connect().await.ok()?;
            let Ok(tls) = MakeTlsConnect::<TcpStream>::make_tls_connect(
                &mut self.server.tls.clone(),
                &self.server.name,
            );
            token.cancel_query_raw(socket, tls).await.ok()
        };
        tokio::time::timeout(CANCEL_TIMEOUT, cancel).await.ok();
    }

    /// The statements that begin a transaction. The caller sends them.
    pub(super) fn beginning(&mut self) -> String {
        self.is_open = true;
        self.begin.clone()
    }

    /// Begins a transaction, unless one is open.
    pub(super) async fn begin(&mut self) -> Result<(), Error> {
        if std::mem::replace(&mut self.is_open, true) {
            Ok(())
        } else {
            self.client.batch_execute(&self.begin).await
        }
    }
}

impl Server {
    /// Connects and logs in. The outer error is that of the socket.
    async fn log_in(&self, settings: &Config, is_guarded: bool) -> Result<Result<LoggedIn, Error>, Failure> {
        let mut tls = self.tls.clone();
        let socket = self.connect().await.map_err(|error| explained(&error))?;
        if !is_guarded {
            let Ok(tls) = MakeTlsConnect::<TcpStream>::make_tls_connect(&mut tls, &self.name);
            return Ok(settings.connect_raw(socket, tls).await.map(LoggedIn::new));
        }
        let password = settings.get_password().unwrap_or_default();
        let Ok(tls) = MakeTlsConnect::<Guarded<TcpStream>>::make_tls_connect(&mut tls, &self.name);
        let connected = settings.connect_raw(Guarded::new(socket, password), Guarded::new(tls, password));
        Ok(connected.await.map(LoggedIn::new))
    }

    async fn connect(&self) -> io::Result<TcpStream> {
        let TcpPlan { is_unprobed, idle, interval, probes, user_timeout } = self.tcp;
        let seconds = |seconds: NonZeroU32| Duration::from_secs(seconds.get().into());
        let usual = Keepalive::default();
        let keepalive = Keepalive {
            idle: idle.map_or(usual.idle, seconds),
            interval: interval.map_or(usual.interval, seconds),
            probes: probes.map_or(usual.probes, NonZeroU32::get),
        };
        let socket = TcpStream::connect(self.address).await?;
        socket::tune(&socket, (!is_unprobed).then_some(keepalive))?;
        if let Some(timeout) = user_timeout {
            socket::set_user_timeout(&socket, Duration::from_millis(timeout.get().into()))?;
        }
        Ok(socket)
    }
}

impl LoggedIn {
    fn new<S, T>((client, connection): (Client, tokio_postgres::Connection<S, T>)) -> Self
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
        T: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let has_utf8 = connection.parameter("server_encoding").is_none_or(|encoding| encoding == "UTF8");
        Self { client, task: AbortOnDropHandle::new(tokio::spawn(connection)), has_utf8 }
    }
}

/// Passes over a standby.
async fn check_writable(client: &Client) -> Result<(), Failure> {
    let answer = client.simple_query("SHOW transaction_read_only").await?;
    let says_on = |message: &SimpleQueryMessage| match message {
        SimpleQueryMessage::Row(row) => row.try_get(0).is_ok_and(|value| value == Some("on")),
        _ => false,
    };
    if answer.iter().any(says_on) { Err(PostgresError::ReadOnly.into()) } else { Ok(()) }
}

/// Whether the TLS handshake may have failed. Old servers and proxies close the connection without an alert.
fn is_of_tls(error: &Error) -> bool {
    let kind = std::error::Error::source(error).and_then(|cause| cause.downcast_ref()).map(io::Error::kind);
    quartet_egress::tls::cause(error).is_some()
        || matches!(kind, Some(ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset))
}

fn settings(runner: &Runner, plan: &PostgresPlan) -> Result<Config, SecretError> {
    let (mut settings, plan) = (Config::new(), &plan.connection);

    if let Some(password) = runner.password()? {
        settings.password(password);
    }
    if let Some(options) = &plan.options {
        settings.options(options);
    }
    settings
        .user(&plan.user)
        .dbname(&plan.database)
        .application_name(
            plan.application_name.clone().unwrap_or_else(|| format!("quartet link {}", runner.name)),
        )
        .channel_binding(match plan.channel_binding {
            ChannelBinding::Disable => config::ChannelBinding::Disable,
            ChannelBinding::Prefer => config::ChannelBinding::Prefer,
            ChannelBinding::Require => config::ChannelBinding::Require,
        });
    Ok(settings)
}
