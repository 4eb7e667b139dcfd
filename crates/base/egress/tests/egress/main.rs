//! Tests the HTTP client, the certificate checks and the WebSocket client against in-process servers.

mod proxy;

use std::sync::Arc;

use anyhow::Result;
use futures::{SinkExt, StreamExt};
use hyper::Uri;
use quartet_egress::web_client::WebClient;
use quartet_egress::{tls, trust, websocket};
use rcgen::{CertificateParams, DnType, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{CertificateError, ServerConfig};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;
use tokio_tungstenite::WebSocketStream;
use tungstenite::Message;
use tungstenite::handshake::derive_accept_key;
use tungstenite::protocol::Role;

async fn read_head(socket: &mut (impl AsyncRead + Unpin)) -> Result<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(socket.read_u8().await?.into());
    }
    Ok(head)
}

/// Answers one request, and returns all that the client has sent.
async fn answer(mut socket: impl AsyncRead + AsyncWrite + Unpin, response: String) -> Result<String> {
    let mut request = read_head(&mut socket).await?;
    socket.write_all(response.as_bytes()).await?;
    socket.flush().await?;
    socket.read_to_string(&mut request).await?;
    Ok(request)
}

async fn server(
    status: u16,
    body: &str,
    tls: Option<TlsAcceptor>,
) -> Result<(Uri, JoinHandle<Result<String>>)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("{}://{}/a?b=c", if tls.is_some() { "https" } else { "http" }, listener.local_addr()?);
    let response = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    let task = tokio::spawn(async move {
        let (socket, _) = listener.accept().await?;
        match tls {
            Some(tls) => answer(tls.accept(socket).await?, response).await,
            None => answer(socket, response).await,
        }
    });
    Ok((url.parse()?, task))
}

fn self_signed(common_name: &str, host: Option<&str>) -> Result<(CertificateDer<'static>, TlsAcceptor)> {
    let mut parameters = CertificateParams::new(Vec::from_iter(host.map(str::to_owned)))?;
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    let key = KeyPair::generate()?;
    let certificate = parameters.self_signed(&key)?.der().clone();
    let config = ServerConfig::builder_with_provider(Arc::clone(&tls::PROVIDER))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![certificate.clone()], PrivateKeyDer::Pkcs8(key.serialize_der().into()))?;
    Ok((certificate, Arc::new(config).into()))
}

#[tokio::test]
async fn post_request_carries_path_bearer_token_and_json_body() -> Result<()> {
    let (url, request) = server(200, "yes", None).await?;
    let response = WebClient::plain().ask(&url, Some("{}".into()), Some("abc")).await.expect("an answer");
    assert_eq!(response.body(), "yes");
    let request = request.await??;
    for part in ["POST /a?b=c ", "authorization: Bearer abc\r", "content-type: application/json\r", "\n{}"] {
        assert!(request.contains(part), "{part} in {request}");
    }
    Ok(())
}

#[tokio::test]
async fn body_of_error_response_is_returned_only_for_form_posts() -> Result<()> {
    let client = WebClient::plain();
    let asked = client.ask(&server(400, "why", None).await?.0, None, None).await.expect("an answer");
    assert_eq!((asked.status().as_u16(), asked.body().len()), (400, 0));
    let posted = client.post_form(&server(400, "why", None).await?.0, "a=b".into(), None).await;
    assert_eq!(posted.expect("an answer").body(), "why");
    Ok(())
}

#[tokio::test]
async fn response_body_over_one_mebibyte_is_rejected() -> Result<()> {
    for (size, fits) in [(1 << 20, true), ((1 << 20) + 1, false)] {
        let (url, _) = server(200, &"x".repeat(size), None).await?;
        assert_eq!(WebClient::plain().ask(&url, None, None).await.is_ok(), fits, "{size}");
    }
    Ok(())
}

#[tokio::test]
async fn https_request_succeeds_only_if_client_trusts_the_servers_ca() -> Result<()> {
    let (certificate, acceptor) = self_signed("server", Some("127.0.0.1"))?;
    let trusting = |authority| WebClient::trusting(Some(vec![authority])).expect("a client");
    let ask = async |client: WebClient| {
        let (url, _) = server(200, "yes", Some(acceptor.clone())).await.expect("a server");
        client.ask(&url, None, None).await
    };
    assert_eq!(ask(trusting(certificate)).await.expect("an answer").body(), "yes");
    let why = ask(trusting(self_signed("other", None)?.0)).await.expect_err("another CA");
    assert!(why.contains("name the CA"), "{why}");
    assert_eq!(ask(WebClient::plain()).await.expect_err("no TLS"), "it needs TLS");
    Ok(())
}

#[test]
fn host_may_match_common_name_only_if_certificate_has_no_alternative_names() -> Result<()> {
    for (common_name, alternative, checks_host, is_accepted) in [
        ("other", Some("db"), true, true),
        ("db", None, true, true),
        ("db", Some("other"), true, false),
        ("other", None, true, false),
        ("other", Some("other"), false, true),
    ] {
        let (certificate, _) = self_signed(common_name, alternative)?;
        let verifier = trust::verifier(Some(vec![certificate.clone()]), checks_host)?;
        let verdict = verifier.verify_server_cert(
            &certificate,
            &[],
            &ServerName::try_from("db")?,
            &[],
            UnixTime::now(),
        );
        assert_eq!(verdict.is_ok(), is_accepted, "{common_name} {alternative:?}: {verdict:?}");
    }
    Ok(())
}

#[test]
fn the_ca_is_checked_even_if_the_host_is_not() -> Result<()> {
    let verifier = trust::verifier(Some(vec![self_signed("other", None)?.0]), false)?;
    let (certificate, _) = self_signed("db", Some("db"))?;
    let verdict =
        verifier.verify_server_cert(&certificate, &[], &ServerName::try_from("db")?, &[], UnixTime::now());
    assert_eq!(verdict.err(), Some(CertificateError::UnknownIssuer.into()));
    Ok(())
}

#[tokio::test]
async fn a_websocket_joins_binary_messages_and_refuses_text() -> Result<()> {
    let (near, mut far) = tokio::io::duplex(4096);
    let client = tokio::spawn(websocket::open("broker", "/mqtt", near, 100));
    let head = read_head(&mut far).await?;
    let key = head.lines().find_map(|line| line.strip_prefix("Sec-WebSocket-Key: ")).expect("a key");
    let response = format!(
        "HTTP/1.1 101 X\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Protocol: mqtt\r\nSec-WebSocket-Accept: {}\r\n\r\n",
        derive_accept_key(key.as_bytes())
    );
    far.write_all(response.as_bytes()).await?;
    let mut client = client.await??;
    let mut server = WebSocketStream::from_raw_socket(far, Role::Server, None).await;

    client.write_all(b"up").await?;
    client.flush().await?;
    assert_eq!(server.next().await.transpose()?, Some(Message::binary("up")));
    for message in [Message::binary("do"), Message::binary("wn"), Message::text("!")] {
        server.send(message).await?;
    }
    assert_eq!(&client.read_u32().await?.to_be_bytes(), b"down");
    assert!(client.read_u8().await.is_err_and(|why| why.to_string().contains("text message")));
    Ok(())
}
