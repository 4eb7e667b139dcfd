//! Tests the `$SYS` topics on a real cluster. They have Mosquitto's names and formats, report cluster-wide values through every node,
//! survive the loss of the leader, and are readable only where that is allowed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, bail, ensure};
use futures::future::try_join_all;
use quartet_tests::{
    Client, Cluster, ClusterOptions, Connect, LIMIT, Loopback, PortBlock, SOON, Version, eventually, frame,
    story, tell, unique, until,
};

type Tree = BTreeMap<String, String>;

fn options() -> ClusterOptions {
    ClusterOptions { toml: "[sys]\ninterval = \"1s\"\n".to_owned(), ..ClusterOptions::default() }
}

/// Subscribes to `filter`, and returns the current (retained) value of each matching topic.
async fn tree(address: SocketAddr, version: Version, filter: &str, qos: u8) -> Result<Tree> {
    let mut client = Client::connect(address, &Connect::clean(version, unique("sys"))).await?;
    let marker = unique("marker");
    let codes = client.subscribe(1, &[(filter, qos), (&marker, qos)]).await?;
    ensure!(codes == [qos, qos], "SUBACK {codes:02x?}");
    client.publish(&marker, "end", qos.max(1), 9).await?;
    let mut tree = Tree::new();
    loop {
        let publish = client.receive_publish().await?;
        match (publish.qos, publish.id) {
            (1, Some(id)) => client.send(&frame::puback(id)).await?,
            (2, Some(id)) => client.send(&frame::pubrec(id)).await?,
            _ => {}
        }
        if publish.topic == marker {
            return Ok(tree);
        }
        let text = String::from_utf8(publish.payload).context("a value that is no text")?;
        // Live updates, which have RETAIN 0, may arrive too. Only a retained value must not be empty.
        if publish.retain {
            ensure!(!text.is_empty(), "{} is retained and empty", publish.topic);
        }
        tree.insert(publish.topic, text);
    }
}

/// Reads the current value of one `$SYS` topic through `node`.
async fn value(cluster: &Cluster, node: usize, topic: &str) -> Result<String> {
    let mut tree = tree(cluster.address(node), Version::V5, topic, 1).await?;
    tree.remove(topic).with_context(|| format!("node {node} has no {topic}"))
}

async fn number(cluster: &Cluster, node: usize, topic: &str) -> Result<u64> {
    let value = value(cluster, node, topic).await?;
    value.parse().with_context(|| format!("{topic} is {value:?}"))
}

/// Waits until the numeric `$SYS` topic, read through `node`, has the value `wanted`.
async fn becomes(cluster: &Cluster, node: usize, topic: &str, wanted: u64) -> Result<()> {
    eventually(topic, SOON, || async {
        let found = number(cluster, node, topic).await?;
        if found == wanted { Ok(Some(())) } else { bail!("{topic} is {found}, not {wanted}") }
    })
    .await
}

/// Classifies the format of a `$SYS` value (whole number, seconds, version and so on), for comparison with Mosquitto's.
fn form(value: &str) -> &'static str {
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    match value.split_once('.') {
        _ if digits(value) => "a whole number",
        Some((whole, hundredths)) if digits(whole) && digits(hundredths) && hundredths.len() == 2 => {
            "hundredths"
        }
        _ if value.strip_suffix(" seconds").is_some_and(digits) => "seconds",
        _ if value.split_once(" version ").is_some_and(|(_, version)| version.split('.').count() == 3) => {
            "a version"
        }
        _ => "something else",
    }
}

/// A running mosquitto process, which is killed on drop.
struct Mosquitto {
    process: Child,
    address: SocketAddr,
    _own: Loopback,
    _directory: tempfile::TempDir,
}

impl Mosquitto {
    /// Starts mosquitto. Returns `None` if it is not installed.
    fn start() -> Result<Option<Self>> {
        let Some(program) =
            ["/usr/sbin/mosquitto", "/usr/local/sbin/mosquitto"].iter().find(|p| Path::new(p).exists())
        else {
            return Ok(None);
        };
        let directory = tempfile::tempdir()?;
        let own = Loopback::take()?;
        let address = own.port(1883);
        let configuration = directory.path().join("mosquitto.conf");
        let text =
            format!("listener {} {}\nallow_anonymous true\nsys_interval 1\n", address.port(), address.ip());
        std::fs::write(&configuration, text)?;
        let mut command = Command::new(program);
        command.arg("-c").arg(&configuration).stdout(Stdio::null()).stderr(Stdio::null());
        let process = command.spawn().context("mosquitto")?;
        Ok(Some(Self { process, address, _own: own, _directory: directory }))
    }
}

