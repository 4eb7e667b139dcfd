//! MQTT over WebSocket: hand-made frames, all refusals and close codes, and sessions that move between TCP and
//! WebSocket while nodes die.
//!
//! The protocol's tests also run over WebSocket; the harness cuts what a client sends into frames in four ways.

use std::net::{SocketAddr, TcpListener};

use anyhow::{Context as _, Result, bail, ensure};
use nix::sys::signal::Signal;
use quartet_tests::websocket::{
    BINARY, CLOSE, CONTINUATION, FIELDS, Frame, PING, PONG, TEXT, WebSocket, client_frame, request,
};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, DEADLINE, LIMIT, Packet, SOON, Version, frame, story,
    unique,
};

const ALL: [Version; 3] = [Version::V31, Version::V311, Version::V5];

/// Opens a WebSocket, sends CONNECT and reads the CONNACK.
async fn connected(address: SocketAddr, id: &str) -> Result<WebSocket> {
    let mut socket = WebSocket::open(address).await?;
    socket.send_raw(&client_frame(BINARY, true, &Connect::clean(Version::V5, id).bytes())).await?;
    let connack = socket.frame(DEADLINE).await?;
    ensure!(connack.opcode == BINARY && connack.payload[..1] == [0x20], "no CONNACK: {connack:02x?}");
    Ok(socket)
}

/// Skips frames until the close frame, waits for the socket to close, and returns that frame.
async fn closed(socket: &mut WebSocket) -> Result<Frame> {
    loop {
        let frame = socket.frame(DEADLINE).await?;
        if frame.opcode == CLOSE {
            socket.ended(DEADLINE).await?;
            return Ok(frame);
        }
    }
}

#[test]
fn each_websocket_protocol_violation_gets_its_close_code() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let unmasked = vec![0x82, 2, 0xc0, 0];
        let reserved = {
            let mut frame = client_frame(BINARY, true, &frame::pingreq());
            frame[0] |= 0x40;
            frame
        };
        // Only the header of a frame, which announces 256 MiB: more than the largest MQTT packet plus overhead.
        let huge = vec![0x82, 0xff, 0, 0, 0, 0, 0x10, 0, 0, 0, 1, 2, 3, 4];
        let large_packet = client_frame(BINARY, true, &[0x30, 0xff, 0xff, 0xff, 0x7f]);
        let malformed = client_frame(BINARY, true, &[0xc1, 0]);
        let cases: [(&str, Vec<u8>, u16); 14] = [
            ("text [MQTT-6.0.0-1] [MQTT3-6.0.0-1]", client_frame(TEXT, true, b"text"), 1003),
            ("text that is no UTF-8", client_frame(TEXT, true, &frame::pingreq()), 1007),
            ("no mask", unmasked, 1002),
            ("a reserved bit", reserved, 1002),
            ("opcode 3", client_frame(3, true, b""), 1002),
            ("a ping of two fragments", client_frame(PING, false, b""), 1002),
            ("a ping of 126 bytes", client_frame(PING, true, &[0; 126]), 1002),
            ("a continuation of nothing", client_frame(CONTINUATION, true, b""), 1002),
            (
                "a message inside another",
                [client_frame(BINARY, false, b""), client_frame(BINARY, true, b"")].concat(),
                1002,
            ),
            ("half a close code", client_frame(CLOSE, true, &[3]), 1002),
            ("a message that is too large", huge, 1009),
            ("a packet that is too large", large_packet, 1009),
            ("a malformed packet", malformed, 1002),
            ("DISCONNECT", client_frame(BINARY, true, &frame::disconnect()), 1000),
        ];
        for (what, bytes, code) in cases {
            let mut socket = connected(cluster.websocket_address(0), &unique("rule")).await?;
            socket.send_raw(&bytes).await?;
            let close = closed(&mut socket).await.context(what)?;
            ensure!(close.close_code() == Some(code), "{what}: {close:02x?}, not {code}");
            ensure!(code == 1000 || close.payload.len() > 10, "{what}: it does not say why");
        }
        // If the client sends a close frame, the broker echoes its close code.
        let mut socket = connected(cluster.websocket_address(1), &unique("rule")).await?;
        socket.send_raw(&client_frame(CLOSE, true, &[0x0f, 0xa1, b'b', b'y', b'e'])).await?;
        ensure!(closed(&mut socket).await?.close_code() == Some(4001), "not its own code");
        Ok(())
    })
}

