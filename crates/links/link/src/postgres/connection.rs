//! The parameters of a PostgreSQL URL, as `psql` reads them and as hosting services hand them out.

use std::num::NonZeroU32;
use std::time::Duration;

use crate::TargetUrl;
use crate::error::UrlError;
use crate::url::{choice, decoded};

/// The minimum and maximum of `connect_timeout`, in seconds. It applies to each host, and must leave time to try the next host.
const CONNECT_SECONDS: (u64, u64) = (2, 25);

/// The most seconds and probes that Linux takes for keepalive.
const MOST_SECONDS: u32 = 32_767;
const MOST_PROBES: u32 = 127;

/// The URL's parameters for TCP. As in libpq, the number 0 means the default.
#[derive(Clone, Copy, Debug, Default)]
pub struct TcpPlan {
    /// `keepalives=0`
    pub is_unprobed: bool,
    /// `keepalives_idle`, in seconds
    pub idle: Option<NonZeroU32>,
    /// `keepalives_interval`, in seconds
    pub interval: Option<NonZeroU32>,
    /// `keepalives_count`
    pub probes: Option<NonZeroU32>,
    /// `tcp_user_timeout`, in milliseconds
    pub user_timeout: Option<NonZeroU32>,
}

impl TcpPlan {
    /// Returns false unless this is one of its parameters, with a value that works.
    fn set_parameter(&mut self, name: &str, value: &str) -> bool {
        let Ok(number) = value.parse() else { return false };
        match name {
            "keepalives" => self.is_unprobed = number == 0,
            "keepalives_idle" if number <= MOST_SECONDS => self.idle = NonZeroU32::new(number),
            "keepalives_interval" if number <= MOST_SECONDS => self.interval = NonZeroU32::new(number),
            "keepalives_count" if number <= MOST_PROBES => self.probes = NonZeroU32::new(number),
            "tcp_user_timeout" if number <= i32::MAX.cast_unsigned() => {
                self.user_timeout = NonZeroU32::new(number)
            }
            _ => return false,
        }
        true
    }
}

/// Whether a link does what this parameter asks for anyway: it has one connection, prepares no statement, and writes UTF-8 to a primary.
/// `None` for a parameter that is not known.
fn holds_anyway(name: &str, value: &str) -> Option<bool> {
    let values: &[&str] = match name {
        "pgbouncer"
        | "supa"
        | "connection_limit"
        | "pool_timeout"
        | "statement_cache_size"
        | "uselibpqcompat" => return Some(true),
        "client_encoding" => &["utf8", "utf-8", "unicode"],
        "target_session_attrs" => &["any", "read-write", "primary"],
        "load_balance_hosts" => &["disable"],
        "sslcompression" => &["0"],
        "sslsni" => &["1"],
        "sslnegotiation" => &["postgres"],
        "gssencmode" => &["disable", "prefer"],
        "socket_timeout"
        | "keepalives"
        | "keepalives_idle"
        | "keepalives_interval"
        | "keepalives_count"
        | "tcp_user_timeout" => &[],
        _ => return None,
    };
    Some(values.iter().any(|known| known.eq_ignore_ascii_case(value)))
}

/// How a link connects to PostgreSQL.
#[derive(Clone, Debug)]
pub struct ConnectionPlan {
    /// The user name for the login.
    pub user: String,
    /// The name of the database.
    pub database: String,
    /// Whether TLS is used, and how the server's certificate is checked.
    pub ssl_mode: SslMode,
    /// Whether a server on another machine is refused the plain password. That holds unless the URL names an `sslmode`, or the server's
    /// certificate is checked.
    pub withholds_password: bool,
    /// Whether the login is tied to the TLS connection.
    pub channel_binding: ChannelBinding,
    /// The URL's `options` parameter, which is passed to the server at login.
    pub options: Option<String>,
    /// The name under which the server lists the connection.
    pub application_name: Option<String>,
    /// Longest wait for one host.
    pub connect_timeout: Option<Duration>,
    /// The options of the socket.
    pub tcp: TcpPlan,
    /// A parameter whose wish the link cannot grant. Only a link from before 0.9.0 may have one.
    pub(crate) without_effect: Option<String>,
    /// The default schema, for a table name without one.
    pub(super) schema: Option<String>,
}

