//! Tests TLS with OpenSSL-based clients: TLS 1.2 and 1.3 with and without WebSocket, client certificates, certificate renewal while clients
//! are connected, and a QoS 2 handshake across a failover.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicU16, Ordering};

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use nix::sys::signal::Signal;
use quartet_tests::{
    AckKind, Authority, Client, Cluster, ClusterOptions, Connect, DEADLINE, Issued, LIMIT, Packet, SOON,
    Tunnel, TunnelOptions, Version, frame, story, unique, until,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

/// The base ports of each node's four TLS listeners: MQTT, WebSocket, client certificate required, and client certificate optional.
const TLS: u16 = 8883;
const WSS: u16 = 8443;
const MUTUAL: u16 = 8893;
const OPTIONAL: u16 = 8903;

/// A cluster with TLS listeners, together with its CA and server certificate.
struct Secured {
    cluster: Cluster,
    authority: Authority,
    server: Issued,
    tunnels: AtomicU16,
}

impl Secured {
    async fn start(nodes: usize, toml: &str) -> Result<Self> {
        let options = ClusterOptions { nodes, toml: toml.to_owned(), ..ClusterOptions::default() };
        let mut cluster = Cluster::prepare(&options)?;
        let authority = Authority::new(cluster.directory().join("authority")).await?;
        let names = format!("DNS:localhost,IP:{}", cluster.address(0).ip());
        let server = authority.issue("server", "/CN=node", &names).await?;
        for node in 0..nodes {
            let listener = |port: u16, more: &str| {
                format!(
                    "[[listener]]\naddress = \"{}\"\ntls = true\ncertificate = {:?}\nkey = {:?}\n{more}",
                    at(&cluster, port, node),
                    server.certificate,
                    server.key
                )
            };
            let clients = |asked: &str| {
                let authority = authority.certificate();
                format!("client_certificate = \"{asked}\"\nclient_authority = {authority:?}\n")
            };
            let listeners = [
                listener(TLS, "anonymous = \"allow\"\n"),
                listener(WSS, "anonymous = \"allow\"\nprotocol = \"websocket\"\n"),
                listener(MUTUAL, &clients("required")),
                listener(OPTIONAL, &(clients("optional") + "anonymous = \"allow\"\n")),
            ];
            cluster.configure(node, &listeners.concat())?;
            cluster.restart(node)?;
        }
        cluster.serves().await?;
        Ok(Self { cluster, authority, server, tunnels: AtomicU16::new(0) })
    }

    /// Opens a local tunnel that wraps a plain test client's connection in TLS and forwards it to `port` of `node`. For `WSS` it picks a
    /// local port on which the test clients speak WebSocket.
    async fn tunnel(&self, port: u16, node: usize, options: TunnelOptions<'_>) -> Result<Tunnel> {
        let own = if port == WSS { 8100 } else { 1984 } + self.tunnels.fetch_add(1, Ordering::Relaxed);
        Tunnel::open(at(&self.cluster, own, 0), at(&self.cluster, port, node), options).await
    }
}

fn at(cluster: &Cluster, port: u16, node: usize) -> SocketAddr {
    SocketAddr::new(cluster.address(0).ip(), port + u16::try_from(node).expect("few nodes"))
}

#[test]
fn tls_1_2_and_1_3_carry_both_plain_mqtt_and_websocket() -> Result<()> {
    story(LIMIT, async {
        let secured = Secured::start(1, "").await?;
        let authority = secured.authority.certificate();
        // This payload is longer than one TLS record, one socket read, and the buffer for data that is encrypted in advance.
        let long = "x".repeat(200_000);
        for version in ["TLSv1_2", "TLSv1_3"] {
            for port in [TLS, WSS] {
                let tunnel = secured.tunnel(port, 0, showing(&authority, None, version)).await?;
                let connect = Connect::clean(Version::V5, unique("tls"));
                let mut client = Client::connect(tunnel.address(), &connect).await?;
                let agreed = tunnel.says("agreed").await?;
                ensure!(agreed.contains(&version.replace('_', ".")), "{agreed}");
                let topic = unique("tls");
                client.subscribe(1, &[(&topic, 2)]).await?;
                for (id, payload) in [(1, "short"), (2, &long), (3, "")] {
                    client.publish(&topic, payload, 2, id).await?;
                    let came = client.receive_publish().await?;
                    ensure!(came.payload == payload.as_bytes(), "{version}: {} bytes", came.payload.len());
                    client.finish(&came).await?;
                }
                client.silence().await?;
            }
        }
        mosquitto(&secured).await
    })
}

/// Publishes and subscribes over TLS with `mosquitto_pub` and `mosquitto_sub`, which also verify the host name in the certificate.
async fn mosquitto(secured: &Secured) -> Result<()> {
    let alice = secured.authority.issue("alice", "/CN=alice", "").await?;
    let (authority, host) = (secured.authority.certificate(), secured.cluster.address(0).ip().to_string());
    for port in [TLS, MUTUAL] {
        let topic = unique("mosquitto");
        let programs: [(&str, &[&str]); 2] =
            [("mosquitto_pub", &["-r", "-m", "hello"]), ("mosquitto_sub", &["-C", "1", "-W", "60"])];
        for (program, more) in programs {
            let mut command = Command::new(program);
            command.args(["-h", &host, "-p", &port.to_string(), "-q", "2", "-t", &topic]).args(more);
            command.arg("--cafile").arg(&authority);
            command.arg("--cert").arg(&alice.certificate).arg("--key").arg(&alice.key);
            let done = timeout(SOON, command.kill_on_drop(true).output()).await.context(program)??;
            let (said, errors) = (String::from_utf8(done.stdout)?, String::from_utf8(done.stderr)?);
            ensure!(done.status.success(), "{program} at {port}: {said}{errors}");
            ensure!(program == "mosquitto_pub" || said == "hello\n", "{program} at {port}: {said}{errors}");
        }
    }
    Ok(())
}

fn showing<'a>(authority: &'a Path, certificate: Option<&'a Issued>, version: &'a str) -> TunnelOptions<'a> {
    TunnelOptions { certificate, version, ..TunnelOptions::new(authority) }
}

