//! A tunnel that lets plain TCP test clients connect to a TLS listener.
//!
//! ```text
//!   Client ── plain ──► Tunnel (Python's ssl, so OpenSSL) ── TLS ──► node
//! ```
//! The tunnel uses a different TLS implementation than the broker does, and works with every client of this harness.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context as _, Result};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::{Issued, SOON, eventually};

/// How a tunnel speaks TLS.
#[derive(Clone, Copy, Debug)]
pub struct TunnelOptions<'a> {
    /// The PEM file of the CA that the tunnel trusts.
    pub authority: &'a Path,
    /// The client certificate that the tunnel presents, if any.
    pub certificate: Option<&'a Issued>,
    /// The TLS version to use: `TLSv1_2` or `TLSv1_3`.
    pub version: &'a str,
    /// A line to send before the TLS handshake, such as a PROXY protocol header. Empty for none.
    pub header: &'a str,
}

impl<'a> TunnelOptions<'a> {
    /// Options for TLS 1.3 without a client certificate.
    pub fn new(authority: &'a Path) -> Self {
        Self { authority, certificate: None, version: "TLSv1_3", header: "" }
    }
}

/// A running TLS tunnel. Its process is killed when this value is dropped.
#[derive(Debug)]
pub struct Tunnel {
    address: SocketAddr,
    said: Arc<Mutex<Vec<String>>>,
    _process: Child,
}

impl Tunnel {
    /// Starts a tunnel that listens on `address`, which must be free, and forwards to `target` over TLS.
    ///
    /// # Errors
    ///
    /// Python cannot be started, or does not listen in time.
    pub async fn open(address: SocketAddr, target: SocketAddr, options: TunnelOptions<'_>) -> Result<Self> {
        let mut command = Command::new("python3");
        command.arg(crate::package().join("harness/tunnel.py"));
        for end in [address, target] {
            command.arg(end.ip().to_string()).arg(end.port().to_string());
        }
        command.arg(options.authority).arg(options.version).arg(options.header);
        if let Some(own) = options.certificate {
            command.arg(&own.certificate).arg(&own.key);
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn().context("python3 cannot be started")?;
        let lines = BufReader::new(process.stdout.take().context("no stdout")?);
        let said = Arc::new(Mutex::new(Vec::new()));
        let heard = Arc::clone(&said);
        tokio::spawn(async move {
            let mut lines = lines.lines();
            while let Ok(Some(line)) = lines.next_line().await {
                heard.lock().unwrap_or_else(PoisonError::into_inner).push(line);
            }
        });
        let tunnel = Self { address, said, _process: process };
        tunnel.says("ready").await?;
        Ok(tunnel)
    }

    /// Where clients connect.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Waits for the tunnel to print a line that contains `words`. Returns that line, and discards all earlier lines.
    ///
    /// # Errors
    ///
    /// Fails if no such line is printed in time. The error shows the lines that were printed.
    pub async fn says(&self, words: &str) -> Result<String> {
        let what = format!("the tunnel says {words:?}");
        let found = eventually(&what, SOON, || async {
            let mut said = self.said.lock().unwrap_or_else(PoisonError::into_inner);
            let place = said.iter().position(|line| line.contains(words));
            Ok(place.and_then(|place| said.drain(..=place).next_back()))
        });
        found.await.with_context(|| {
            format!("it said {:?}", self.said.lock().unwrap_or_else(PoisonError::into_inner))
        })
    }
}