#[test]
fn websocket_pings_are_answered_and_mqtt_packets_may_span_frames() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let mut socket = WebSocket::open(cluster.websocket_address(0)).await?;
        // CONNECT byte by byte with a ping in between; then three packets in one frame [MQTT-6.0.0-2] [MQTT3-6.0.0-2].
        let connect = Connect::clean(Version::V5, unique("frames")).bytes();
        let mut bytes: Vec<u8> =
            connect.iter().flat_map(|byte| client_frame(BINARY, true, &[*byte])).collect();
        bytes.splice(14..14, client_frame(PING, true, b"are you there"));
        socket.send_raw(&bytes).await?;
        let mut came = vec![socket.frame(DEADLINE).await?, socket.frame(DEADLINE).await?];
        came.sort_by_key(|frame| frame.opcode);
        ensure!(came[0].opcode == BINARY && came[0].payload[0] == 0x20, "no CONNACK: {came:02x?}");
        ensure!(came[1] == Frame { opcode: PONG, payload: b"are you there".to_vec() }, "{came:02x?}");
        socket.send_raw(&client_frame(BINARY, true, &frame::pingreq().repeat(3))).await?;
        let mut answers = Vec::new();
        while answers.len() < 6 {
            socket.read_mqtt(&mut answers).await?;
        }
        ensure!(answers == [0xd0, 0].repeat(3), "{answers:02x?}");
        // An unsolicited pong has no answer.
        socket.send_raw(&client_frame(PONG, true, b"?")).await?;
        socket.send_raw(&client_frame(BINARY, true, &frame::pingreq())).await?;
        ensure!(socket.frame(DEADLINE).await?.payload == [0xd0, 0], "something else came");
        Ok(())
    })
}

/// The upgrade response selects the subprotocol `mqtt` [MQTT-6.0.0-4] [MQTT3-6.0.0-4], which the client must have offered [MQTT3-6.0.0-3].
/// The harness checks this on every upgrade.
#[test]
fn invalid_upgrade_request_gets_an_http_error_with_an_explanation() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let address = cluster.websocket_address(0);
        let host = address.to_string();
        let with = |name: &str, value: &str| {
            let mut fields: Vec<(&str, &str)> = FIELDS.to_vec();
            fields.retain(|(field, _)| *field != name);
            if !value.is_empty() {
                fields.push((name, value));
            }
            request(&host, "/mqtt", &fields)
        };
        let cookie = "x".repeat(20_000);
        for (what, request, status) in [
            ("no upgrade", with("Upgrade", ""), 426),
            ("version 12", with("Sec-WebSocket-Version", "12"), 426),
            ("no subprotocol [MQTT-6.0.0-3]", with("Sec-WebSocket-Protocol", ""), 400),
            ("another subprotocol", with("Sec-WebSocket-Protocol", "stomp"), 400),
            ("no key", with("Sec-WebSocket-Key", ""), 400),
            ("a page of elsewhere", with("Origin", "https://elsewhere.example"), 403),
            ("too long", with("Cookie", &cookie), 431),
            ("a frame too early", with("A", "b") + "\u{2}", 400),
            ("MQTT without WebSocket", "\u{10}\u{c}\0\u{4}MQTT".to_owned(), 400),
        ] {
            let answer = WebSocket::refused(address, request.as_bytes(), DEADLINE).await.context(what)?;
            let (head, body) = answer.split_once("\r\n\r\n").with_context(|| format!("{what}: {answer}"))?;
            ensure!(head.starts_with(&format!("HTTP/1.1 {status} ")), "{what}: {head}");
            ensure!(body.len() > 20, "{what}: it does not say what to do: {answer}");
        }
        let behind_a_proxy = FIELDS.iter().copied().chain([("Origin", "https://mqtt.example.org")]);
        let behind_a_proxy: Vec<(&str, &str)> = behind_a_proxy.collect();
        for (what, request) in [
            ("a page of this machine", with("Origin", "http://localhost:5173")),
            ("any path", request(&host, "/other", &FIELDS)),
            ("its own page behind a proxy", request("mqtt.example.org", "/mqtt", &behind_a_proxy)),
        ] {
            let mut page = tokio::net::TcpStream::connect(address).await?;
            use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
            page.write_all(request.as_bytes()).await?;
            let mut status = [0; 12];
            page.read_exact(&mut status).await?;
            ensure!(&status == b"HTTP/1.1 101", "{what}: {:?}", String::from_utf8_lossy(&status));
        }
        Ok(())
    })
}

