//! Tests configured limits that clients see in the protocol: Server Keep Alive, Maximum Packet Size, topic aliases, and the maximum session
//! expiry. The cases in `protocol` run with the default configuration.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use quartet_tests::{
    Client, Cluster, ClusterOptions, Connect, Event, LIMIT, Packet, Version, Will, eventually, frame, story,
    unique,
};
use tokio::time::Instant;

const CONFIGURATION: &str = r#"
[limits]
maximum_keep_alive = "2s"
maximum_packet_size = "1 KiB"
topic_alias_maximum = 0
receive_maximum = 3
receive_excess = "disconnect"
[settings]
maximum_session_expiry = "3s"
session_expiry_before_v5 = "2s"
"#;

/// The test's timeout: longer than any keep alive or session expiry configured here, even on a loaded machine.
const LATEST: Duration = Duration::from_secs(40);

#[test]
fn configured_limits_are_announced_in_connack_and_enforced() -> Result<()> {
    story(LIMIT, async {
        let options = ClusterOptions { toml: CONFIGURATION.to_owned(), ..ClusterOptions::default() };
        let cluster = Cluster::start_with(options).await?;
        let addresses: Vec<_> = (0..cluster.size()).map(|node| cluster.address(node)).collect();
        let (keep_alive, sizes, aliases, expiry) = tokio::join!(
            the_servers_keep_alive(&addresses),
            the_servers_packet_size(&addresses),
            no_aliases(&addresses),
            the_longest_expiry(&addresses),
        );
        keep_alive?;
        sizes?;
        aliases?;
        expiry
    })
}

fn told(client: &Client, property: u8) -> Option<u32> {
    client.connack().and_then(|connack| connack.connack_number(property))
}

/// If a client asks for no keep alive, or for more than the maximum, the server announces its own in CONNACK and enforces it
/// `[MQTT-3.2.2-21]`. A shorter keep alive is accepted `[MQTT-3.2.2-22]`. Clients before 5.0 cannot be told, so they keep the value that
/// they asked for.
async fn the_servers_keep_alive(addresses: &[std::net::SocketAddr]) -> Result<()> {
    let connect =
        |version, keep_alive| Connect { keep_alive, ..Connect::clean(version, unique("keep-alive")) };
    let cases = [(0, Some(2)), (60, Some(2)), (3, Some(2)), (2, None), (1, None)].into_iter().enumerate();
    let closed = try_join_all(cases.map(async |(turn, (asked, granted))| {
        let since = Instant::now();
        let mut client = Client::connect(addresses[turn % 3], &connect(Version::V5, asked)).await?;
        ensure!(told(&client, 0x13) == granted, "asked for {asked} s, told {:?}", told(&client, 0x13));
        // The timeout is 1.5 times the granted keep alive, far less than the 90 s that the requested 60 s would give.
        let reason = client.closed_within(LATEST).await?;
        let lasted = since.elapsed();
        ensure!(reason == Some(0x8d), "asked for {asked} s, closed with {reason:02x?}");
        ensure!(lasted >= Duration::from_secs(u64::from(asked.clamp(1, 2))), "closed after {lasted:?}");

        Ok(())
    }));
    let stays = async {
        let mut old = Client::connect(addresses[0], &connect(Version::V311, 60)).await?;
        ensure!(old.next(Duration::from_secs(5)).await? == Event::Quiet, "3.1.1 was not told and is closed");
        old.ping().await
    };
    tokio::try_join!(closed, stays).map(drop)
}

