//! Tests a Mosquitto bridge to the cluster, with QoS 2 topics in both directions and notifications on, while the node serving the bridge is
//! killed. Each message must reach the other side exactly once, in the order in which it was sent.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{
    Connect, Dev, Expected, History, LIMIT, Load, PortBlock, Publisher, Reader, SOON, Version, eventually,
    numbered, parse_numbered, story, tell, unique,
};
use tokio::process::Command;

use crate::clients::beside::Beside;

/// The minimum number of messages sent in each direction before the node is killed, and again afterwards.
const HALF: u64 = 50;

/// The pause between two messages to Mosquitto, which accepts messages faster than its bridge can forward them.
const PACE: Duration = Duration::from_millis(5);

/// Builds the bridge's `mosquitto.conf`, with the in-flight and queue limits raised above their defaults. It does not use MQTT 5.0, with
/// which Mosquitto's bridge does not keep its session.
fn configuration(port: u16, cluster: SocketAddr, name: &str, topic: &str) -> String {
    format!(
        "listener {port} 127.0.0.1
allow_anonymous true
max_inflight_messages 1024
max_queued_messages 0
connection cluster
address {cluster}
remote_clientid {name}
cleansession false
notifications true
restart_timeout 1
topic {topic}/up/# out 2
topic {topic}/down/# in 2
"
    )
}

/// Publishes numbered QoS 2 messages until `enough` returns true, and waits for all acknowledgements. Returns the number of messages.
async fn publish(
    mosquitto: SocketAddr,
    name: &str,
    topic: &str,
    enough: impl Fn(u64) -> bool,
) -> Result<u64> {
    let mut publisher = Publisher::new(Connect::kept(Version::V311, name));
    publisher.join(mosquitto).await?;
    let mut sent = 0;
    while !enough(sent) {
        sent += 1;
        publisher.publish(topic, numbered(name, sent, 0), 2).await?;
        publisher.finish_down_to(0).await?;
        tokio::time::sleep(PACE).await;
    }
    Ok(sent)
}

/// Returns the message numbers 1 to `count` in the order in which Mosquitto first sent them, according to its log. After a reconnect
/// Mosquitto may send out of queue order. The numbers are derived from its packet identifiers, which rise in queue order.
async fn handed_on(mosquitto: &Beside, bridge: &str, topic: &str, count: u64) -> Result<Vec<u64>> {
    let sending = format!("Sending PUBLISH to local.{bridge} ");
    eventually("Mosquitto's log has all messages", SOON, || async {
        let lines =
            mosquitto.said().into_iter().filter(|line| line.contains(&sending) && line.contains(topic));
        let mut ids = BTreeSet::new();
        let first_sends = lines
            .filter_map(|line| line.split(", ").find_map(|part| part.strip_prefix('m')?.parse::<u16>().ok()));
        let first_sends: Vec<u16> = first_sends.filter(|id| ids.insert(*id)).collect();
        let numbers: BTreeMap<u16, u64> = ids.into_iter().zip(1..=count).collect();
        let order: Vec<u64> = first_sends.iter().filter_map(|id| numbers.get(id).copied()).collect();
        Ok((order.len() as u64 == count).then_some(order))
    })
    .await
}

async fn bridge(dev: &Dev, home: &Path) -> Result<()> {
    let ports = PortBlock::take()?;
    let mosquitto = SocketAddr::from((Ipv4Addr::LOCALHOST, ports.first()));
    let (name, topic) = (unique("bridge"), unique("plant"));
    let (up, down) = (format!("{topic}/up/meter"), format!("{topic}/down/valve"));
    let file = home.join("mosquitto.conf");
    std::fs::write(&file, configuration(ports.first(), dev.address(), &name, &topic))?;
    let mut process = Beside::start("mosquitto", Command::new("mosquitto").arg("-v").arg("-c").arg(&file))?;

    let connected = dev.until_subscribed(&name, &format!("{topic}/down/#")).await;
    connected.map_err(|error| error.context(format!("mosquitto said {:#?}", process.said())))?;

    let connect = |name: &str| Connect::kept(Version::V311, unique(name));
    let above = Reader::start(vec![dev.address()], connect("above"), &format!("{topic}/up/#"), 2).await?;
    let below = Reader::start(vec![mosquitto], connect("below"), &format!("{topic}/down/#"), 2).await?;
    let mut load = Load::start(vec![dev.address()], Publisher::new(connect("valve")), &down, 2, 1);
    let meter = unique("meter");
    let (stop, stopped) = tokio::sync::watch::channel(false);
    let (count, counted) = tokio::sync::watch::channel(0);
    let publishing = {
        let (meter, up) = (meter.clone(), up.clone());
        tokio::spawn(async move {
            let enough = |sent| {
                count.send_replace(sent);
                *stopped.borrow()
            };
            publish(mosquitto, &meter, &up, enough).await
        })
    };
    let mut both = async |more: u64| {
        let wanted = *counted.borrow() + more;
        load.acknowledged(load.count() + more).await?;
        counted.clone().wait_for(|sent| *sent >= wanted).await?;
        anyhow::Ok(())
    };
    both(HALF).await?;
    dev.kill_node(dev.node_of(&name).await?).await?;
    eventually("the bridge is connected again", SOON, || async { Ok(dev.node_of(&name).await.ok()) }).await?;
    both(HALF).await?;
    stop.send_replace(true);
    let sent = publishing.await??;
    let report = load.stop().await?;

    // Publish an end marker in each direction. Any duplicate would arrive before it.
    let last = unique("last");
    publish(mosquitto, &last, &up, |sent| sent == 1).await?;
    publish(dev.address(), &last, &down, |sent| sent == 1).await?;
    let last = numbered(&last, 1, 0);
    let said = || format!("mosquitto said {:#?}", process.said());
    let above = above.until(last.clone()).await.with_context(|| format!("above: {}", said()))?;
    let below = below.until(last).await.with_context(|| format!("below: {}", said()))?;
    process.runs()?;
    let came = above.delivered().iter().filter_map(|delivery| parse_numbered(&delivery.payload));
    let came: Vec<u64> = came.filter(|(name, _)| *name == meter).map(|(_, number)| number).collect();
    let handed_on = handed_on(&process, &name, &up, sent).await?;
    ensure!(came == handed_on, "came {came:?}, but Mosquitto sent {handed_on:?}");
    let below = History::of(below.delivered());
    below.judge(&report.name, Expected::ExactlyOnce(report.sent))?;
    tell(format_args!("    Mosquitto's bridge: {sent} messages up and {} down", report.sent));
    Ok(())
}

#[test]
fn mosquitto_bridge_delivers_exactly_once_both_ways_when_its_node_is_killed() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &["--respawn-after", "2"])?;
        dev.start().await?;
        bridge(&dev, home.path()).await
    })
}