#[test]
fn stalled_websocket_handshake_is_closed_after_the_connect_timeout() -> Result<()> {
    story(LIMIT, async {
        let toml = "[limits]\nconnect_timeout = \"1s\"".to_owned();
        let cluster =
            Cluster::start_with(ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() }).await?;
        let address = cluster.websocket_address(0);
        let answer = WebSocket::refused(address, b"GET /mqtt HTTP/1.1\r\n", DEADLINE).await?;
        ensure!(answer.starts_with("HTTP/1.1 408 "), "{answer}");
        // `connect_timeout` also closes a client that completes the upgrade but sends no CONNECT.
        let mut socket = WebSocket::open(address).await?;
        ensure!(closed(&mut socket).await?.close_code().is_some(), "it stays open without CONNECT");
        Ok(())
    })
}

#[test]
fn messages_pass_between_tcp_and_websocket() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let topic = unique("both");
        for version in ALL {
            let mut framed =
                Client::connect(cluster.websocket_address(0), &Connect::clean(version, unique("w"))).await?;
            let mut plain =
                Client::connect(cluster.address(1), &Connect::clean(version, unique("t"))).await?;
            framed.subscribe(1, &[(&topic, 2)]).await?;
            plain.subscribe(1, &[(&topic, 2)]).await?;
            // This payload is longer than one WebSocket message of the broker, one frame of the client, and one socket read.
            let long = "x".repeat(200_000);
            for (id, payload) in [(1, "short"), (2, ""), (3, &long)] {
                for qos in 1..=2 {
                    framed.publish(&topic, payload, qos, id).await?;
                    plain.publish(&topic, payload, qos, id).await?;
                    for client in [&mut framed, &mut plain] {
                        for _ in 0..2 {
                            let came = client.receive_publish().await?;
                            ensure!(
                                came.payload == payload.as_bytes(),
                                "{version}: {} bytes",
                                came.payload.len()
                            );
                            client.finish(&came).await?;
                        }
                    }
                }
            }
        }
        Ok(())
    })
}

/// Both directions of QoS 2 begin over one transport and end over the other, while the node is killed.
#[test]
fn qos_2_handshake_continues_when_the_client_switches_between_websocket_and_tcp() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        for (round, version) in [Version::V5, Version::V311].into_iter().enumerate() {
            let topic = unique("moves");
            let mut client =
                Client::connect(cluster.websocket_address(round), &Connect::kept(version, unique("mover")))
                    .await?;
            client.subscribe(9, &[(&topic, 2)]).await?;
            client.send(&frame::publish(version, &topic, "own", 2, Some(1), false)).await?;
            client.receive_ack(AckKind::PubRec, 1).await?;
            let first = client.receive_publish().await?;
            let id = first.id.context("no packet identifier")?;
            cluster.kill(round)?;
            let others = cluster.others(round);
            client.resume(cluster.address(others[0]), DEADLINE).await?;
            let again = client.receive_publish().await?;
            ensure!((again.id, again.dup) == (Some(id), true), "{version}: {again:?} after {first:?}");
            client.send(&frame::publish(version, &topic, "own", 2, Some(1), true)).await?;
            client.receive_ack(AckKind::PubRec, 1).await?;
            client.send(&frame::pubrec(id)).await?;
            client.receive_ack(AckKind::PubRel, id).await?;
            cluster.restart(round)?;
            cluster.healthy().await?;
            cluster.kill(others[0])?;
            client.resume(cluster.websocket_address(others[1]), DEADLINE).await?;
            client.receive_ack(AckKind::PubRel, id).await?;
            client.send(&frame::pubcomp(id)).await?;
            client.send(&frame::pubrel(1)).await?;
            client.receive_ack(AckKind::PubComp, 1).await?;
            client.silence().await?;
            cluster.restart(others[0])?;
            cluster.healthy().await?;
        }
        cluster.agrees_and_is_drained().await
    })
}

