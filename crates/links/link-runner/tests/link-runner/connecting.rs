//! Tests that a link reports connection failures with their cause and a remedy.

use std::net::SocketAddr;

use anyhow::{Context, Result, bail};
use quartet_egress::proxy::{Proxies, Proxy};
use quartet_link_runner::error::{Cause, Failure, MqttError, PostgresError, SecretError};
use quartet_packet::ReasonCode;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket};

use crate::runner;

/// A server that gives this answer to the first bytes of its client.
async fn answering(answer: &'static [u8]) -> Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        let (mut socket, _) = listener.accept().await?;
        socket.read_u8().await?;
        socket.write_all(answer).await?;
        socket.read_to_end(&mut Vec::new()).await
    });
    Ok(address)
}

/// Tests a link to `url`, which has a single host, and returns the error for that host.
async fn failure(url: String) -> Result<Failure> {
    match runner(url, json!({}))?.try_out(None).await.target {
        Err(Failure::NoHost(mut hosts)) => Ok(hosts.pop().context("no host was tried")?.1),
        other => bail!("{other:?}"),
    }
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "elsewhere a bound port may drop the connection silently")]
async fn closed_port_is_reported_as_connection_refused_with_a_remedy() -> Result<()> {
    // Bind without listening, so that connections are refused and no other process can take the port.
    let socket = TcpSocket::new_v4()?;
    socket.bind("127.0.0.1:0".parse()?)?;
    let why = failure(format!("http://{}", socket.local_addr()?)).await?;
    assert!(matches!(&why, Failure::Library(error) if error.causes == [Cause::ConnectionRefused]), "{why}");
    assert!(why.to_string().ends_with("; check the host and the port, and that the server runs"));
    Ok(())
}

#[tokio::test]
async fn http_server_on_mqtt_port_is_reported_as_not_tls_or_missing_connack() -> Result<()> {
    let http = b"HTTP/1.1 400 Bad Request\r\n\r\n";
    let why = failure(format!("mqtts://{}", answering(http).await?)).await?;
    assert!(matches!(&why, Failure::Library(error) if error.causes == [Cause::NotTls]), "{why}");
    let why = failure(format!("mqtt://{}", answering(http).await?)).await?;
    assert!(matches!(why, Failure::Mqtt(MqttError::NoConnAck)), "{why}");
    Ok(())
}

#[tokio::test]
async fn refused_login_reports_the_server_code_and_a_remedy() -> Result<()> {
    let why = failure(format!("mqtt://{}", answering(b"\x20\x03\0\x87\0").await?)).await?;
    assert!(
        matches!(why, Failure::Mqtt(MqttError::Refused { ref reply }) if reply.code == ReasonCode::NotAuthorized),
        "{why}"
    );
    assert_eq!(why.to_string(), "it refuses the connection: NotAuthorized; check the user and the password");

    let database = answering(b"E\0\0\0\x17SFATAL\0C28P01\0Mno\0\0").await?;
    let why = failure(format!("postgresql://u@{database}/d?sslmode=disable")).await?;
    assert!(
        matches!(&why, Failure::Postgres(PostgresError::Server { code, .. }) if code == "28P01"),
        "{why}"
    );
    assert_eq!(why.to_string(), "no; check the user, the password and pg_hba.conf");
    Ok(())
}

#[tokio::test]
async fn the_next_host_is_tried_after_a_refusal() -> Result<()> {
    let (refuses, accepts) = (answering(b"\x20\x03\0\x88\0").await?, answering(b"\x20\x03\0\0\0").await?);
    let trial = runner(format!("mqtt://{refuses},{accepts}"), json!({}))?.try_out(None).await;
    assert_eq!(trial.target?, "the broker lets the link in, up to QoS 2");
    Ok(())
}

#[tokio::test]
async fn error_for_unusable_secret_shows_its_name_but_not_its_value() -> Result<()> {
    let runner =
        runner(format!("https://{}", answering(b"").await?), json!({ "authority_secret": "password" }))?;
    let why = runner.try_out(None).await.target.expect_err("no CA");
    assert!(matches!(why, Failure::Secret(SecretError::NoCertificate { .. })), "{why}");
    assert!(why.to_string().starts_with("the secret password: there is no certificate in it"), "{why}");
    Ok(())
}

#[tokio::test]
async fn proxy_that_refuses_the_tunnel_is_named() -> Result<()> {
    let proxy = answering(b"HTTP/1.1 403 Forbidden\r\n\r\n").await?;
    let mut runner = runner("https://hook.test/in".to_owned(), json!({}))?;
    runner.proxies = Proxies::one(Proxy::read(&proxy.to_string()).expect("a proxy"));
    let why = runner.try_out(None).await.target.expect_err("refused").to_string();
    assert!(why.starts_with(&format!("the proxy {proxy} answers 403 Forbidden for hook.test:443")), "{why}");
    Ok(())
}
