//! Publishing over HTTP under load: batches, keep-alive connections, and more open requests than a node allows.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use quartet_tests::{ClusterOptions, Connect, LIMIT, Version, http, story, until};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::security::users::Plant;

const MESSAGE: &str = r#"{"topic": "shop/1", "payload": {"n": 1}}"#;

/// A backend's keep-alive HTTP connection to a node.
struct Backend(BufReader<TcpStream>);

impl Backend {
    async fn open(address: SocketAddr) -> Result<Self> {
        Ok(Self(BufReader::new(TcpStream::connect(address).await?)))
    }

    async fn send(&mut self, path: &str, headers: &str, body: &str) -> Result<()> {
        let request = format!(
            "POST /api/v1/{path} HTTP/1.1\r\nHost: q\r\n{headers}Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        Ok(self.0.write_all(request.as_bytes()).await?)
    }

    /// Reads one HTTP response, headers included. It relies on the body being one line of JSON.
    async fn answer(&mut self) -> Result<String> {
        let mut text = String::new();
        while !text.ends_with("}\n") {
            ensure!(self.0.read_line(&mut text).await? > 0, "closed after {text:?}");
        }
        Ok(text)
    }

    async fn ask(&mut self, path: &str, headers: &str, body: &str) -> Result<String> {
        self.send(path, headers, body).await?;
        self.answer().await
    }
}

fn basic(user: &str, secret: &str) -> String {
    format!("Authorization: Basic {}\r\n", BASE64_STANDARD.encode(format!("{user}:{secret}")))
}

#[test]
fn http_connection_survives_rejected_publishes_which_show_in_logs_and_metrics() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        plant.ask(0, "PUT access", json!({"text": "allow everyone all %u/#"}), 200).await?;
        let shop = basic("shop", &plant.run("user add shop").await?);
        let (mut backend, large) = (Backend::open(plant.cluster.http_address(0)).await?, "x".repeat(2 << 20));
        for (headers, body, words) in [
            (String::new(), large.as_str(), "www-authenticate: Basic realm"),
            (basic("shop", "guess"), MESSAGE, " 401 "),
            (format!("{shop}Origin: https://example.org\r\n"), MESSAGE, "CSRF"),
            (shop.clone(), &large, " 413 "),
            (
                format!("Authorization: Basic {}\r\n", BASE64_STANDARD.encode(b"shop:\xe4")),
                MESSAGE,
                "not UTF-8",
            ),
            (shop.clone(), r#"{"topic": "firmware", "payload": ""}"#, " 403 "),
            (format!("{shop}Idempotency-Key: \"a\"\r\n"), MESSAGE, r#""repeated":false}"#),
            (format!("{shop}X-Idempotency-Key: a\r\n"), MESSAGE, r#"{"repeated":true}"#),
            (
                shop.clone(),
                r#"{"topic": "shop/2", "payload": 0, "properties": {"user": [["idempotency-key", "a"]]}}"#,
                " 422 ",
            ),
        ] {
            let answer = backend.ask("publish/", &headers, body).await?;
            ensure!(answer.contains(words), "{answer}");
        }
        let why = plant.tries("why shop").await?.stdout;
        ensure!(
            ["1 message over HTTP", "JWT is wrong", "\"firmware\"", "denied by default"]
                .iter()
                .all(|words| why.contains(words)),
            "{why}"
        );
        plant.cluster.logs(0, &["refused with 403", "shop"]).await?;
        plant.cluster.metric_becomes(0, "quartet_publishes_received_total", 4).await?;
        plant.cluster.metric_becomes(0, "quartet_access_denied_total{action=\"publish\"}", 1).await
    })
}

#[test]
fn a_batch_that_is_repeated_across_a_failover_arrives_once_and_in_order() -> Result<()> {
    story(LIMIT, async {
        let mut plant = Plant::start().await?;
        let (shop, leader) =
            (basic("shop", &plant.run("user add shop").await?), plant.cluster.leader().await?);
        plant.run("settings set maximum_retained_messages=0").await?;
        let other = plant.cluster.others(leader)[0];
        plant.connect(other, &Connect::kept(Version::V5, "reader")).await?.subscribe(1, &[("#", 1)]).await?;
        plant.cluster.until_left("reader").await?;
        let message = |n: usize| json!({"key": n, "topic": "t", "payload": n});
        let batch = json!({"messages": Vec::from_iter((0..1000).map(message))}).to_string();
        let mut lost = Backend::open(plant.cluster.http_address(leader)).await?;
        lost.send("publish/batch", &shop, &batch).await?;
        until("a part is published", || async {
            Ok(plant.cluster.session("reader").await?["queued_messages"] != 0)
        })
        .await?;
        plant.cluster.kill(leader)?;
        let again = || async {
            Backend::open(plant.cluster.http_address(other)).await?.ask("publish/batch", &shop, &batch).await
        };
        until("the batch is confirmed", || async { Ok(again().await?.starts_with("HTTP/1.1 200")) }).await?;

        // The batch is long enough to be split into several commands. After the first message to `t` is rejected, those in later commands
        // must be too.
        let first = [
            json!({"topic": "t", "payload": 0, "retain": true}),
            json!({"topic": "u", "payload": 1000}),
            json!({}),
        ];
        let mixed = json!({"messages": Vec::from_iter(first.into_iter().chain((2000..2900).map(message)))});
        let answer = plant.ask(other, "POST publish/batch", mixed, 429).await?;
        let statuses = Value::from_iter(
            answer["results"].as_array().context("no results")?.iter().map(|one| one["status"].clone()),
        );
        ensure!(statuses == Value::from([vec![429, 200, 400], vec![429; 900]].concat()), "{statuses}");
        let mut reader = plant.connect(other, &Connect::kept(Version::V5, "reader")).await?;
        for n in 0..=1000 {
            ensure!(reader.take().await?.payload == n.to_string().as_bytes(), "message {n}");
        }
        reader.silence().await
    })
}

#[test]
fn parallel_messages_of_one_user_each_get_their_own_answer() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        plant.ask(0, "PUT access", json!({"text": "allow everyone all 0"}), 200).await?;
        let (shop, mut backends) = (basic("shop", &plant.run("user add shop").await?), Vec::new());
        for _ in 0..300 {
            backends.push(Backend::open(plant.cluster.http_address(1)).await?);
        }
        for accepted in [" 200 ", r#"{"repeated":true}"#] {
            for (n, backend) in backends.iter_mut().enumerate() {
                backend
                    .send(
                        "publish",
                        &shop,
                        &json!({"key": n, "topic": (n % 3).to_string(), "payload": n}).to_string(),
                    )
                    .await?;
            }
            for (n, backend) in backends.iter_mut().enumerate() {
                let answer = backend.answer().await?;
                ensure!(answer.contains(if n % 3 == 0 { accepted } else { " 403 " }), "{n}: {answer}");
            }
        }
        Ok(())
    })
}