#[test]
fn close_frames_give_the_reason_on_takeover_and_shutdown() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let connect = Connect::clean(Version::V311, unique("twice"));
        let mut first = Client::connect(cluster.websocket_address(0), &connect).await?;
        let _second = Client::connect(cluster.address(1), &connect).await?;
        first.closed_within(DEADLINE).await?;
        let said = first.close_frame().context("no close frame")?;
        ensure!(said.0 == 1008 && said.1.contains("client id"), "{said:?}");

        let mut old =
            Client::connect(cluster.websocket_address(2), &Connect::clean(Version::V311, unique("o")))
                .await?;
        let mut new =
            Client::connect(cluster.websocket_address(2), &Connect::clean(Version::V5, unique("n"))).await?;
        let mut request = WebSocket::open(cluster.websocket_address(2)).await?;
        cluster.node(2).signal(Signal::SIGTERM)?;
        ensure!(new.closed_within(DEADLINE).await? == Some(0x8b), "5.0 is told in a packet too");
        ensure!(old.closed_within(DEADLINE).await?.is_none(), "3.1.1 has no word for it");
        for client in [&new, &old] {
            let said = client.close_frame().context("no close frame")?;
            ensure!(said.0 == 1001 && said.1.contains("is stopping"), "{said:?}");
        }
        ensure!(closed(&mut request).await?.close_code() == Some(1001), "before CONNECT too");
        let status = cluster.node(2).ended(SOON).await?;
        ensure!(status.success(), "{status}");
        Ok(())
    })
}

/// A free port of IPv4 or IPv6, below those that the system uses for outgoing connections.
fn free_port() -> Result<u16> {
    let ports = std::iter::repeat_with(|| 26_000 + rand::random::<u16>() % 6_000).take(100);
    let mut free = ports.filter(|port| TcpListener::bind(("::", *port)).is_ok());
    free.next().context("no free port in a hundred tries")
}

/// An IPv4 and an IPv6 listener can share a port, and IPv6 works for both plain MQTT and WebSocket.
#[test]
fn ipv4_and_ipv6_side_by_side() -> Result<()> {
    story(LIMIT, async {
        if TcpListener::bind("[::1]:0").is_err() {
            bail!("this test needs IPv6");
        }
        let plain = free_port()?;
        let mut framed = free_port()?;
        while framed == plain {
            framed = free_port()?;
        }
        // The wildcard addresses would conflict if IPv6 sockets accepted IPv4 too.
        let toml = format!(
            "[[listener]]\naddress = \"[::]:{plain}\"\nanonymous = \"allow\"\n\
             [[listener]]\naddress = \"0.0.0.0:{plain}\"\nanonymous = \"allow\"\n\
             [[listener]]\naddress = \"[::1]:{framed}\"\nprotocol = \"websocket\"\nanonymous = \"allow\"\n"
        );
        let environment = vec![("QUARTET__NODE__INSECURE".to_owned(), "true".to_owned())];
        let options = ClusterOptions { nodes: 1, toml, environment, ..ClusterOptions::default() };
        let cluster = Cluster::start_with(options).await?;
        let v4 = SocketAddr::new(cluster.address(0).ip(), plain);
        let v6 = SocketAddr::from((std::net::Ipv6Addr::LOCALHOST, plain));
        let mut clients = vec![
            Client::connect(v4, &Connect::clean(Version::V5, unique("4"))).await?,
            Client::connect(v6, &Connect::clean(Version::V5, unique("6"))).await?,
        ];
        let topic = unique("dual");
        for client in &mut clients {
            client.subscribe(1, &[(&topic, 1)]).await?;
        }
        let mut socket =
            connected(SocketAddr::from((std::net::Ipv6Addr::LOCALHOST, framed)), &unique("w6")).await?;
        let publish = frame::publish(Version::V5, &topic, "hello", 1, Some(1), false);
        socket.send_raw(&client_frame(BINARY, true, &publish)).await?;
        for client in &mut clients {
            let Packet::Publish(came) = client.receive().await? else { anyhow::bail!("no message") };
            ensure!(came.payload == b"hello", "{came:?}");
        }
        Ok(())
    })
}
