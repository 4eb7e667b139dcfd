//! Tests of the WebSocket upgrade, with requests as real clients send them and requests with one error each.

use super::*;

/// The example of RFC 6455 section 1.3, for MQTT.
const GOOD: &str = "GET /mqtt HTTP/1.1\r\nHost: server.example.com\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
                    Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Protocol: mqtt\r\n\
                    Sec-WebSocket-Version: 13\r\n\r\n";

const OWN: Origins = Origins::OwnHost;
const RULES: UpgradeRules<'static> =
    UpgradeRules { path: Some("/mqtt"), origins: &OWN, local_port: None, forwarded: false };

fn read_all(request: &str) -> Result<Option<AcceptedUpgrade>, UpgradeRefusal> {
    UpgradeRequest::default().feed(request.as_bytes(), &RULES)
}

fn accepted(request: &str) -> String {
    let accepted = read_all(request).expect("good").expect("whole");
    String::from_utf8(accepted.response).expect("text")
}

#[test]
fn rfc_6455_example_request_is_accepted_whole_or_byte_by_byte() {
    let response = accepted(GOOD);
    assert!(
        response.starts_with("HTTP/1.1 101 Switching Protocols\r\n") && response.ends_with("\r\n\r\n"),
        "{response}"
    );
    for field in
        ["upgrade: websocket", "connection: Upgrade", "sec-websocket-accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo="]
    {
        assert!(response.contains(&format!("\r\n{field}\r\n")), "{response}");
    }
    let mut upgrade = UpgradeRequest::default();
    let (last, before) = GOOD.as_bytes().split_last().expect("not empty");
    for byte in before {
        assert_eq!(upgrade.feed(&[*byte], &RULES), Ok(None));
    }
    let response = upgrade.feed(&[*last], &RULES).expect("good").expect("whole").response;
    assert_eq!(response, accepted(GOOD).as_bytes(), "byte by byte");
}

#[test]
fn variations_of_real_clients_are_accepted() {
    for (from, to) in [
        ("/mqtt", "/mqtt?token=x"),
        ("Upgrade: websocket", "upgrade: WebSocket"),
        ("Connection: Upgrade", "Connection: keep-alive, Upgrade"),
        ("Protocol: mqtt", "Protocol: mqttv3.1, mqtt"),
        ("Protocol: mqtt", "Protocol: other\r\nSec-WebSocket-Protocol: mqtt"),
        ("\r\n\r\n", "\r\nSec-WebSocket-Extensions: permessage-deflate; client_max_window_bits\r\n\r\n"),
        ("\r\n\r\n", "\r\nOrigin: https://server.example.com:3000\r\n\r\n"),
    ] {
        let response = accepted(&GOOD.replacen(from, to, 1));
        assert!(response.starts_with("HTTP/1.1 101 "), "{to}: {response}");
        assert!(response.contains("sec-websocket-protocol: mqtt\r\n"), "{to}: {response}");
        assert!(!response.to_ascii_lowercase().contains("extensions"), "{to}: {response}");
    }
    let old = accepted(&GOOD.replace("Protocol: mqtt", "Protocol: mqttv3.1"));
    assert!(old.contains("sec-websocket-protocol: mqttv3.1\r\n"), "{old}");
}

#[test]
fn any_path_is_accepted_when_no_path_is_configured() {
    let rules = UpgradeRules { path: None, ..RULES };
    for path in ["/", "/mqtt", "/ws?token=x", "/a/b/c/"] {
        let request = GOOD.replacen("/mqtt", path, 1);
        assert!(matches!(UpgradeRequest::default().feed(request.as_bytes(), &rules), Ok(Some(_))), "{path}");
    }
}

#[test]
fn x_forwarded_host_is_used_only_if_the_proxy_is_trusted() {
    let fields = "\r\nX-Forwarded-Host: mqtt.example.org, inner\r\nOrigin: https://mqtt.example.org\r\n\r\n";
    let request = GOOD.replacen("\r\n\r\n", fields, 1);
    let trusting = UpgradeRules { forwarded: true, ..RULES };
    assert!(matches!(UpgradeRequest::default().feed(request.as_bytes(), &trusting), Ok(Some(_))));
    let refused = UpgradeRequest::default().feed(request.as_bytes(), &RULES);
    assert_eq!(refused, Err(UpgradeRefusal::Origin("https://mqtt.example.org".to_owned())));
}

