//! Tests of HTTP authentication against a small fake login service.

use std::sync::Arc;

use parking_lot::Mutex;
use quartet_connection::{ClientCredentials, ClientIdentity};
use quartet_packet::Utf8String;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::super::LoginRequest;
use super::super::guard::Guard;
use super::*;
use quartet_edge::listener::ClientPeer;
use quartet_metrics::authentication::AuthenticationMetrics;

/// A fake login service that records the requests, and sends the same response to each.
struct Server {
    answer: Mutex<String>,
    asked: Mutex<Vec<String>>,
}

impl Server {
    async fn start() -> (Arc<Self>, Config) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let server = Arc::new(Self { answer: Mutex::default(), asked: Mutex::default() });
        let serving = Arc::clone(&server);
        tokio::spawn(async move {
            while let Ok((mut socket, _)) = listener.accept().await {
                let mut request = vec![0; 4096];
                let mut read = 0;
                // The request is complete when its JSON object ends.
                while !request[..read].ends_with(b"}") {
                    match socket.read(&mut request[read..]).await {
                        Ok(0) | Err(_) => break,
                        Ok(count) => read += count,
                    }
                }
                serving.asked.lock().push(String::from_utf8_lossy(&request[..read]).into_owned());
                let answer = serving.answer.lock().clone();
                socket.write_all(answer.as_bytes()).await.ok();
            }
        });
        let url = Url::read(&format!("http://{address}/who?x=1")).expect("a url");
        let (timeout, cache) = (Duration::from_secs(60), Duration::from_secs(60));
        (server, Config { tenant_key: None, url, authority: None, timeout, cache, when_down: WhenDown::Deny })
    }

    fn says(&self, status: &str, body: &str) {
        let length = body.len();
        *self.answer.lock() = format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\n\r\n{body}");
    }
}

fn login(user: &str, password: &[u8]) -> LoginRequest {
    let text = |text: &str| Utf8String::try_from(text).expect("text");
    let credentials = ClientCredentials {
        client_id: text("c"),
        user_name: Some(text(user)),
        password: Some(Bytes::copy_from_slice(password)),
    };
    let peer = ClientPeer { address: (std::net::Ipv4Addr::LOCALHOST, 1).into(), certificate: None };
    LoginRequest { peer, credentials, anonymous: false }
}

async fn ask(http: &HttpCheck, login: &LoginRequest) -> Result<ClientIdentity, Option<u8>> {
    let guard = Guard::new(None, AuthenticationMetrics::default());
    match http.ask(login, &mut guard.attempt(login)).await {
        CheckResult::Accepted(identity) => Ok(identity),
        CheckResult::Refused(reason) => Err(Some(reason.value())),
        CheckResult::Unknown | CheckResult::Down => Err(None),
    }
}

