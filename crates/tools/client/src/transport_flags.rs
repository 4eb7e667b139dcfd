//! The flags for a WebSocket, a local address and a proxy, which all commands that connect to a broker share.

use clap::Args;

use crate::{DEFAULT_WEBSOCKET_PATH, Proxy};

/// How a broker is reached, apart from TLS.
#[derive(Args, Clone, Debug, Default)]
pub struct TransportFlags {
    /// Connect with a WebSocket
    #[arg(long)]
    ws: bool,

    /// Connect with a WebSocket at this path [default: /mqtt]
    #[arg(long, value_name = "PATH")]
    ws_path: Option<String>,

    /// Connect from this local address
    #[arg(short = 'A', long, value_name = "ADDRESS")]
    pub bind: Option<String>,

    /// Connect through a SOCKS5 proxy: `socks5h://USER:PASSWORD@HOST:PORT`
    #[arg(long, value_name = "URL")]
    proxy: Option<String>,
}

impl TransportFlags {
    /// Whether any of the flags is given.
    pub fn any(&self) -> bool {
        let Self { ws, ws_path, bind, proxy } = self;
        *ws || ws_path.is_some() || bind.is_some() || proxy.is_some()
    }

    /// Whether the flags ask for a WebSocket.
    pub fn has_websocket(&self) -> bool {
        self.ws || self.ws_path.is_some()
    }

    /// The path of the WebSocket, if the flags or the broker's URL ask for one. `--ws-path` wins over the URL's path.
    pub fn websocket_path(&self, of_url: Option<String>) -> Option<String> {
        match &self.ws_path {
            Some(path) => Some(format!("/{}", path.trim_start_matches('/'))),
            None if self.ws && of_url.is_none() => Some(DEFAULT_WEBSOCKET_PATH.to_owned()),
            None => of_url,
        }
    }

    /// Parses `--proxy`. That is not left to clap, whose error would print the proxy's password.
    pub fn parse_proxy(&self) -> Result<Option<Proxy>, String> {
        self.proxy.as_deref().map(str::parse).transpose().map_err(|why| format!("--proxy: {why}"))
    }
}