/// PostgreSQL's `sslmode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SslMode {
    /// No TLS.
    Disable,
    /// TLS if the server refuses the link without it, with any certificate.
    Allow,
    /// TLS if that works, with any certificate.
    Prefer,
    /// TLS with any certificate.
    Require,
    /// TLS with a certificate from a known CA.
    VerifyCa,
    /// TLS with a certificate from a known CA that also matches the host name.
    VerifyFull,
}

/// PostgreSQL's `channel_binding`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChannelBinding {
    /// Never use channel binding.
    Disable,
    /// Use channel binding if the server supports it.
    Prefer,
    /// Fail unless the login uses channel binding.
    Require,
}

impl ConnectionPlan {
    pub(super) fn new(url: &TargetUrl, has_authority: bool) -> Result<Self, UrlError> {
        use SslMode::{Allow, Disable, Prefer, Require, VerifyCa, VerifyFull};
        let mut plan = Self {
            user: url.user.clone().unwrap_or_default(),
            database: decoded(&url.path),
            ssl_mode: Prefer,
            withholds_password: false,
            channel_binding: ChannelBinding::Prefer,
            options: None,
            application_name: None,
            connect_timeout: None,
            tcp: TcpPlan::default(),
            without_effect: None,
            schema: None,
        };
        let modes = [
            ("disable", Disable),
            ("allow", Allow),
            ("prefer", Prefer),
            ("require", Require),
            ("verify-ca", VerifyCa),
            ("verify-full", VerifyFull),
        ];
        let bindings = [
            ("disable", ChannelBinding::Disable),
            ("prefer", ChannelBinding::Prefer),
            ("require", ChannelBinding::Require),
        ];
        let mut checks = has_authority;
        for (name, value) in url.parameters() {
            match name.as_str() {
                "sslmode" => plan.ssl_mode = choice("?sslmode=", &value, &modes)?,
                "ssl" => {
                    plan.ssl_mode = choice(
                        "?ssl=",
                        &value,
                        &[("true", Require), ("require", Require), ("false", Disable)],
                    )?
                }
                "sslrootcert" if value == "system" => checks = true,
                "sslrootcert" | "sslcert" | "sslkey" => {
                    return Err(UrlError::FileParameter { name });
                }
                "channel_binding" => plan.channel_binding = choice("?channel_binding=", &value, &bindings)?,
                "connect_timeout" => {
                    let seconds: u64 = value.parse().map_err(|_| UrlError::ConnectTimeout)?;
                    plan.connect_timeout = (seconds > 0)
                        .then(|| Duration::from_secs(seconds.clamp(CONNECT_SECONDS.0, CONNECT_SECONDS.1)));
                }
                "options" => plan.options = Some(value),
                "application_name" => plan.application_name = Some(value),
                "fallback_application_name" => _ = plan.application_name.get_or_insert(value),
                "schema" | "currentschema" => plan.schema = Some(value),
                "user" => plan.user = value,
                "dbname" => plan.database = value,
                "gssencmode" if value == "require" => {
                    return Err(UrlError::Gssapi);
                }
                _ if plan.tcp.set_parameter(&name, &value) => {}
                _ => match holds_anyway(&name, &value) {
                    Some(true) => {}
                    Some(false) => plan.without_effect = Some(name),
                    None => return Err(UrlError::UnknownParameter { name }),
                },
            }
        }
        if plan.user.is_empty() || plan.database.is_empty() {
            return Err(UrlError::NoUserOrDatabase);
        }
        plan.withholds_password =
            !checks && !url.parameters().any(|(name, _)| ["sslmode", "ssl"].contains(&name.as_str()));
        plan.ssl_mode = match plan.ssl_mode {
            Disable if checks => return Err(UrlError::AuthorityWithoutTls),
            Allow | Prefer | Require if checks => VerifyFull,
            mode => mode,
        };
        Ok(plan)
    }
}