#[tokio::test]
async fn login_service_status_and_body_decide_whether_a_client_is_accepted() {
    let (server, config) = Server::start().await;
    let http =
        HttpCheck::load(&Config { cache: Duration::ZERO, ..config }, &Proxies::default()).expect("a check");
    let ann = login("ann", b"secret");
    let user =
        |answer: Result<ClientIdentity, _>| answer.map(|identity| identity.principal.0.as_str().to_owned());
    for (status, body, expected) in [
        ("204 No Content", "", Ok("ann".to_owned())),
        ("200 OK", "{}", Ok("ann".to_owned())),
        ("200 OK", r#"{"user":"press-7"}"#, Ok("press-7".to_owned())),
        ("401 Unauthorized", "", Err(Some(0x86))),
        ("403 Forbidden", "no", Err(Some(0x86))),
        ("404 Not Found", "", Err(None)),
        ("200 OK", "OK\n", Ok("ann".to_owned())),
        ("200 OK", r#"{"result":"allow","is_superuser":false,"acl":[]}"#, Ok("ann".to_owned())),
        ("200 OK", r#"{"Ok":true,"Error":""}"#, Ok("ann".to_owned())),
        ("200 OK", r#"{"user":null,"publish":null,"lifetime":null}"#, Ok("ann".to_owned())),
        ("200 OK", r#"{"result":"deny","user":"ann"}"#, Err(Some(0x86))),
        ("200 OK", r#"{"result":{"error":"no"}}"#, Err(Some(0x86))),
        ("200 OK", r#"{"result":null}"#, Err(Some(0x86))),
        ("200 OK", r#"{"Ok":false}"#, Err(Some(0x86))),
        ("200 OK", r#"{"error":"locked"}"#, Err(Some(0x86))),
        ("200 OK", "wrong password", Err(Some(0x86))),
        ("200 OK", "null", Err(Some(0x86))),
        ("200 OK", r#"{"result":"next"}"#, Err(None)),
        ("200 OK", "ignore", Err(None)),
        // A response that is not understood rejects the client with 0x88 (Server unavailable).
        ("200 OK", "<html>Sign in</html>", Err(Some(0x88))),
        ("200 OK", r#"{"code":401}"#, Err(Some(0x88))),
        ("200 OK", r#"{"user":null}"#, Err(Some(0x88))),
        ("200 OK", r#"{"result":"allow","acl":[{"permission":"deny"}]}"#, Err(Some(0x88))),
        ("200 OK", r#"{"user":""}"#, Err(Some(0x88))),
        ("200 OK", r#"{"publish":"t"}"#, Err(Some(0x88))),
        ("500 Internal Server Error", "{}", Err(Some(0x88))),
        ("302 Found", "", Err(Some(0x88))),
    ] {
        server.says(status, body);
        assert_eq!(user(ask(&http, &ann).await), expected, "{status} {body}");
    }
    server.says("200 OK", r#"{"subscribe":["down/%u"],"lifetime":60}"#);
    let identity = ask(&http, &ann).await.expect("yes");
    assert_eq!((identity.lifetime, identity.grants.len()), (Some(Duration::from_secs(60)), 1));

    let asked = server.asked.lock()[0].clone();
    let (head, body) = asked.split_once("\r\n\r\n").expect("a request");
    assert!(head.starts_with("POST /who?x=1 HTTP/1.1\r\n"), "{head}");
    let body: serde_json::Value = serde_json::from_str(body).expect("json");
    let expected = serde_json::json!({
        "client_id": "c", "user_name": "ann", "password": "secret", "address": "127.0.0.1"
    });
    assert_eq!(body, expected);
    ask(&http, &login("ann", &[0xff])).await.expect("yes");
    assert!(server.asked.lock().last().expect("asked").contains(r#""password_base64":"/w==""#));
}

#[tokio::test]
async fn only_accepted_logins_are_cached_and_an_outage_follows_the_when_down_setting() {
    let (server, config) = Server::start().await;
    let http = HttpCheck::load(&config, &Proxies::default()).expect("a check");
    let ann = login("ann", b"secret");
    server.says("401 Unauthorized", "");
    assert_eq!(ask(&http, &ann).await, Err(Some(0x86)));
    server.says("200 OK", r#"{"lifetime":600}"#);
    assert!(ask(&http, &ann).await.is_ok(), "a no is not kept");
    server.says("401 Unauthorized", "");
    assert!(ask(&http, &ann).await.is_ok());
    assert_eq!(ask(&http, &login("ann", b"other")).await, Err(Some(0x86)));
    let (key, later) = (http.cache.key(&ann), |seconds| Instant::now() + Duration::from_secs(seconds));
    let left = http.cache.get(&key, later(30)).and_then(|identity| identity.lifetime).expect("kept");
    assert!(left <= Duration::from_secs(570), "{left:?}");
    assert!(http.cache.get(&key, later(61)).is_none());

    // Simulate a service that is down, with a port on which nothing listens.
    let gone = quartet_test_ports::free_address();
    let url = Url::read(&format!("http://{gone}")).expect("a url");
    for (when_down, expected) in [(WhenDown::Deny, Err(Some(0x88))), (WhenDown::Next, Err(None))] {
        let down =
            HttpCheck::load(&Config { url: url.clone(), when_down, ..config.clone() }, &Proxies::default())
                .expect("a check");
        assert_eq!(ask(&down, &ann).await, expected);
    }
}

#[test]
fn url_must_be_http_or_https_without_credentials_and_displays_no_path() {
    assert_eq!(Url::read("https://a/secret?key=secret").expect("a url").to_string(), "https://a");
    for url in ["http://127.0.0.1:8080/who", "http://[::1]/", "http://auth.svc:80", "https://a/"] {
        assert_eq!(Url::read(url).map(|read| read.0.to_string().starts_with(url)), Ok(true), "{url}");
    }
    for url in ["", "/who", "auth:80", "ftp://a/", "http://u:p@a/"] {
        assert!(Url::read(url).is_err(), "{url}");
    }
}

#[tokio::test]
async fn approval_without_the_configured_tenant_key_rejects_the_client() {
    let (server, config) = Server::start().await;
    let tenant_key = Some("client_attrs.tns".to_owned());
    let http = HttpCheck::load(
        &Config { cache: Duration::ZERO, when_down: WhenDown::Next, tenant_key, ..config },
        &Proxies::default(),
    )
    .expect("a check");
    for (body, expected) in [
        (r#"{"result":"allow","client_attrs":{"tns":"acme"}}"#, Ok(Some("acme".into()))),
        (r#"{"result":"allow","client_attrs":{"tns":42}}"#, Ok(Some("42".into()))),
        (r#"{"result":"deny","client_attrs":{"tns":"acme"}}"#, Err(Some(0x86))),
        (r#"{"result":"allow","client_attrs":{"tns":null}}"#, Err(Some(0x86))),
        ("", Err(Some(0x86))),
    ] {
        server.says("200 OK", body);
        assert_eq!(
            ask(&http, &login("ann", b"secret")).await.map(|identity| identity.tenant),
            expected,
            "{body}"
        );
    }
}
