//! Tests how a link delivers messages to a mock HTTP server and acknowledges them.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, Result};
use quartet_egress::proxy::{Proxies, Proxy};
use quartet_link::{DeadLetter, Refusal, RefusalReason};
use quartet_link_runner::{LinkLost, ProgressReport};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use crate::runner;
use crate::session::Session;

/// The time limit of a test. Only a runner that hangs reaches it.
const TIMEOUT: Duration = Duration::from_secs(60);

const CLOSE: u16 = 0;

/// A mock HTTP server. `status` chooses the response status from the request's idempotency key. The body echoes the credentials, as a
/// careless server would. The status [`CLOSE`] ends the connection without an answer.
async fn serve(listener: TcpListener, mut status: impl FnMut(&str) -> u16) -> Result<Infallible> {
    loop {
        let (mut socket, _) = listener.accept().await?;
        let mut head = String::new();
        while let Ok(byte) = socket.read_u8().await {
            head.push(byte.into());
            if !head.ends_with("\r\n\r\n") {
                continue;
            }
            let header =
                |name: &'static str| head.lines().find_map(|line| line.strip_prefix(name)).context(name);
            socket.read_exact(&mut vec![0; header("content-length: ")?.parse()?]).await?;
            let (status, body) = (status(header("idempotency-key: ")?), header("authorization: ")?);
            if status == CLOSE {
                break;
            }
            let response = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            socket.write_all(response.as_bytes()).await?;
            head.clear();
        }
    }
}

/// Runs a link until it has acknowledged all these messages.
async fn deliver(
    mut options: Value,
    payloads: &[&str],
    status: impl FnMut(&str) -> u16,
) -> Result<(ProgressReport, Vec<DeadLetter>)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    options["password_secret"] = "password".into();
    let runner = runner(format!("http://{}", listener.local_addr()?), options)?;
    let mut session = Session::with(payloads)?;
    tokio::select! {
        ended = tokio::time::timeout(TIMEOUT, runner.run(&mut session)) => assert_eq!(ended?, Err(LinkLost)),
        failed = serve(listener, status) => match failed? {},
    }
    Ok((runner.progress.report(), session.dead_letters))
}

#[tokio::test]
async fn secret_of_a_header_need_not_be_ascii() -> Result<()> {
    let (report, _) = deliver(json!({ "header_secrets": ["X-Key=umlaut"] }), &["a"], |_| 200).await?;
    assert_eq!(report.carried, 1);
    Ok(())
}

#[tokio::test]
async fn a_failed_batch_is_repeated_with_the_same_idempotency_key() -> Result<()> {
    let mut keys = Vec::new();
    let status = |key: &str| {
        keys.push(key.to_owned());
        if keys.len() == 1 { 500 } else { 200 }
    };
    let (report, dead_letters) = deliver(json!({}), &["a", "b"], status).await?;
    assert_eq!(keys, ["s:1-2", "s:1-2"]);
    assert_eq!((report.carried, report.failures, dead_letters.len()), (2, 1, 0));
    Ok(())
}

#[tokio::test]
async fn close_of_a_used_connection_is_no_failure_but_that_of_a_new_one_is() -> Result<()> {
    for (statuses, failures) in [([200, CLOSE, 200], 0), ([CLOSE, 200, 200], 1)] {
        let mut statuses = statuses.into_iter();
        let status = |_: &str| statuses.next().expect("three requests");
        let (report, _) = deliver(json!({ "format": "single" }), &["a", "b"], status).await?;
        assert_eq!((report.carried, report.failures), (2, failures));
    }
    Ok(())
}

#[tokio::test]
async fn rejected_message_becomes_a_dead_letter_with_the_password_redacted() -> Result<()> {
    let status = |key: &str| if key.starts_with("s:1-") { 400 } else { 200 };
    let (report, dead_letters) = deliver(json!({}), &["bad", "good"], status).await?;
    let [dead] = &dead_letters[..] else { panic!("{dead_letters:?}") };
    assert_eq!((report.carried, &dead.message.payload[..]), (1, &b"bad"[..]));
    assert_eq!(dead.refusal, Refusal::new(RefusalReason::Refused, "it answers 400 Bad Request: Bearer …"));
    Ok(())
}

#[tokio::test]
async fn filtered_and_unreadable_messages_are_not_sent() -> Result<()> {
    let mut keys = Vec::new();
    let status = |key: &str| {
        keys.push(key.to_owned());
        200
    };
    let (report, dead_letters) = deliver(json!({ "each": "." }), &["[]", "5", "[6]"], status).await?;
    assert_eq!(keys, ["s:3.1-3.1"]);
    assert_eq!((report.carried, report.filtered, report.refused), (1, 1, 1));
    assert_eq!(dead_letters[0].refusal, Refusal::unreadable("--each: . is not one array"));
    Ok(())
}

#[tokio::test]
async fn webhook_goes_through_the_proxy_and_waits_while_that_refuses() -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    // No name server knows this host, so only the proxy can take the requests.
    let mut runner = runner("http://hook.test/in".to_owned(), json!({ "password_secret": "password" }))?;
    runner.proxies = Proxies::one(Proxy::read(&listener.local_addr()?.to_string()).expect("a proxy"));
    let (mut session, mut statuses) = (Session::with(&["a"])?, [407].into_iter());
    tokio::select! {
        ended = tokio::time::timeout(TIMEOUT, runner.run(&mut session)) => assert_eq!(ended?, Err(LinkLost)),
        failed = serve(listener, |_| statuses.next().unwrap_or(200)) => match failed? {},
    }
    assert_eq!((runner.progress.report().carried, session.dead_letters.len()), (1, 0));
    Ok(())
}
