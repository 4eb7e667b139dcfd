//! A minimal web server for the browser test. It serves three files, and receives the page's status messages at `/say`.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// The maximum size of a request, in bytes. The largest thing that the page sends is a stack trace.
const LONGEST: usize = 1 << 20;

/// The capacity of the channel for the page's status messages. A page sends only a few.
const WORDS: usize = 1000;

/// A running server.
pub(crate) struct Site {
    address: SocketAddr,
    words: mpsc::Receiver<String>,
    serving: JoinHandle<()>,
}

impl Site {
    /// Serves the page, and MQTT.js out of a directory of Node's modules.
    pub(crate) async fn open(modules: &Path) -> Result<Self> {
        let library = modules.join("mqtt/dist/mqtt.min.js");
        let library =
            std::fs::read_to_string(&library).with_context(|| format!("reading {}", library.display()))?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let (say, words) = mpsc::channel(WORDS);
        let serving = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (say, library) = (say.clone(), library.clone());
                // Ignore errors: a browser opens connections in advance and drops them unused.
                tokio::spawn(async move { answer(stream, &library, say).await.ok() });
            }
        });
        Ok(Self { address, words, serving })
    }

    /// The address that the web server listens on.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Waits for the next status message that the page sends to `/say`.
    pub(crate) async fn said(&mut self) -> Result<String> {
        self.words.recv().await.context("the server ended")
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

/// Reads one HTTP request, answers it, and closes the connection.
async fn answer(mut stream: TcpStream, library: &str, say: mpsc::Sender<String>) -> Result<()> {
    let mut request = Vec::new();
    let (head, body) = loop {
        if let Some(end) = request.windows(4).position(|window| window == b"\r\n\r\n") {
            let head = String::from_utf8(request[..end].to_vec())?.to_ascii_lowercase();
            let length = head.lines().find_map(|line| line.strip_prefix("content-length:"));
            let length: usize = length.map_or(Ok(0), |length| length.trim().parse())?;
            if request.len() >= end + 4 + length {
                break (head, String::from_utf8(request[end + 4..end + 4 + length].to_vec())?);
            }
        }
        ensure!(request.len() < LONGEST && stream.read_buf(&mut request).await? > 0, "no whole request");
    };
    let target = head.split(' ').nth(1).unwrap_or_default();
    let (status, kind, text) = match target.split('?').next().unwrap_or_default() {
        "/" => ("200 OK", "text/html", include_str!("page.html")),
        "/page.js" => ("200 OK", "text/javascript", include_str!("page.js")),
        "/mqtt.min.js" => ("200 OK", "text/javascript", library),
        "/say" => {
            say.send(body).await?;
            ("200 OK", "text/plain", "")
        }
        _ => ("404 Not Found", "text/plain", ""),
    };
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: {kind}; charset=utf-8\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        text.len()
    );
    stream.write_all(head.as_bytes()).await?;
    stream.write_all(text.as_bytes()).await?;
    stream.shutdown().await?;
    Ok(())
}