impl Drop for Mosquitto {
    fn drop(&mut self) {
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

#[test]
fn every_sys_topic_of_mosquitto_exists_with_the_same_value_format() -> Result<()> {
    story(LIMIT, async {
        let Some(mosquitto) = Mosquitto::start()? else {
            bail!("this test needs mosquitto");
        };
        let cluster = Cluster::start_with(options()).await?;
        let theirs = eventually("mosquitto has published all of its tree", SOON, || async {
            let tree = tree(mosquitto.address, Version::V311, "$SYS/#", 1).await?;
            Ok((tree.len() >= 50).then_some(tree))
        })
        .await?;
        let ours = eventually("so has the cluster", SOON, || async {
            let tree = tree(cluster.address(1), Version::V311, "$SYS/#", 1).await?;
            Ok(tree.contains_key("$SYS/brokers/node-3/uptime").then_some(tree))
        })
        .await?;
        for (topic, value) in &theirs {
            let own = ours.get(topic).with_context(|| format!("no {topic} here"))?;
            // Mosquitto counts its disconnected clients as -1 while one has not yet sent CONNECT.
            let value = value.trim_start_matches('-');
            ensure!(form(value) == form(own), "{topic}: {value:?} there, {own:?} here");
            ensure!(form(own) != "something else", "{topic}: {own:?}");
        }
        tell(format!("{} topics of mosquitto are here, {} in all", theirs.len(), ours.len()));
        Ok(())
    })
}

/// Creates an offline session with two subscriptions, one of them shared.
async fn leave_session(address: SocketAddr, client_id: &str) -> Result<()> {
    let mut client = Client::connect(address, &Connect::kept(Version::V311, client_id)).await?;
    client.subscribe(1, &[("away/+", 1), ("$share/g/away/#", 1)]).await?;
    client.send(&frame::disconnect()).await?;
    client.closed().await?;
    Ok(())
}

/// Publishes 20 messages at mixed QoS, and one retained message. Returns the number of messages and their total payload bytes.
async fn load(address: SocketAddr, root: &str) -> Result<(u64, u64)> {
    let mut client = Client::connect(address, &Connect::clean(Version::V5, unique("p"))).await?;
    let (mut count, mut bytes) = (0, 0);
    for turn in 0..20_u16 {
        let payload = "x".repeat(usize::from(turn) + 1);
        let qos = u8::try_from(turn % 3)?;
        client.publish(&format!("{root}/{turn}"), payload, qos, turn + 1).await?;
        count += 1;
        bytes += u64::from(turn) + 1;
    }
    let retained =
        frame::publish_with(Version::V5, format!("{root}/kept"), "kept", 1, Some(99), false, true, &[]);
    client.send(&retained).await?;
    client.receive_ack(quartet_tests::AckKind::PubAck, 99).await?;
    Ok((count + 1, bytes + 4))
}

#[test]
fn sys_values_are_cluster_wide_and_survive_the_death_of_the_leader() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start_with(options()).await?;
        let root = unique("load");
        let (mut count, mut bytes) = (0, 0);
        for node in 0..3 {
            leave_session(cluster.address(node), &unique("away")).await?;
            let (messages, payload) = load(cluster.address(node), &format!("{root}/{node}")).await?;
            count += messages;
            bytes += payload;
        }
        // Reading a value connects a client and publishes a marker, so first check only the values that this does not change.
        for node in 0..3 {
            becomes(&cluster, node, "$SYS/broker/retained messages/count", 3).await?;
            becomes(&cluster, node, "$SYS/broker/shared_subscriptions/count", 3).await?;
            becomes(&cluster, node, "$SYS/broker/clients/disconnected", 3).await?;
            becomes(&cluster, node, "$SYS/broker/clients/inactive", 3).await?;
        }
        let topics = ["publish/messages/received", "publish/bytes/received"];
        let [received, payload] = topics.map(|topic| format!("$SYS/broker/{topic}"));
        // Each read of `$SYS` publishes a marker of three bytes, which the expected totals must include.
        eventually("every message and byte is counted once", SOON, || async {
            let tree = tree(cluster.address(1), Version::V5, "$SYS/broker/publish/#", 2).await?;
            let number = |topic: &str| tree.get(topic).and_then(|value| value.parse::<u64>().ok());
            let (Some(messages), Some(octets)) = (number(&received), number(&payload)) else {
                return Ok(None);
            };
            let markers = messages.checked_sub(count).context("not all yet")?;
            if octets == bytes + 3 * markers {
                Ok(Some(()))
            } else {
                bail!("{messages} messages of {octets} bytes")
            }
        })
        .await?;
        tell("counted over three nodes, told through each");

        let leader = cluster.leader().await?;
        let other = cluster.others(leader)[0];
        let before = number(&cluster, other, &received).await?;
        let uptime = seconds(&value(&cluster, other, "$SYS/broker/uptime").await?)?;
        let maximum = number(&cluster, other, "$SYS/broker/clients/maximum").await?;
        cluster.kill(leader)?;
        cluster.leader().await?;
        let after = eventually("the next leader publishes", SOON, || async {
            let after = number(&cluster, other, &received).await?;
            Ok((after > before).then_some(after))
        })
        .await?;
        ensure!(after >= before, "{after} messages after {before}");
        ensure!(seconds(&value(&cluster, other, "$SYS/broker/uptime").await?)? >= uptime, "the uptime fell");
        ensure!(number(&cluster, other, "$SYS/broker/clients/maximum").await? >= maximum, "the maximum fell");
        becomes(&cluster, other, "$SYS/broker/retained messages/count", 3).await?;
        tell("the leader was killed: nothing went back");

        let gone = Cluster::name(leader);
        let named = |tree: &Tree| -> BTreeSet<String> {
            let names = tree.get("$SYS/brokers").map(String::as_str).unwrap_or_default().split(',');
            names.map(str::to_owned).collect()
        };
        until("the dead node's branch ends", || async {
            let tree = tree(cluster.address(other), Version::V5, "$SYS/#", 1).await?;
            let below = format!("$SYS/brokers/{gone}/");
            let left = tree.keys().filter(|topic| topic.starts_with(&below)).count();
            Ok(left == 0 && !named(&tree).contains(&gone))
        })
        .await?;
        cluster.restart(leader)?;
        cluster.healthy().await?;
        until("its branch is back, and the sums go on", || async {
            let tree = tree(cluster.address(leader), Version::V5, "$SYS/#", 1).await?;
            let roles: Vec<_> = tree.iter().filter(|(topic, _)| topic.ends_with("/role")).collect();
            let leaders = roles.iter().filter(|(_, role)| *role == "leader").count();
            let sum: u64 = tree.get(&received).context("no sum")?.parse()?;
            Ok(named(&tree).len() == 3 && roles.len() == 3 && leaders == 1 && sum >= after)
        })
        .await?;
        tell("it is gone, and back");
        Ok(())
    })
}

