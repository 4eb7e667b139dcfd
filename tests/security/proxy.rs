//! Tests the PROXY protocol: a node takes the client's address from the header, but only if a trusted load balancer sent it.

use std::fmt::Write as _;
use std::net::SocketAddr;

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use quartet_tests::{
    Authority, Client, Cluster, ClusterOptions, Connect, LIMIT, Packet, SOON, Tunnel, TunnelOptions, Version,
    http, story, unique, until,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

/// The ports of the listeners that require a PROXY header: plain MQTT, and WebSocket over TLS.
const PLAIN: u16 = 1983;
const SECURED: u16 = 8443;

/// A binary (version 2) PROXY header for the client 203.0.113.7:4660, with an extension field such as load balancers add.
const BINARY: [u8; 32] = [
    0x0d, 0x0a, 0x0d, 0x0a, 0, 0x0d, 0x0a, 0x51, 0x55, 0x49, 0x54, 0x0a, 0x21, 0x11, 0, 16, 203, 0, 113, 7,
    10, 0, 0, 1, 0x12, 0x34, 0x07, 0x5b, 0x20, 0, 1, 0,
];

struct Balanced {
    cluster: Cluster,
    authority: Authority,
}

impl Balanced {
    async fn start() -> Result<Self> {
        let toml = "[log]\nlevel = \"debug\"\n[limits]\nconnect_timeout = \"5s\"\n".to_owned();
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() })?;
        let authority = Authority::new(cluster.directory().join("authority")).await?;
        let server = authority.issue("server", "/CN=node", "DNS:localhost").await?;
        let mut toml = String::new();
        for port in [PLAIN, SECURED] {
            writeln!(toml, "[[listener]]\naddress = \"{}\"\nanonymous = \"allow\"", at(&cluster, port))?;
            writeln!(toml, "proxy_protocol = \"required\"\ntrusted_proxies = [\"127.0.0.1\"]")?;
        }
        writeln!(toml, "protocol = \"websocket\"\ntls = true")?;
        writeln!(toml, "certificate = {:?}\nkey = {:?}", server.certificate, server.key)?;
        cluster.configure(0, &toml)?;
        cluster.restart(0)?;
        cluster.serves().await?;
        Ok(Self { cluster, authority })
    }

    /// Checks that the node's log line about this client's disconnect shows `address`.
    async fn saw(&self, client_id: &str, address: &str) -> Result<()> {
        let line = self.cluster.logs(0, &[client_id, "client gone"]).await?;
        ensure!(line.contains(&format!("client={address}")), "{line}");
        Ok(())
    }
}

fn at(cluster: &Cluster, port: u16) -> SocketAddr {
    SocketAddr::new(cluster.address(0).ip(), port)
}

#[test]
fn client_address_is_taken_from_the_proxy_header() -> Result<()> {
    story(LIMIT, async {
        let balanced = Balanced::start().await?;
        let plain = at(&balanced.cluster, PLAIN);
        let headers: [(&[u8], &str); 4] = [
            (b"PROXY TCP4 203.0.113.7 10.0.0.1 4660 1883\r\n", "203.0.113.7:4660"),
            (b"PROXY TCP6 2001:db8::7 2001:db8::1 9 1883\r\n", "[2001:db8::7]:9"),
            (b"PROXY UNKNOWN\r\n", "127.0.0.1:"),
            (&BINARY, "203.0.113.7:4660"),
        ];
        for (header, address) in headers {
            let connect = Connect::clean(Version::V5, unique("balanced"));
            let mut client = Client::open(plain, Version::V5, &connect.client_id).await?;
            // Send the PROXY header and the CONNECT in one write, so that the node must separate them.
            client.send(&[header, &connect.bytes()].concat()).await?;
            let answer = client.receive().await?;
            ensure!(matches!(answer, Packet::ConnAck { code: 0, .. }), "{answer}");
            client.ping().await?;
            drop(client);
            balanced.saw(&connect.client_id, address).await?;
        }

        // On the secure listener, the PROXY header comes first, then TLS, then the WebSocket upgrade, then MQTT.
        let authority = balanced.authority.certificate();
        let header = "PROXY TCP4 203.0.113.8 10.0.0.1 1 8443";
        let options = TunnelOptions { header, ..TunnelOptions::new(&authority) };
        let (own, target) = (at(&balanced.cluster, 8184), at(&balanced.cluster, SECURED));
        let tunnel = Tunnel::open(own, target, options).await?;
        let connect = Connect::clean(Version::V311, unique("balanced"));
        let mut client = Client::connect(tunnel.address(), &connect).await?;
        client.ping().await?;
        drop(client);
        balanced.saw(&connect.client_id, "203.0.113.8:1").await
    })
}

