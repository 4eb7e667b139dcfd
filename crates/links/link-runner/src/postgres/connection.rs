//! A connection to PostgreSQL, and the beginning of its transactions.

use quartet_link::postgres::{ChannelBinding, PostgresPlan, SslMode};
use tokio_postgres::config::{self, TargetSessionAttrs};
use tokio_postgres::{Client, Config, Error};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::task::AbortOnDropHandle;

use super::statements::literal;
use crate::Runner;
use crate::failure::{CONNECT_TIMEOUT, Failure};
use crate::tls::{self, Check};

/// A commit must be on disk before the session forgets its messages. The server gives up before the runner does, so that statements do
/// not pile up there, and it ends the transaction of a runner that is stopped.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED;
    SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off';
    SET LOCAL statement_timeout = '25s'; SET LOCAL lock_timeout = '10s'; SET LOCAL idle_in_transaction_session_timeout = '8s'";

pub(super) struct Connection {
    pub(super) client: Client,
    _task: AbortOnDropHandle<Result<(), Error>>,
    /// Whether a transaction has begun.
    pub(super) is_open: bool,
    /// Whether the database's encoding has all characters.
    pub(super) has_utf8: bool,
    begin: String,
}

impl Connection {
    pub(super) async fn open(runner: &Runner, plan: &PostgresPlan) -> Result<Self, Failure> {
        use config::SslMode::{Disable, Prefer, Require};
        let (check, first, second) = match plan.connection.ssl_mode {
            SslMode::Disable => (Check::Nothing, Disable, None),
            SslMode::Allow => (Check::Nothing, Disable, Some(Require)),
            SslMode::Prefer => (Check::Nothing, Prefer, Some(Disable)),
            SslMode::Require => (Check::Nothing, Require, None),
            SslMode::VerifyCa => (Check::Authority, Require, None),
            SslMode::VerifyFull => (Check::AuthorityAndHost, Require, None),
        };
        let (tls, mut settings) =
            (MakeRustlsConnect::new(tls::config(runner, check)?), settings(runner, plan)?);
        // As in psql, the other way is tried if TLS fails or pg_hba.conf has no line for this one.
        let is_way = |error: &Error| {
            error.code().map_or_else(
                || error.to_string().contains("TLS"),
                |code| matches!(code.code(), "28000" | "08P01"),
            )
        };
        let (client, connection) = match (settings.ssl_mode(first).connect(tls.clone()).await, second) {
            (Err(error), Some(second)) if is_way(&error) => {
                settings.ssl_mode(second).connect(tls).await.map_err(|_| error)?
            }
            (connected, _) => connected?,
        };
        let has_utf8 = connection.parameter("server_encoding").is_none_or(|encoding| encoding == "UTF8");
        let zone = runner
            .plan
            .definition
            .time_zone
            .as_deref()
            .map(|zone| format!("; SET LOCAL TIME ZONE {}", literal(zone)));
        let begin = format!("{BEGIN}{}", zone.unwrap_or_default());
        Ok(Self {
            client,
            _task: AbortOnDropHandle::new(tokio::spawn(connection)),
            is_open: false,
            has_utf8,
            begin,
        })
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

fn settings(runner: &Runner, plan: &PostgresPlan) -> Result<Config, String> {
    let (mut settings, url, plan) = (Config::new(), &runner.plan.url, &plan.connection);
    // A host that hangs uses up an attempt, so each begins with the next one.
    let first = runner.progress.report().failures as usize % url.hosts.len();
    for host in url.hosts[first..].iter().chain(&url.hosts[..first]) {
        settings.host(&host.name).port(host.port);
    }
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
        .target_session_attrs(TargetSessionAttrs::ReadWrite)
        .connect_timeout(plan.connect_timeout.unwrap_or(CONNECT_TIMEOUT))
        .channel_binding(match plan.channel_binding {
            ChannelBinding::Disable => config::ChannelBinding::Disable,
            ChannelBinding::Prefer => config::ChannelBinding::Prefer,
            ChannelBinding::Require => config::ChannelBinding::Require,
        });
    Ok(settings)
}