#[test]
fn each_invalid_upgrade_request_gets_the_matching_http_status() {
    let long = "x".repeat(MAXIMUM_REQUEST);
    let fields = "A: b\r\n".repeat(200);
    let cases = [
        ("GET /mqtt", "POST /mqtt", 405),
        ("HTTP/1.1", "HTTP/1.0", 505),
        ("HTTP/1.1", "HTTP/3.0", 400),
        ("GET /mqtt", "GET /", 404),
        ("GET /mqtt", "GET /mqttx", 404),
        ("GET /mqtt", "GET /mqtt/", 404),
        ("Upgrade: websocket\r\n", "", 426),
        ("Upgrade: websocket", "Upgrade: h2c", 426),
        ("Connection: Upgrade\r\n", "", 426),
        ("Version: 13", "Version: 8", 426),
        ("Sec-WebSocket-Version: 13\r\n", "", 426),
        ("Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n", "", 400),
        ("dGhlIHNhbXBsZSBub25jZQ==", "dGhlIHNhbXBsZSBub25jZ", 400),
        ("dGhlIHNhbXBsZSBub25jZQ==", "c2hvcnQ=", 400),
        ("Key: d", "Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Key: d", 400),
        ("Host: server.example.com\r\n", "", 400),
        ("Host: s", "Host: other\r\nHost: s", 400),
        ("Sec-WebSocket-Protocol: mqtt\r\n", "", 400),
        ("Protocol: mqtt", "Protocol: MQTT", 400),
        ("Protocol: mqtt", "Protocol: soap, wamp", 400),
        ("\r\n\r\n", "\r\nOrigin: https://elsewhere.example\r\n\r\n", 403),
        ("\r\n\r\n", "\r\nOrigin: null\r\n\r\n", 403),
        ("\r\n\r\n", "\r\nno colon\r\n\r\n", 400),
        ("\r\n\r\n", "\r\n\r\n\u{2}", 400),
        ("\r\n\r\n", &long, 431),
        ("\r\n\r\n", &format!("\r\nCookie: {long}\r\n\r\n"), 431),
        ("Host:", &format!("{fields}Host:"), 431),
        ("GET", "\u{10}ET", 400),
    ];
    for (from, to, status) in cases {
        let request = GOOD.replacen(from, to, 1);
        assert_ne!(request, GOOD, "{from}");
        let refusal = read_all(&request).expect_err(to);
        assert_eq!(refusal.status().0, status, "{from:?} as {:?}: {refusal}", to.get(..40).unwrap_or(to));
        let response = String::from_utf8(refusal.response()).expect("text");
        let (head, body) = response.split_once("\r\n\r\n").expect("a head");
        assert!(head.starts_with(&format!("HTTP/1.1 {status} ")), "{head}");
        assert!(head.contains("Connection: close") && body.len() > 10 && body.ends_with('\n'), "{response}");
        assert!(head.contains(&format!("Content-Length: {}\r\n", body.len())), "{response}");
    }
    let upgrade = UpgradeRefusal::WebSocketVersion.response();
    assert!(String::from_utf8(upgrade).expect("text").contains("Sec-WebSocket-Version: 13\r\n"));
}

#[test]
fn plain_mqtt_is_refused_at_once() {
    let refusal = UpgradeRequest::default().feed(&[0x10], &RULES);
    assert_eq!(refusal, Err(UpgradeRefusal::NotHttp), "not after a time-out");
}

#[test]
fn oversized_request_is_refused_even_if_it_arrives_in_pieces() {
    let mut upgrade = UpgradeRequest::default();
    let mut fed = 0;
    let refusal = loop {
        fed += 1000;
        assert!(fed < 2 * MAXIMUM_REQUEST, "never refused");
        match upgrade.feed(&vec![b'G'; 1000], &RULES) {
            Ok(None) => {}
            Ok(Some(_)) => panic!("accepted"),
            Err(refusal) => break refusal,
        }
    };
    assert_eq!(refusal, UpgradeRefusal::TooLarge);
}
