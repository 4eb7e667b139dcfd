//! Tests requests through a mock forward proxy, and which hosts use it.

use anyhow::{Context, Result};
use hyper::Uri;
use quartet_egress::proxy::{DirectHost, Proxies, Proxy, check_credentials};
use quartet_egress::web_client::WebClient;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;

use crate::{answer, read_head, self_signed};

/// `ann:s@same` in Base64.
const LOGIN: &str = "YW5uOnNAc2FtZQ==";

const YES: &str = "HTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\nyes";

/// A proxy that gives one response. With `tls` it then plays the server. The task returns the requests that it got.
async fn proxy(response: &str, tls: Option<TlsAcceptor>) -> Result<(Proxy, JoinHandle<Result<[String; 2]>>)> {
    let (listener, response) = (TcpListener::bind("127.0.0.1:0").await?, response.to_owned());
    let proxy = Proxy::read(&format!("http://ann:s%40same@{}/", listener.local_addr()?));
    let task = tokio::spawn(async move {
        let (mut socket, _) = listener.accept().await?;
        let head = read_head(&mut socket).await?;
        socket.write_all(response.as_bytes()).await?;
        let Some(tls) = tls else { return Ok([head, String::new()]) };
        Ok([head, answer(tls.accept(socket).await?, YES.to_owned()).await?])
    });
    Ok((proxy.map_err(anyhow::Error::msg)?, task))
}

async fn ask(client: WebClient, proxy: Proxy, url: &'static str) -> Result<String, String> {
    let answer = client.through(Proxies::one(proxy)).ask(&Uri::from_static(url), None, None).await?;
    Ok(format!("{} {}", answer.status().as_u16(), String::from_utf8_lossy(answer.body())))
}

#[tokio::test]
async fn https_goes_through_a_tunnel_and_only_the_proxy_gets_its_credentials() -> Result<()> {
    let (certificate, acceptor) = self_signed("server", Some("id.test"))?;
    let (proxy, requests) = proxy("HTTP/1.0 200 Connection established\r\n\r\n", Some(acceptor)).await?;
    let client = WebClient::trusting(Some(vec![certificate])).expect("a client");
    assert_eq!(ask(client, proxy, "https://id.test/keys").await.as_deref(), Ok("200 yes"));
    let [outer, inner] = requests.await??;
    assert!(outer.starts_with("CONNECT id.test:443 HTTP/1.1\r\n") && outer.contains(LOGIN), "{outer}");
    assert!(inner.starts_with("GET /keys ") && !inner.contains(LOGIN), "{inner}");
    Ok(())
}

#[tokio::test]
async fn plain_http_is_sent_with_its_whole_url_and_the_credentials_of_a_file() -> Result<()> {
    let ((proxy, requests), file) = (proxy(YES, None).await?, tempfile::NamedTempFile::new()?);
    std::fs::write(&file, "sesame")?;
    let why = check_credentials(file.path()).expect_err("no user");
    assert!(why.contains("USER:PASSWORD") && !why.contains("sesame"), "{why}");
    std::fs::write(&file, "\u{feff}bob:sesame\r\n")?;
    let proxy = proxy.with_credentials(file.path().to_owned());
    assert_eq!(ask(WebClient::plain(), proxy, "http://id.test/a?b").await.as_deref(), Ok("200 yes"));
    let [request, _] = requests.await??;
    assert!(request.starts_with("GET http://id.test/a?b HTTP/1.1\r\n"), "{request}");
    assert!(request.contains("proxy-authorization: Basic Ym9iOnNlc2FtZQ==\r\n"), "{request}");
    Ok(())
}