fn seconds(uptime: &str) -> Result<u64> {
    let number = uptime.strip_suffix(" seconds").with_context(|| format!("{uptime:?}"))?;
    Ok(number.parse()?)
}

/// Changed `$SYS` values are published at the subscription's QoS, with RETAIN 0. Filters that begin with a wildcard do not match them, and
/// clients may not publish them. A resumed session gets only the current values.
#[test]
fn sys_subscribers_get_updates_and_a_resumed_session_only_the_current_value() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start_with(options()).await?;
        let mut blind =
            Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("blind"))).await?;
        blind.subscribe(1, &[("#", 1), ("+/broker/#", 1), ("+/broker/uptime", 1)]).await?;
        let live = async |(qos, node)| {
            let mut client =
                Client::connect(cluster.address(node), &Connect::clean(Version::V5, unique("live"))).await?;
            client.subscribe(1, &[("$SYS/broker/uptime", qos)]).await?;
            let mut last = None;
            let mut changes = 0;
            while changes < 3 {
                let publish = client.receive_publish().await?;
                ensure!(publish.qos == qos && publish.topic == "$SYS/broker/uptime", "{publish}");
                ensure!(publish.retain == last.is_none() || !publish.retain, "{publish}");
                let uptime = seconds(std::str::from_utf8(&publish.payload)?)?;
                ensure!(last.is_none_or(|last| uptime > last), "{uptime} after {last:?}");
                changes += u32::from(last.is_some());
                last = Some(uptime);
                client.finish(&publish).await?;
            }
            Ok(())
        };
        try_join_all([(0, 0), (1, 1), (2, 2)].map(&live)).await?;
        tell("at each QoS, through each node");
        blind.publish("$SYS/broker/uptime", "never", 0, 0).await?;
        blind.silence().await?;

        let persistent = Connect::kept(Version::V311, unique("dashboard"));
        let mut dashboard = Client::connect(cluster.address(0), &persistent).await?;
        dashboard.subscribe(1, &[("$SYS/broker/uptime", 1)]).await?;
        let first = dashboard.receive_publish().await?;
        let then = seconds(&String::from_utf8(first.payload)?)?;
        drop(dashboard);
        until("time goes on", || async {
            let now = seconds(&value(&cluster, 1, "$SYS/broker/uptime").await?)?;
            Ok(now > then + 4)
        })
        .await?;
        let mut dashboard = Client::connect(cluster.address(1), &persistent).await?;
        let mut came = Vec::new();
        loop {
            let publish = dashboard.receive_publish().await?;
            if let Some(id) = publish.id {
                dashboard.send(&frame::puback(id)).await?;
            }
            came.push((seconds(&String::from_utf8(publish.payload)?)?, publish.dup));
            if came.last().is_some_and(|(uptime, _)| *uptime > then + 4) {
                break;
            }
        }
        // Messages that were in flight at the disconnect are resent with DUP. Of the updates missed since then, only the latest arrives.
        let missed = came.iter().filter(|(_, dup)| !dup).count();
        ensure!(missed == 1, "{came:?} came to a session that was away since {then}");
        tell("a session that was away is shown what holds now");
        Ok(())
    })
}

