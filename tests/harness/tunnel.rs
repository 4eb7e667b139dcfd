//! TLS for test clients: a plain port in front of a listener with TLS.
//!
//! ```text
//!   Client ── plain ──► Tunnel (Python's ssl, so OpenSSL) ── TLS ──► node
//! ```
//! It is another implementation of TLS than the broker's, and every client of this harness can use it.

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
    /// The CA that it trusts: a PEM file.
    pub authority: &'a Path,
    /// Its certificate.
    pub certificate: Option<&'a Issued>,
    /// `TLSv1_2` or `TLSv1_3`.
    pub version: &'a str,
    /// A line before TLS; none if it is empty.
    pub header: &'a str,
}

impl<'a> TunnelOptions<'a> {
    /// TLS 1.3 without a certificate.
    pub fn new(authority: &'a Path) -> Self {
        Self { authority, certificate: None, version: "TLSv1_3", header: "" }
    }
}

/// The tunnel; it ends with this value.
#[derive(Debug)]
pub struct Tunnel {
    address: SocketAddr,
    said: Arc<Mutex<Vec<String>>>,
    _process: Child,
}

impl Tunnel {
    /// From `address`, which must be free, to `target`.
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

    /// Waits for a line with this text, and takes all lines up to it.
    ///
    /// # Errors
    ///
    /// There is none in time; with the lines that came.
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
