//! Flags that `quartet pub`, `sub` and `rr` share: the broker, the client and its will. They are named as mosquitto's.

mod packet_log;
mod properties;
mod route;
mod unsupported;

use std::ffi::OsString;
use std::io::Write;
use std::os::unix::ffi::OsStringExt as _;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use bytes::Bytes;
use clap::Args;
use quartet_client::{Extras, Login, Options, PacketObserver, Password};
use quartet_packet::{QoS, Topic, Utf8String, Version, Will};
use quartet_units::parse_seconds;

use super::dialect::{Dialect, ExitStyle, wrong_usage};
use super::style::WARNING;
use packet_log::PacketLog;
use properties::Properties;
use route::RouteFlags;
use unsupported::UnsupportedFlags;

/// The default session expiry (`-x`) of a persistent session (`-c`), in seconds. A day is enough to reconnect, and no session stays for
/// ever by accident.
const EXPIRY_OF_KEPT: u32 = 86_400;

/// The broker to connect to, and the client that connects.
#[derive(Args, Debug)]
pub(crate) struct ConnectFlags {
    #[command(flatten)]
    route: RouteFlags,

    /// Client id [default: a random one]
    #[arg(short, long, value_name = "CLIENT_ID", value_parser = parse_string)]
    id: Option<Utf8String>,

    /// Make the client id from this text and the process id
    #[arg(short = 'I', long, value_name = "PREFIX", conflicts_with_all = ["id", "persistent"])]
    id_prefix: Option<String>,

    /// Resume the session of this client id, and keep it when the command exits; needs -i
    #[arg(short = 'c', long = "disable-clean-session", requires = "id")]
    persistent: bool,

    /// Seconds that the broker keeps the session without a connection; -1 is for ever [default: 86400 with -c, else 300]
    #[arg(short = 'x', long, value_name = "SECONDS", allow_negative_numbers = true, value_parser = parse_expiry)]
    session_expiry: Option<u32>,

    /// User name
    #[arg(short, long = "username", value_name = "NAME", value_parser = parse_string)]
    user_name: Option<Utf8String>,

    /// Password; before MQTT 5.0 it needs a user name
    #[arg(short = 'P', long, alias = "pw", value_name = "PASSWORD", allow_hyphen_values = true)]
    #[arg(env = "QUARTET_PASSWORD", hide_env_values = true)]
    password: Option<Password>,

    /// MQTT version: 5, 311 or 31 (also mqttv5, mqttv311, mqttv31) [default: 5]
    #[arg(short = 'V', long = "protocol-version", value_name = "VERSION", value_parser = parse_version)]
    version: Option<Version>,

    /// Add a property to a packet, and use MQTT 5.0: -D publish content-type text/plain, -D connect user-property KEY VALUE
    #[arg(short = 'D', long, value_names = ["PACKET", "NAME", "VALUE"], num_args = 3..=4, allow_negative_numbers = true)]
    #[arg(long_help = properties::HELP)]
    property: Vec<String>,

    /// Keep alive in seconds; 0 turns it off
    #[arg(short, long, value_name = "SECONDS", default_value_t = 60, value_parser = parse_seconds::<u16>)]
    keepalive: u16,

    /// Topic of the will, a message that the broker publishes if the connection is lost
    #[arg(long, value_name = "TOPIC", value_parser = parse_topic)]
    will_topic: Option<Topic>,

    /// Payload of the will [default: empty]
    #[arg(long, value_name = "TEXT", requires = "will_topic", allow_hyphen_values = true)]
    will_payload: Option<OsString>,

    /// Quality of service of the will
    #[arg(long, value_name = "QOS", requires = "will_topic", default_value = "0", value_parser = parse_qos)]
    will_qos: QoS,

    /// Retain the will
    #[arg(long, requires = "will_topic")]
    will_retain: bool,

    /// Seconds that the broker waits for this client to return before it publishes the will; MQTT 5.0 only
    #[arg(long, value_name = "SECONDS", requires = "will_topic", default_value_t = 0, value_parser = parse_seconds::<u32>)]
    will_delay: u32,

    /// Print a line for each packet on standard output
    #[arg(short, long)]
    debug: bool,

    /// Print no errors, except for wrong usage
    #[arg(long)]
    quiet: bool,

    #[command(flatten)]
    unsupported: UnsupportedFlags,

    /// Print help
    #[arg(long, action = clap::ArgAction::Help)]
    help: Option<bool>,
}

/// The validated connection flags, with the defaults of Quartet or of Mosquitto filled in.
pub(super) struct ClientPlan {
    pub(super) options: Options,
    pub(super) properties: Properties,
    /// The topic from the path of the `-L` URL, if it has one.
    pub(super) topic: Option<String>,
    pub(super) persistent: bool,
    /// The session expiry interval in seconds. `None` leaves it to the command.
    pub(super) session_expiry: Option<u32>,
    pub(super) quiet: bool,
}

impl ConnectFlags {
    /// How the command reports its result.
    pub(super) fn exit_style(&self, dialect: Dialect) -> ExitStyle {
        ExitStyle { dialect, quiet: self.quiet, version: self.version(dialect) }
    }