#[test]
fn connections_without_a_trusted_header_are_closed() -> Result<()> {
    story(LIMIT, async {
        let balanced = Balanced::start().await?;
        let plain = at(&balanced.cluster, PLAIN);
        let connect = Connect::clean(Version::V5, unique("unbalanced")).bytes();
        let good = [&b"PROXY TCP4 203.0.113.7 10.0.0.1 4660 1883\r\n"[..], &connect].concat();
        let endless = [&b"PROXY TCP4 "[..], &[b'1'; 5000]].concat();
        let mut huge = BINARY;
        huge[14..16].copy_from_slice(&[0xff, 0xff]);
        let cases: [(&str, &[u8]); 6] = [
            ("no header", &connect),
            ("a malformed one", b"PROXY TCP4 nobody 10.0.0.1 1 2\r\n"),
            ("an endless line", &endless),
            ("a huge length", &huge),
            ("half a header", b"PROXY TCP4 203."),
            ("nothing", &[]),
        ];
        try_join_all(
            cases.map(async |(what, bytes)| {
                ended(TcpStream::connect(plain).await?, bytes).await.context(what)
            }),
        )
        .await?;
        // A valid header from 127.0.0.2 is rejected, because only 127.0.0.1 is a trusted proxy.
        let stranger = TcpSocket::new_v4()?;
        stranger.bind("127.0.0.2:0".parse()?)?;
        ended(stranger.connect(plain).await?, &good).await.context("a stranger's header")?;
        let known = TcpSocket::new_v4()?;
        known.bind("127.0.0.1:0".parse()?)?;
        let mut known = known.connect(plain).await?;
        known.write_all(&good).await?;
        let mut first = [0];
        timeout(SOON, known.read_exact(&mut first)).await.context("no CONNACK")??;
        ensure!(first == [0x20], "{first:02x?} in place of CONNACK");
        Ok(())
    })
}

#[test]
fn listener_that_turns_its_balancer_away_says_so_until_it_has_a_client() -> Result<()> {
    story(LIMIT, async {
        let Balanced { cluster, .. } = Balanced::start().await?;
        let plain = at(&cluster, PLAIN);
        let header = b"PROXY TCP4 203.0.113.7 10.0.0.1 4660 1883\r\n";
        let turn_away = async || {
            for _ in 0..5 {
                let balancer = TcpSocket::new_v4()?;
                balancer.bind("127.0.0.2:0".parse()?)?;
                ended(balancer.connect(plain).await?, header).await?;
            }
            anyhow::Ok(())
        };
        turn_away().await?;
        let cause = "has closed 5 connections in a row, the last from 127.0.0.2";
        cluster.logs(0, &["WARN", cause, "trusted_proxies"]).await?;
        cluster.command(&["status"]).await?.expect_code(1)?.says(&[cause])?;
        until("Prometheus can page", || async {
            let metrics = http::get(cluster.http_address(0), "/metrics").await?.body;
            Ok(metrics
                .contains(r#"quartet_alarm{kind="clients-refused",severity="critical",node="node-1"} 1"#))
        })
        .await?;

        let connect = Connect::clean(Version::V5, unique("balanced"));
        let mut client = Client::open(plain, Version::V5, &connect.client_id).await?;
        client.send(&[&header[..], &connect.bytes()].concat()).await?;
        client.receive().await?;
        turn_away().await?;
        cluster.command(&["status"]).await?.expect_code(0)?.says(&[cause])?;
        client.ping().await
    })
}

/// Sends `bytes`, and checks that the node closes the connection without any response.
async fn ended(mut socket: TcpStream, bytes: &[u8]) -> Result<()> {
    socket.write_all(bytes).await.ok();
    let mut answer = Vec::new();
    // A read error is accepted, because a TCP reset also counts as closed.
    ensure!(timeout(SOON, socket.read_to_end(&mut answer)).await.is_ok(), "it stays open");
    ensure!(answer.is_empty(), "answered with {answer:02x?}");
    Ok(())
}