/// Sends `connect` through the tunnel. Returns the reason code of the CONNACK, or `None` if the connection is closed without one.
async fn answer(tunnel: &Tunnel, connect: &Connect) -> Result<Option<u8>> {
    let mut client = Client::open(tunnel.address(), connect.version, &connect.client_id).await?;
    client.send_regardless(&connect.bytes()).await;
    match client.receive().await {
        Ok(Packet::ConnAck { code, .. }) => Ok(Some(code)),
        Ok(other) => Err(client.fault(format!("{other} in place of CONNACK"))),
        Err(error) if quartet_tests::is_lost(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

#[test]
fn client_certificate_identifies_the_user_and_untrusted_ones_are_rejected() -> Result<()> {
    story(LIMIT, async {
        let secured = Secured::start(1, "").await?;
        let own = &secured.authority;
        let other = Authority::new(secured.cluster.directory().join("other")).await?;
        let (believed, unknown) = (own.certificate(), other.certificate());
        let alice = own.issue("alice", "/CN=alice", "").await?;
        let bob = own.issue("bob", "/CN=bob", "").await?;
        let two = own.issue("two", "/CN=alice/CN=bob", "").await?;
        let stranger = other.issue("alice", "/CN=alice", "").await?;
        let connect = Connect::kept(Version::V5, unique("device"));

        for version in ["TLSv1_2", "TLSv1_3"] {
            let refused: [(&str, u16, &Path, Option<&Issued>, &str); 5] = [
                ("no certificate", MUTUAL, &believed, None, "alert"),
                ("one of another CA of the same name", MUTUAL, &believed, Some(&stranger), "alert"),
                ("the same where none is needed", OPTIONAL, &believed, Some(&stranger), "alert"),
                ("a node of another CA", TLS, &unknown, None, "certificate verify failed"),
                ("two names", MUTUAL, &believed, Some(&two), "agreed"),
            ];
            for (what, port, authority, certificate, said) in refused {
                let tunnel = secured.tunnel(port, 0, showing(authority, certificate, version)).await?;
                ensure!(answer(&tunnel, &connect).await?.is_none(), "{version}: {what} is answered");
                tunnel.says(said).await.with_context(|| format!("{version}: {what}"))?;
            }
            let alices = secured.tunnel(MUTUAL, 0, showing(&believed, Some(&alice), version)).await?;
            ensure!(answer(&alices, &connect).await? == Some(0), "{version}: alice is refused");
            // Neither bob nor a client without a certificate may take over alice's session.
            let bobs = secured.tunnel(MUTUAL, 0, showing(&believed, Some(&bob), version)).await?;
            ensure!(answer(&bobs, &connect).await? == Some(0x87), "{version}: bob has alice's session");
            let nobodys = secured.tunnel(OPTIONAL, 0, showing(&believed, None, version)).await?;
            ensure!(answer(&nobodys, &connect).await? == Some(0x87), "{version}: nobody has alice's session");
            let fresh = Connect::clean(Version::V5, unique("anybody"));
            ensure!(answer(&nobodys, &fresh).await? == Some(0), "{version}: a certificate is optional");
        }
        Ok(())
    })
}

/// Connects through the tunnel. Returns the client, and the serial number of the certificate that the node presented.
async fn shown(tunnel: &Tunnel) -> Result<(Client, String)> {
    let client = Client::connect(tunnel.address(), &Connect::clean(Version::V5, unique("renewed"))).await?;
    let agreed = tunnel.says("agreed").await?;
    Ok((client, agreed.rsplit(' ').next().unwrap_or_default().to_owned()))
}

#[test]
fn server_certificate_is_reloaded_without_disconnecting_clients() -> Result<()> {
    story(LIMIT, async {
        let mut secured = Secured::start(1, "").await?;
        let authority = secured.authority.certificate();
        let tunnel = secured.tunnel(TLS, 0, TunnelOptions::new(&authority)).await?;
        let (mut first, old) = shown(&tunnel).await?;

        secured.authority.issue("server", "/CN=node", "DNS:localhost").await?;
        secured.cluster.node(0).signal(Signal::SIGHUP)?;
        secured.cluster.logs(0, &["new handshakes have the certificate in"]).await?;
        let (mut second, new) = shown(&tunnel).await?;
        ensure!(new != old, "the old certificate is shown after the reload");
        first.ping().await?;

        // A truncated certificate file is rejected with a log message, and the last good certificate stays in use.
        let good = std::fs::read(&secured.server.certificate)?;
        std::fs::write(&secured.server.certificate, &good[..good.len() / 2])?;
        secured.cluster.node(0).signal(Signal::SIGHUP)?;
        secured.cluster.logs(0, &["the configuration is not reloaded"]).await?;
        secured.cluster.logs(0, &["listener.2.certificate"]).await?;
        let (mut third, still) = shown(&tunnel).await?;
        ensure!(still == new, "a broken file has changed what is shown");

        // The node also notices a renewed certificate without SIGHUP.
        secured.authority.issue("server", "/CN=node", "DNS:localhost").await?;
        until("the changed file is noticed", || async {
            let (_, now) = shown(&tunnel).await?;
            Ok(now != new)
        })
        .await?;
        for client in [&mut first, &mut second, &mut third] {
            client.ping().await?;
        }
        Ok(())
    })
}

#[test]
fn qos_2_handshake_over_tls_is_completed_on_another_node_after_a_failover() -> Result<()> {
    story(LIMIT, async {
        let mut secured = Secured::start(3, "").await?;
        let authority = secured.authority.certificate();
        let mut tunnels = Vec::new();
        for node in 0..3 {
            tunnels.push(secured.tunnel(TLS, node, TunnelOptions::new(&authority)).await?);
        }
        let topic = unique("moves");
        let mut client =
            Client::connect(tunnels[0].address(), &Connect::kept(Version::V5, unique("mover"))).await?;
        client.subscribe(9, &[(&topic, 2)]).await?;
        client.send(&frame::publish(Version::V5, &topic, "own", 2, Some(1), false)).await?;
        client.receive_ack(AckKind::PubRec, 1).await?;
        let first = client.receive_publish().await?;
        let id = first.id.context("no packet identifier")?;
        secured.cluster.kill(0)?;
        client.resume(tunnels[1].address(), DEADLINE).await?;
        let again = client.receive_publish().await?;
        ensure!((again.id, again.dup) == (Some(id), true), "{again:?} after {first:?}");
        client.send(&frame::pubrec(id)).await?;
        client.receive_ack(AckKind::PubRel, id).await?;
        client.send(&frame::pubcomp(id)).await?;
        client.send(&frame::pubrel(1)).await?;
        client.receive_ack(AckKind::PubComp, 1).await?;
        client.silence().await?;
        secured.cluster.restart(0)?;
        secured.cluster.healthy().await?;
        secured.cluster.agrees_and_is_drained().await
    })
}

/// The first bytes of a ClientHello that announces 512 more.
const HELLO: [u8; 11] = [0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3];

#[test]
fn tls_listener_closes_connections_that_send_no_valid_handshake() -> Result<()> {
    story(LIMIT, async {
        let secured = Secured::start(1, "[limits]\nconnect_timeout = \"5s\"\n").await?;
        let authority = secured.authority.certificate();
        let tunnel = secured.tunnel(TLS, 0, TunnelOptions::new(&authority)).await?;
        let (mut healthy, _) = shown(&tunnel).await?;
        let connect = Connect::clean(Version::V5, unique("plain")).bytes();
        let huge = [&[0x16, 3, 1, 0xff, 0xff][..], &[0; 40_000]].concat();
        let (tls, wss) = (at(&secured.cluster, TLS, 0), at(&secured.cluster, WSS, 0));
        let cases: [(&str, SocketAddr, &[u8]); 6] = [
            ("MQTT without TLS", tls, &connect[..]),
            ("HTTP without TLS", wss, b"GET /mqtt HTTP/1.1\r\nHost: localhost\r\n\r\n"),
            ("zeros", tls, &[0; 5000]),
            ("a record longer than any", tls, &huge),
            ("a hello that does not go on", tls, &HELLO),
            ("nothing", wss, &[]),
        ];
        try_join_all(cases.map(async |(what, address, bytes)| {
            let mut socket = TcpStream::connect(address).await?;
            socket.write_all(bytes).await.ok();
            let mut answer = Vec::new();
            // A read error is accepted, because a TCP reset also counts as closed.
            let ended = timeout(SOON, socket.read_to_end(&mut answer)).await;
            ensure!(ended.is_ok(), "{what}: the socket stays open");
            let alert = answer.is_empty() || answer.starts_with(&[0x15, 3]);
            ensure!(alert, "{what}: answered with {answer:02x?}");
            Ok(())
        }))
        .await?;
        // Malformed MQTT inside a valid TLS session also closes the connection.
        let (mut broken, _) = shown(&tunnel).await?;
        broken.send(&[0xff; 100]).await?;
        broken.closed().await?;
        healthy.ping().await?;
        ensure!(!secured.cluster.log(0)?.contains("panicked"), "a task has panicked");
        Ok(())
    })
}
