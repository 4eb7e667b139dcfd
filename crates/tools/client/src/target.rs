//! The brokers of `--targets`, and the flags with which `quartet bench` and `quartet chaos` reach them.

use clap::Args;
use quartet_packet::{Topic, Utf8String};

use crate::{BrokerUrl, TlsFlags, Transport, TransportFlags};

/// The connection flags of `quartet pub` that apply to many clients, and the names that an ACL may demand.
#[derive(Args, Clone, Debug, Default)]
pub struct TargetFlags {
    /// Put all topics below this one, so that an ACL need only allow TOPIC/#
    #[arg(long, value_name = "TOPIC", value_parser = topic_prefix)]
    pub topic_prefix: Option<String>,

    /// Begin all client ids with this text
    #[arg(short = 'I', long, value_name = "PREFIX", value_parser = id_prefix)]
    pub id_prefix: Option<String>,

    /// The way to all targets.
    #[command(flatten)]
    pub transport: TransportFlags,

    /// TLS for all targets.
    #[command(flatten)]
    pub tls: TlsFlags,
}

impl TargetFlags {
    /// Whether any of the flags is given.
    pub fn any(&self) -> bool {
        let Self { topic_prefix, id_prefix, transport, tls } = self;
        topic_prefix.is_some() || id_prefix.is_some() || transport.any() || tls.any()
    }
}

/// One broker address from `--targets`, parsed and with its TLS files loaded.
#[derive(Clone, Debug)]
pub struct Target {
    /// The address as the user wrote it.
    pub name: String,
    /// Its host and port.
    pub url: BrokerUrl,
    /// How it is reached.
    pub transport: Transport,
}

impl Target {
    /// The error says what is wrong with the address or the flags.
    pub fn new(name: &str, flags: &TargetFlags) -> Result<Self, String> {
        let url = Self::parse(name)?;
        let of_url = url.transport(&flags.tls).map_err(|error| error.to_string())?;
        let websocket = flags.transport.websocket_path(of_url.websocket);
        let proxy = flags.transport.parse_proxy()?;
        let transport =
            Transport { tls: of_url.tls, websocket, bind: flags.transport.bind.clone(), unix: None, proxy };
        Ok(Self { name: name.to_owned(), url, transport })
    }

    /// Parses `HOST:PORT` or a URL.
    pub fn parse(text: &str) -> Result<BrokerUrl, String> {
        let url = match text.rsplit_once(':') {
            _ if text.contains("://") => text.to_owned(),
            Some((host, port)) => format!("mqtt://[{}]:{port}", host.trim_matches(['[', ']'])),
            None => {
                return Err(
                    "expected HOST:PORT or a URL, such as 127.0.0.1:1883 or mqtts://localhost".to_owned()
                );
            }
        };
        let url = url.parse::<BrokerUrl>().map_err(|error| error.to_string())?;
        if url.login.user_name.is_some() || url.login.password.is_some() {
            return Err("targets are written into the result; give credentials with -u and -P".to_owned());
        }
        Ok(url)
    }
}

/// A prefix may have this many bytes, and a topic prefix this many levels. That leaves room for the rest of each name.
const LONGEST_PREFIX: usize = 1024;
const DEEPEST_PREFIX: usize = 32;

/// Returns the prefix with a slash at its end.
fn topic_prefix(text: &str) -> Result<String, String> {
    let text = text.strip_suffix('/').unwrap_or(text);
    let fits = text.len() <= LONGEST_PREFIX && text.split('/').count() <= DEEPEST_PREFIX;
    match fits && Topic::try_from(text).is_ok_and(|topic| !topic.is_dollar()) {
        true => Ok(format!("{text}/")),
        false => Err("write a short topic without wildcards or a leading $, such as tests/alice".to_owned()),
    }
}

fn id_prefix(text: &str) -> Result<String, String> {
    match text.len() <= LONGEST_PREFIX && Utf8String::try_from(text).is_ok() {
        true => Ok(text.to_owned()),
        false => Err(format!("write a text of at most {LONGEST_PREFIX} bytes")),
    }
}
