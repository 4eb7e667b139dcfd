//! The flags that say where the broker is and how to reach it.

use std::path::PathBuf;

use clap::Args;
use quartet_client::{BrokerUrl, DEFAULT_WEBSOCKET_PATH, Login, Scheme, TlsFlags, Transport, TransportFlags};

use crate::commands::dialect::{Dialect, wrong_usage};

#[derive(Args, Debug)]
pub(super) struct RouteFlags {
    /// Host name or IP address of the broker [default: 127.0.0.1; with TLS localhost]
    #[arg(short = 'h', long, value_name = "HOST")]
    host: Option<String>,

    /// Port of the broker [default: 1883; with TLS 8883; with --ws 80 or 443]
    #[arg(short, long, value_name = "PORT")]
    port: Option<u16>,

    // URLs are parsed later, since clap would print a wrong one with its password.
    /// Broker, login and topic in one: `mqtt://USER:PASSWORD@HOST:PORT/TOPIC`; also mqtts, ws and wss
    #[arg(short = 'L', long, value_name = "URL")]
    url: Option<String>,

    #[command(flatten)]
    transport: TransportFlags,

    /// Connect to this Unix socket instead of a port
    #[arg(long, value_name = "PATH", conflicts_with_all = ["bind", "proxy"])]
    unix: Option<PathBuf>,

    /// Has no effect, since Nagle's algorithm is always disabled
    #[arg(long, hide = true)]
    nodelay: bool,

    #[command(flatten)]
    tls: TlsFlags,
}

impl RouteFlags {
    /// Combines the flags into the broker's URL, including the login and topic of `-L`, and the transport settings. Reads the TLS files.
    pub(super) fn resolve(self, dialect: Dialect) -> anyhow::Result<(BrokerUrl, Transport)> {
        let url = self.url.as_deref().map(str::parse::<BrokerUrl>).transpose();
        let url = url.map_err(|why| wrong_usage(format!("-L: {why}")))?;
        let proxy = self.transport.parse_proxy().map_err(wrong_usage)?;
        let port = self.port.or(url.as_ref().map(|url| url.port));
        let asks_for_tls = match dialect {
            Dialect::Quartet => self.tls.any(),
            // In Mosquitto's clients, port 8883 turns TLS on, and flags that only adjust TLS do not.
            Dialect::Mosquitto => {
                port == Some(8883)
                    || TlsFlags { insecure: false, tls_alpn: None, tls_version: None, ..self.tls.clone() }
                        .any()
            }
        };
        let url_has_websocket = url.as_ref().is_some_and(|url| url.scheme.websocket);
        let scheme = Scheme {
            tls: asks_for_tls || url.as_ref().is_some_and(|url| url.scheme.tls),
            websocket: self.transport.has_websocket() || url_has_websocket,
        };
        // The path in the URL of `-L` is the topic.
        let path_of_url = if url_has_websocket { Some(DEFAULT_WEBSOCKET_PATH.to_owned()) } else { None };
        let transport = Transport {
            tls: scheme.tls.then(|| self.tls.load()).transpose()?,
            websocket: self.transport.websocket_path(path_of_url),
            bind: self.transport.bind,
            unix: self.unix,
            proxy,
        };
        // With TLS the default host is `localhost`, because certificates list host names more often than IP addresses.
        let here = if scheme.tls || dialect == Dialect::Mosquitto { "localhost" } else { "127.0.0.1" };
        let (host, login, path) = match url {
            Some(url) => (url.host, url.login, url.path),
            None => (here.to_owned(), Login::default(), None),
        };
        let (host, port) = (self.host.unwrap_or(host), port.unwrap_or(scheme.default_port()));
        Ok((BrokerUrl { scheme, login, host, port, path }, transport))
    }
}
