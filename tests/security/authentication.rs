//! Enhanced authentication over sockets (MQTT 5.0, section 4.12), with SCRAM.
//!
//! `crates/core/connection` tests the order of the packets, and a mechanism that never answers. These tests check that nodes
//! follow that order, that a session belongs to its user on every node, and that no client keeps them waiting for ever.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, Packet, Version, eventually, story, unique};

use crate::security::credentials::scram::{self, Exchange, METHOD, PASSWORD, auth, says};

const LIMIT: Duration = Duration::from_secs(180);

/// How long a client tries again while a cluster has no leader.
const COMES_AGAIN: Duration = Duration::from_secs(60);

fn is_auth(packet: &Packet) -> bool {
    matches!(packet, Packet::Auth { .. })
}

/// Logs in with retries, as ordinary clients do: there may be no leader, or the node does not know the client's last
/// connection yet.
async fn come_as(
    address: SocketAddr,
    client_id: &str,
    who: &str,
    password: &str,
) -> Result<(Client, bool, u8)> {
    let what = format!("{client_id} has an answer at {address}");
    eventually(&what, COMES_AGAIN, async || {
        match scram::log_in(address, Connect::kept(Version::V5, client_id), who, password).await? {
            (_, present, code @ (0x88 | 0x89)) => {
                bail!("refused for now with 0x{code:02x}, session present {present}")
            }
            answer => Ok(Some(answer)),
        }
    })
    .await
}

/// Tests SCRAM login, re-authentication, and their rejections: [MQTT-4.12.0-2], [MQTT-4.12.0-3], [MQTT-4.12.0-4], [MQTT-4.12.0-5],
/// [MQTT-4.12.1-1], [MQTT-4.12.1-2].
#[test]
fn scram_login_and_reauthentication_work_and_bind_the_session_to_its_user() -> Result<()> {
    story(LIMIT, async {
        let (_keys, toml) = scram::users(&["alice", "mallory"]).await?;
        let mut cluster = Cluster::start_with(ClusterOptions { toml, ..ClusterOptions::default() }).await?;
        let id = unique("alice");
        let topic = unique("topic");

        let (mut client, present, code) = come_as(cluster.address(0), &id, "alice", PASSWORD).await?;
        ensure!((present, code) == (false, 0), "session present {present}, code 0x{code:02x}");
        client.subscribe(1, &[(&topic, 2)]).await?;

        // Re-authenticate twice, with a PUBLISH and a PINGREQ between the AUTH packets.
        for _ in 0..2 {
            let exchange = Exchange::new("alice");
            client.send(&auth(0x19, &exchange.first())).await?;
            client.publish(&topic, "between", 0, 0).await?;
            let challenge = client.receive_where("a challenge", is_auth).await?;
            let (answer, proof) = exchange.answer(&challenge, PASSWORD).await?;
            client.ping().await?;
            client.send(&answer).await?;
            let success = client.receive_where("success", is_auth).await?;
            ensure!(matches!(success, Packet::Auth { code: 0, .. }), "{success}");
            ensure!(
                success.text(0x15).as_deref() == Some(METHOD) && success.text(0x16) == Some(proof),
                "{success}"
            );
            ensure!(client.receive_publish().await?.payload == b"between");
        }

        // Another user can neither take over alice's session nor re-authenticate on her connection. A wrong password is rejected.
        let (mut mallory, _, code) = come_as(cluster.address(1), &id, "mallory", PASSWORD).await?;
        ensure!(code == 0x87, "mallory was answered 0x{code:02x}");
        mallory.closed().await?;
        let (mut wrong, _, code) = come_as(cluster.address(1), &id, "alice", "guess").await?;
        ensure!(code == 0x86, "a wrong password was answered 0x{code:02x}");
        wrong.closed().await?;
        client.ping().await?;
        let exchange = Exchange::new("mallory");
        client.send(&auth(0x19, &exchange.first())).await?;
        let challenge = client.receive_where("a challenge", is_auth).await?;
        client.send(&exchange.answer(&challenge, PASSWORD).await?.0).await?;
        let code = client.closed().await?;
        ensure!(code == Some(0x87), "alice became mallory: {code:02x?}");

        // After her node is killed, alice logs in on another node and finds her session.
        cluster.kill(0)?;
        let (mut client, present, code) = come_as(cluster.address(2), &id, "alice", PASSWORD).await?;
        ensure!((present, code) == (true, 0), "session present {present}, code 0x{code:02x}");
        client.publish(&topic, "after", 1, 2).await?;
        ensure!(client.receive_publish().await?.payload == b"after");

        // Three logins that must fail: an unsupported method, a malformed response to the challenge, and no response at all.
        let node = cluster.address(1);
        tokio::try_join!(
            refused(node, "OTHER", None, Some(0x8c)),
            refused(node, METHOD, Some("guess"), Some(0x87)),
            refused(node, METHOD, None, None),
        )?;
        Ok(())
    })
}

/// Regression test: in 0.3.0, `QUARTET_TEST_AUTHENTICATION` enabled an authentication method that accepted everybody.
#[test]
fn old_test_environment_variable_enables_no_authentication_method() -> Result<()> {
    story(LIMIT, async {
        let environment = vec![("QUARTET_TEST_AUTHENTICATION".to_owned(), "REHEARSAL".to_owned())];
        let options = ClusterOptions { nodes: 1, environment, ..ClusterOptions::default() };
        let cluster = Cluster::start_with(options).await?;
        refused(cluster.address(0), "REHEARSAL", None, Some(0x8c)).await
    })
}

/// Connects with `method`, and sends `answer`, if any, in response to the challenge. Expects a CONNACK with the code `wanted`, or a plain
/// close if that is `None`.
async fn refused(address: SocketAddr, method: &str, answer: Option<&str>, wanted: Option<u8>) -> Result<()> {
    let (id, exchange) = (unique("refused"), Exchange::new("alice"));
    let mut refused = Client::open(address, Version::V5, &id).await?;
    let more_properties = says(method, &exchange.first());
    refused.send(&Connect { more_properties, ..Connect::kept(Version::V5, &id) }.bytes()).await?;
    if method == METHOD {
        exchange.answer(&refused.receive().await?, PASSWORD).await?;
    }
    if let Some(answer) = answer {
        refused.send(&auth(0x18, answer)).await?;
    }
    if let Some(wanted) = wanted {
        match refused.receive().await? {
            Packet::ConnAck { code, session_present: false, .. } if code == wanted => {}
            other => bail!("{method}: expected CONNACK 0x{wanted:02x}, got {other}"),
        }
    }
    ensure!(refused.closed().await?.is_none(), "{method}: a DISCONNECT before CONNACK");
    Ok(())
}