/// CONNACK announces Maximum Packet Size and Receive Maximum. A client that exceeds them is disconnected with 0x95 and 0x93 respectively
/// `[MQTT-3.2.2-15]`.
async fn the_servers_packet_size(addresses: &[std::net::SocketAddr]) -> Result<()> {
    for version in [Version::V311, Version::V5] {
        let v5 = version.is_v5();
        let mut client = Client::connect(addresses[1], &Connect::clean(version, unique("size"))).await?;
        ensure!(!v5 || told(&client, 0x27) == Some(1024), "told {:?}", told(&client, 0x27));
        ensure!(!v5 || told(&client, 0x21) == Some(3), "told {:?}", told(&client, 0x21));
        // The size of the PUBLISH without its payload: six or seven bytes, given that its Remaining Length takes two.
        let rest = frame::publish(version, "t", "", 0, None, false).len() + 1;
        client.send(&frame::publish(version, "t", vec![b'x'; 1024 - rest], 0, None, false)).await?;
        client.ping().await?;
        client.send(&frame::publish(version, "t", vec![b'x'; 1025 - rest], 0, None, false)).await?;
        let reason = client.closed().await?;
        ensure!(reason == v5.then_some(0x95), "{version}: closed with {reason:02x?}");
    }
    let mut client = Client::connect(addresses[2], &Connect::clean(Version::V5, unique("window"))).await?;
    for id in 1..=4 {
        client.send_regardless(&frame::publish(Version::V5, "t", "x", 2, Some(id), false)).await;
    }
    let reason = client.closed().await?;
    ensure!(reason == Some(0x93), "four in flight where three are allowed: {reason:02x?}");
    Ok(())
}

/// With `topic_alias_maximum = 0`, CONNACK offers no topic aliases, and using one closes the connection `[MQTT-3.2.2-17]`
/// `[MQTT-3.2.2-18]`.
async fn no_aliases(addresses: &[std::net::SocketAddr]) -> Result<()> {
    let mut client = Client::connect(addresses[0], &Connect::clean(Version::V5, unique("alias"))).await?;
    ensure!(told(&client, 0x22) == Some(0), "told {:?}", told(&client, 0x22));
    client.send(&frame::publish_with(Version::V5, "t", "x", 0, None, false, false, &[0x23, 0, 1])).await?;
    let reason = client.closed().await?;
    ensure!(reason == Some(0x94), "closed with {reason:02x?}");
    Ok(())
}

/// A session expiry above the configured maximum is reduced to it, as CONNACK reports; a shorter one is granted. A 3.1.1 session expires
/// after `session_expiry_before_v5` (3.2.2.3.2) `[MQTT-4.1.0-2]`.
async fn the_longest_expiry(addresses: &[std::net::SocketAddr]) -> Result<()> {
    // Wait for the settings to take effect: they are committed through the log shortly after the cluster has formed.
    let asks = Connect { session_expiry: Some(60), ..Connect::clean(Version::V5, unique("asks")) };
    eventually("the settings are in force", LATEST, || async {
        let client = Client::connect(addresses[0], &asks).await?;
        Ok((told(&client, 0x11) == Some(3)).then_some(()))
    })
    .await?;
    let topic = unique("expiry");
    // The watcher uses 3.1.1, so that the server cannot impose its short keep alive on it.
    let mut watcher =
        Client::connect(addresses[0], &Connect::clean(Version::V311, unique("watcher"))).await?;
    watcher.subscribe(1, &[(&topic, 1)]).await?;
    let old = Connect::kept(Version::V311, unique("old"));
    Client::connect(addresses[1], &old).await?.reset()?;
    for (asked, granted, seconds) in [(u32::MAX, Some(3), 3), (60, Some(3), 3), (1, None, 1)] {
        // A will with a long delay is published when the session ends, which makes the expiry observable.
        let will = Will { delay: 3600, ..Will::new(&topic, "the end", 1) };
        let connect = Connect {
            session_expiry: Some(asked),
            will: Some(will),
            ..Connect::kept(Version::V5, unique("s"))
        };
        let client = Client::connect(addresses[2], &connect).await?;
        ensure!(told(&client, 0x11) == granted, "asked for {asked} s, told {:?}", told(&client, 0x11));
        let since = Instant::now();
        client.reset()?;
        let packet = watcher.next(LATEST).await?;
        ensure!(matches!(packet, Event::Packet(Packet::Publish(_))), "{packet:?} in place of the will");
        // The watcher need not acknowledge the wills, because they are too few to fill its in-flight window.
        ensure!(since.elapsed() >= Duration::from_secs(seconds), "ended after {:?}", since.elapsed());
        let client = Client::connect(addresses[0], &Connect { will: None, ..connect }).await?;
        ensure!(!client.session_present(), "the session of {asked} s is there after its end");
    }
    // The 3.1.1 session must have expired: since its client left, two sessions of three seconds each have run out.
    let client = Client::connect(addresses[2], &old).await?;
    ensure!(!client.session_present(), "a session of 3.1.1 outlived what the settings say");
    Ok(())
}