    /// These flags, with MQTT 5.0 unless they name another version.
    pub(super) fn preferring_v5(self) -> Self {
        Self { version: self.version.or(Some(Version::V5)), ..self }
    }

    fn version(&self, dialect: Dialect) -> Version {
        let usual = if dialect == Dialect::Mosquitto { Version::V3_1_1 } else { Version::V5 };
        if self.property.is_empty() { self.version.unwrap_or(usual) } else { Version::V5 }
    }

    /// Validates the flags and builds the client's options. `role`, such as `pub`, becomes part of a random client id. `own_packets` are
    /// the command-specific packets that `-D` may name.
    pub(super) fn plan(
        self,
        role: &str,
        own_packets: &[&str],
        dialect: Dialect,
    ) -> anyhow::Result<ClientPlan> {
        self.unsupported.check().map_err(wrong_usage)?;
        let version = self.version(dialect);
        let client_id = match (self.id, self.id_prefix) {
            (Some(id), _) => Ok(id),
            (None, Some(prefix)) => Utf8String::try_from(format!("{prefix}{}", std::process::id())),
            (None, None) => Utf8String::try_from(format!("quartet-{role}-{:08x}", rand::random::<u32>())),
        };
        let client_id = client_id.context("client id")?;
        let properties = Properties::parse(&self.property, own_packets, &client_id).map_err(wrong_usage)?;
        let (url, transport) = self.route.resolve(dialect)?;
        let login = Login {
            user_name: url.login.user_name.or(self.user_name),
            password: url.login.password.or(self.password),
        };
        ensure!(
            version.is_v5() || login.user_name.is_some() || login.password.is_none(),
            "before MQTT 5.0 a password needs a user name; give one with -u"
        );
        let will = self.will_topic.map(|topic| Will {
            qos: self.will_qos,
            retain: self.will_retain,
            delay_interval: properties.will_delay.unwrap_or(self.will_delay),
            message_expiry: properties.will.expiry,
            properties: properties.will.forwarded.clone(),
            ..Will::new(topic, Bytes::from(self.will_payload.unwrap_or_default().into_vec()))
        });
        let given_expiry =
            self.session_expiry.or(properties.connect.session_expiry).filter(|_| version.is_v5());
        let session_expiry = given_expiry.or(match (dialect, self.persistent) {
            (Dialect::Quartet, true) => Some(EXPIRY_OF_KEPT),
            (Dialect::Quartet, false) => None,
            (Dialect::Mosquitto, true) => Some(u32::MAX),
            (Dialect::Mosquitto, false) => Some(0),
        });
        let mut disconnect = properties.disconnect.clone();
        if dialect == Dialect::Mosquitto {
            // With Mosquitto's clients, the session outlives the command by `-x` seconds even without `-c`.
            disconnect.session_expiry = disconnect.session_expiry.or(given_expiry);
        }
        let log = || Arc::new(PacketLog::new(client_id.clone(), version)) as Arc<dyn PacketObserver>;
        let extras = Extras {
            connect: Some(properties.connect.clone()),
            disconnect: Some(disconnect),
            observer: self.debug.then(log),
            single_try: dialect == Dialect::Mosquitto,
            feature: None,
            asks_for_refusals: false,
        };
        let keep_alive = Duration::from_secs(self.keepalive.into());
        Ok(ClientPlan {
            options: Options {
                host: url.host,
                port: url.port,
                transport,
                version,
                client_id,
                login,
                keep_alive,
                will,
                extras,
            },
            properties,
            topic: url.path.filter(|topic| !topic.is_empty()),
            persistent: self.persistent,
            session_expiry,
            quiet: self.quiet,
        })
    }
}

/// Prints what happens to the connection on standard error, since standard output is for messages. Repeated lines are printed once.
pub(super) fn reporter(quiet: bool) -> impl FnMut(&str) {
    let mut last = String::new();
    move |line| {
        if !quiet && line != last {
            line.clone_into(&mut last);
            // Ignore a write error: if stderr is closed, nobody would read the line.
            let _written = writeln!(anstream::stderr().lock(), "{WARNING}{line}{WARNING:#}");
        }
    }
}

pub(super) fn parse_topic(text: &str) -> Result<Topic, String> {
    Topic::try_from(text).map_err(|error| error.to_string())
}

pub(super) fn parse_qos(text: &str) -> Result<QoS, String> {
    text.parse().ok().and_then(QoS::from_u8).ok_or_else(|| "QoS is 0, 1 or 2".to_owned())
}

fn parse_string(text: &str) -> Result<Utf8String, String> {
    Utf8String::try_from(text).map_err(|error| error.to_string())
}

fn parse_expiry(text: &str) -> Result<u32, &'static str> {
    match text {
        "-1" | "∞" => Ok(u32::MAX),
        _ => parse_seconds(text).map_err(|_| "expected seconds from 0 to 4294967295, or -1 for ever"),
    }
}

fn parse_version(text: &str) -> Result<Version, String> {
    match text.to_ascii_lowercase().trim_start_matches("mqttv").replace('.', "").as_str() {
        "5" | "50" => Ok(Version::V5),
        "311" => Ok(Version::V3_1_1),
        "31" => Ok(Version::V3_1),
        _ => Err("the versions are 5, 311 and 31".to_owned()),
    }
}
