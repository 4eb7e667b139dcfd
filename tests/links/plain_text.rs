//! Secrets on their way to another machine. `0.0.0.0` stands for that machine: it is no loopback address, but leads to `127.0.0.1`.

use std::fs;
use std::sync::{Arc, Mutex};

use anyhow::{Result, ensure};
use quartet_tests::until;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use crate::links::stage::{PASSWORD, on_stage};

/// Records what it hears. To a client of PostgreSQL it declines TLS, and asks for the plain password.
struct Listener {
    host: String,
    heard: Arc<Mutex<Vec<u8>>>,
}

impl Listener {
    async fn start() -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let this = Self { host: format!("0.0.0.0:{}", listener.local_addr()?.port()), heard: Arc::default() };
        let heard = Arc::clone(&this.heard);
        tokio::spawn(async move {
            while let Ok((mut socket, _)) = listener.accept().await {
                let mut buffer = [0; 4096];
                while let Ok(length @ 1..) = socket.read(&mut buffer).await {
                    heard.lock().expect("a lock").extend(&buffer[..length]);
                    let answer: &[u8] = match (buffer[0], length) {
                        (0, 8) => b"N",
                        (0, _) => b"R\0\0\0\x08\0\0\0\x03",
                        _ => break,
                    };
                    socket.write_all(answer).await.ok();
                }
            }
        });
        Ok(this)
    }

    fn has_password(&self) -> bool {
        String::from_utf8_lossy(&self.heard.lock().expect("a lock")).contains(PASSWORD)
    }
}

#[test]
fn secret_leaves_without_tls_only_after_force() -> Result<()> {
    on_stage(async |stage| {
        let far = Listener::start().await?;
        let to = format!("mqtt://north@{}", far.host);
        let flags = format!("hub --filter a --password-secret right --to {to}");
        let file = stage.file("cluster.toml");
        fs::write(
            &file,
            format!("links.hub = {{ to = {to:?}, filters = [\"a\"], password_secret = \"right\" }}"),
        )?;
        for command in
            [format!("link add {flags}"), format!("link test {flags}"), format!("apply {}", file.display())]
        {
            stage.try_run(&command).await?.expect_code(1)?.says(&[
                "the secret right",
                "without TLS",
                "--force",
            ])?;
        }
        let definition = json!({ "to": to, "filters": ["a"], "password_secret": "right" });
        let (status, answer) = stage.api("PUT", "links/hub", &definition).await?;
        ensure!(status == 409 && answer.to_string().contains("without TLS"), "{status}: {answer}");
        ensure!(!far.has_password());

        stage.run(&format!("link add {flags} --force")).await?;
        until("the password comes", || async { Ok(far.has_password()) }).await?;
        for command in ["change hub --add filter b", "pause hub", "resume hub"] {
            stage.run(&format!("link {command}")).await?;
        }
        stage.try_run("link change hub --password-secret wrong").await?.expect_code(1).map(drop)
    })
}

#[test]
fn postgresql_gets_the_plain_password_only_if_the_url_asks_for_that() -> Result<()> {
    on_stage(async |stage| {
        let far = Listener::start().await?;
        let url = format!("postgresql://app@{}/plant", far.host);
        stage
            .add_failing(
                "rows",
                &format!("--filter a --password-secret right --to {url}"),
                "the plain password",
            )
            .await?;
        let change = format!("link change rows --to {url}?sslmode=disable");
        stage.try_run(&change).await?.expect_code(1)?.says(&["--force"])?;
        ensure!(!far.has_password());
        stage.run(&format!("{change} --force")).await?;
        until("the password comes", || async { Ok(far.has_password()) }).await
    })
}