/// A node that listens on a non-loopback address hides `$SYS`, both from new subscriptions and from a session that subscribed on another
/// node.
#[test]
fn sys_topics_are_hidden_on_a_non_loopback_listener() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start_with(options()).await?;
        let reader = Connect::kept(Version::V5, unique("reader"));
        let mut client = Client::connect(cluster.address(1), &reader).await?;
        let codes = client.subscribe(1, &[("$SYS/broker/uptime", 1), ("open", 1)]).await?;
        ensure!(codes == [1, 1], "SUBACK {codes:02x?} on loopback");
        let publish = client.receive_publish().await?;
        ensure!(publish.topic == "$SYS/broker/uptime", "{publish}");
        client.send(&frame::disconnect()).await?;
        client.closed().await?;

        cluster.kill(0)?;
        let ports = PortBlock::take()?;
        // Skip the block's first port, which is already bound on another loopback address to reserve the block.
        let port = ports.first() + 1;
        let outside = SocketAddr::from(([0, 0, 0, 0], port));
        let inside = SocketAddr::from(([127, 0, 0, 1], port));
        let setting = |key: &str, value: String| (format!("QUARTET__{key}"), value);
        cluster.node(0).set_environment(vec![
            setting("LISTENER__2__ADDRESS", outside.to_string()),
            setting("LISTENER__2__ANONYMOUS", "allow".to_owned()),
            setting("NODE__INSECURE", "true".to_owned()),
        ]);
        cluster.restart(0)?;
        cluster.node_serves(0).await?;
        for (version, refused) in [(Version::V311, 0x80), (Version::V5, 0x87)] {
            let mut other = Client::connect(inside, &Connect::clean(version, unique("other"))).await?;
            let filters = [("$SYS/#", 1), ("$share/g/$SYS/broker/uptime", 1), ("#", 1)];
            let codes = other.subscribe(1, &filters).await?;
            ensure!(codes == [refused, refused, 1], "SUBACK {codes:02x?}");
            let codes = other.subscribe(2, &[("$SYS/broker/+", 0)]).await?;
            ensure!(codes == [refused], "SUBACK {codes:02x?}");
        }
        let told = cluster.log(0)?.matches("refused a subscription under $SYS").count();
        ensure!(told == 2, "told {told} times of two clients");

        let mut client = Client::connect(inside, &reader).await?;
        ensure!(client.session_present(), "its session is gone");
        // Let the `$SYS` values change several times. The client must still receive only its ordinary topic.
        for turn in 1..=3_u16 {
            let before = cluster.status_number(1, "applied").await?;
            until("entries of several intervals are applied", || async {
                Ok(cluster.status_number(1, "applied").await? > before + 4)
            })
            .await?;
            client.publish("open", "mine", 1, turn).await?;
            let publish = client.receive_publish().await?;
            ensure!(publish.topic == "open", "{publish}");
            client.send(&frame::puback(publish.id.context("no identifier")?)).await?;
        }
        tell("refused where others can connect, and told in the log once a client");
        Ok(())
    })
}
