//! A minimal HTTP client for tests. It sends one request, and reads the response until the node closes the connection.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The timeout for an HTTP response, generous enough for a loaded machine.
const PATIENCE: Duration = Duration::from_secs(30);

/// An HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Told {
    /// The HTTP status code.
    pub status: u16,
    /// Status line and header lines.
    pub head: String,
    /// The response body.
    pub body: String,
}

impl Told {
    /// Whether a header has this value.
    pub fn has(&self, name: &str, value: &str) -> bool {
        let lines = self.head.lines().filter_map(|line| line.split_once(':'));
        lines.into_iter().any(|(found, is)| found.eq_ignore_ascii_case(name) && is.trim() == value)
    }
}

/// GET of a path.
///
/// # Errors
///
/// Nobody listens, or what comes is not HTTP.
pub async fn get(address: SocketAddr, path: &str) -> Result<Told> {
    request(address, "GET", path, &[], "").await
}

/// Sends an HTTP request with any method, additional header lines and a body.
///
/// # Errors
///
/// Nobody listens, or what comes is not HTTP.
pub async fn request(
    address: SocketAddr,
    method: &str,
    path: &str,
    headers: &[&str],
    body: &str,
) -> Result<Told> {
    let mut head = format!("{method} {path} HTTP/1.1\r\nHost: {address}\r\n");
    for header in headers {
        head.push_str(&format!("{header}\r\n"));
    }
    if !head.contains("\r\nConnection:") {
        head.push_str("Connection: close\r\n");
    }
    if !body.is_empty() {
        head.push_str(&format!("Content-Length: {}\r\n", body.len()));
    }
    let answer = async {
        let mut socket = TcpStream::connect(address).await?;
        socket.write_all(format!("{head}\r\n{body}").as_bytes()).await?;
        let mut bytes = Vec::new();
        socket.read_to_end(&mut bytes).await?;
        anyhow::Ok(String::from_utf8(bytes)?)
    };
    let what = || format!("{method} {path} of {address}");
    let text = tokio::time::timeout(PATIENCE, answer).await.with_context(what)?.with_context(what)?;
    let (head, body) = text.split_once("\r\n\r\n").with_context(|| format!("{}: {text:?}", what()))?;
    ensure!(head.starts_with("HTTP/1.1 "), "{}: {head:?}", what());
    let status = head.split(' ').nth(1).unwrap_or_default().parse()?;
    Ok(Told { status, head: head.to_owned(), body: body.to_owned() })
}