#[test]
fn http_publishers_stuck_in_login_are_capped_so_that_other_clients_are_served() -> Result<()> {
    story(LIMIT, async {
        let hanging = TcpListener::bind("127.0.0.1:0").await?;
        let toml = format!(
            "[authentication.http]\nurl = \"http://{}/\"\ntimeout = \"60s\"\n",
            hanging.local_addr()?
        );
        let plant = Plant::start_with(ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() }).await?;
        let (address, erp) = (plant.cluster.http_address(0), basic("erp", &plant.run("user add erp").await?));
        // A node reports that it is ready only a second after it has begun to serve.
        let is_ready = async || Ok(http::get(address, "/readyz").await?.status == 200);
        until("the node is ready", is_ready).await?;
        quartet_edge::limits::open_files::raise_limit();
        let mut waiting = Vec::new();
        for (user, all, of_erp) in [("shop", 1024, " 200 "), ("mill", 1536, " 429 ")] {
            while waiting.len() < all as usize {
                let mut backend = Backend::open(address).await?;
                backend.send("publish", &basic(user, "x"), MESSAGE).await?;
                waiting.push(backend);
            }
            plant.cluster.metric_becomes(0, "quartet_http_publish_requests_open", all).await?;
            let answer = Backend::open(address).await?.ask("publish", &basic(user, "x"), MESSAGE).await?;
            ensure!(answer.contains(" 429 ") && answer.contains("retry-after: 1"), "{answer}");
            ensure!(Backend::open(address).await?.ask("publish", &erp, MESSAGE).await?.contains(of_erp));
        }
        let mut silent = Vec::new();
        for _ in 0..700 {
            silent.push(TcpStream::connect(address).await?);
        }
        ensure!(is_ready().await?);
        plant.ask(0, "POST users", json!({"name": "ann"}), 201).await?;
        plant.connect(0, &Connect::clean(Version::V5, "device")).await?;
        drop(hanging);
        for backend in &mut waiting {
            let answer = backend.answer().await?;
            ensure!(answer.contains(" 503 ") && answer.contains("retry-after: 1"), "{answer}");
        }
        Ok(())
    })
}