#[tokio::test]
async fn refusal_names_the_proxy_and_a_remedy_but_no_credentials() -> Result<()> {
    for (url, head, advice) in [
        ("https://id.test", "HTTP/1.1 407 X", "user and password"),
        ("https://id.test:8443", "HTTP/1.1 403 X", "id.test:8443; have this host and port allowed"),
        ("https://id.test", "HTTP/1.1 503 X", "the proxy can reach it"),
        ("https://id.test", "SSH-2.0", "that it is an HTTP proxy"),
        ("http://id.test", "HTTP/1.1 407 X", "user and password"),
        ("http://id.test", "HTTP/1.1 403 X\r\nX-Squid-Error: ERR_ACCESS_DENIED 0", "allowed there"),
        ("http://id.test", "HTTP/1.1 200 X\r\nX-Squid-Error: 200:ERR_ACCESS_DENIED 0", "allowed there"),
        ("http://id.test", "HTTP/1.1 403 X\r\nServer: squid/5.7", "allowed there"),
        ("http://id.test", "HTTP/1.1 413 X\r\nServer: squid/5.7", "size of a request"),
    ] {
        let (proxy, _) = proxy(&format!("{head}\r\n\r\n{LOGIN}"), None).await?;
        let (name, debug) = (proxy.to_string(), format!("{proxy:?}"));
        let why = ask(WebClient::plain(), proxy, url).await.expect_err("refused");
        assert!(why.starts_with(&name) && why.contains(advice), "{why}");
        assert!([LOGIN, "same"].iter().all(|secret| !why.contains(secret) && !debug.contains(secret)));
    }
    let (proxy, _) = proxy("HTTP/1.1 403 X\r\n\r\n", None).await?;
    assert_eq!(ask(WebClient::plain(), proxy, "http://id.test").await.as_deref(), Ok("403 "), "the server's");
    Ok(())
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "elsewhere a bound port may drop the connection silently")]
async fn proxy_that_is_down_is_named() -> Result<()> {
    let socket = tokio::net::TcpSocket::new_v4()?;
    socket.bind("127.0.0.1:0".parse()?)?;
    let address = socket.local_addr()?.to_string();
    let proxy = Proxy::read(&address).expect("a proxy");
    let why = ask(WebClient::plain(), proxy, "http://id.test").await.expect_err("down");
    assert!(why.starts_with(&format!("the proxy {address} cannot be reached")), "{why}");
    Ok(())
}

#[test]
fn own_machine_and_listed_hosts_are_reached_directly() -> Result<()> {
    let listed = ["*.Plant.test", "10.0.0.0/8", "fd00::/8", "erp:8080", "[2001:db8::1]:80"];
    let direct = listed.into_iter().map(DirectHost::read).collect::<Option<_>>().context("an entry")?;
    let proxies = Proxies::one(Proxy::read("proxy.test:3128").expect("a proxy")).except(direct);
    for host in
        ["localhost", "127.0.0.2", "::1", "plant.test", "A.plant.test", "10.9.8.7", "fd12::1", "2001:db8::1"]
    {
        assert!(proxies.to(host, 80, false).is_none(), "{host}");
    }
    for host in ["otherplant.test", "plant.test.example", "11.0.0.1", "fe00::1", "erp"] {
        assert!(proxies.to(host, 80, false).is_some(), "{host}");
    }
    assert!(proxies.to("erp", 8080, false).is_none());
    for wrong in ["", "10.*", "10.0.0.0/33", "http://erp", "a,b"] {
        assert_eq!(DirectHost::read(wrong), None, "{wrong}");
    }
    Ok(())
}

#[test]
fn environment_is_read_by_scheme_and_what_is_not_understood_is_an_error() {
    let read = |all: &[(&str, &str)]| {
        Proxies::of_environment(|name| all.iter().find(|one| one.0 == name).map(|one| one.1.to_owned()))
    };
    let proxies = read(&[("HTTPS_PROXY", "http://p.test:1"), ("no_proxy", "a.test, b.test")]).expect("good");
    assert_eq!(proxies.to("c.test", 443, true).expect("one").to_string(), "the proxy p.test:1");
    assert!(proxies.to("c.test", 80, false).is_none() && proxies.to("b.test", 443, true).is_none());
    for wrong in ["socks5://ann:sesame@p.test:1", "http://ann:sesame", "http://p.test:99999"] {
        let why = read(&[("https_proxy", wrong)]).expect_err("refused");
        assert!(why.starts_with("https_proxy: ") && !why.contains("sesame"), "{why}");
    }
    assert!(read(&[("NO_PROXY", "10.*")]).is_err());
}
