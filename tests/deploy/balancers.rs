//! Tests HAProxy and NGINX, configured as in `deploy/`, in front of three nodes. Clients are spread over the nodes without stickiness, and
//! a handshake continues when its node is killed.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    Client, Connect, Event, LIMIT, Machines, Publisher, SOON, Step, Subscriber, Version, eventually, http,
    quartet, story, unique,
};

use crate::deploy::tools::{content, deploy, start};

/// The IP addresses that the example configurations use: three nodes, then the balancer.
const NAMES: [&str; 4] = ["10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.10"];
const BALANCER: usize = 3;

/// Extracts from `deploy/README.md` the listener configuration for nodes behind a balancer.
fn listeners() -> Result<String> {
    let guide = fs::read_to_string(deploy("README.md"))?;
    let block = guide.split("```toml\n").find(|block| block.contains("proxy_protocol"));
    let block = block.and_then(|block| block.split("```").next());
    Ok(block.context("deploy/README.md shows no listener with proxy_protocol")?.to_owned())
}

/// Starts a node with the listeners from `deploy/README.md`. `own` is its address in the examples.
pub(super) fn start_node(
    machines: &mut Machines,
    machine: usize,
    own: &str,
    name: &str,
    seeds: &str,
) -> Result<()> {
    // Trust 127.0.0.1 as the balancer's address, because connections to any loopback address come from there.
    machines.play("10.0.0.10/32", "127.0.0.1/32");
    // Lower HAProxy's connection limit, because a test machine may not allow enough open files for 100,000 clients.
    machines.play("maxconn 100000", "maxconn 1000");
    let text = listeners()?.replace("10.0.0.1:", &format!("{own}:"));
    let rest = format!(
        "[node]\nname = \"{name}\"\ndata_dir = \"data\"\n[cluster]\naddress = \"{own}:2883\"\nseeds = {seeds}\n[http]\naddress = \
         \"{own}:9884\"\n"
    );
    let config = machines.directory(machine).join("quartet.toml");
    fs::write(&config, machines.here(machine, &format!("{text}\n{rest}")))?;
    let anybody =
        (0..2).map(|listener| (format!("QUARTET__LISTENER__{listener}__ANONYMOUS"), "allow".to_owned()));
    machines.node(machine, name, config, anybody.collect());
    machines.process(machine).start()
}

/// Starts three nodes, and waits until they are ready.
async fn three_nodes() -> Result<Machines> {
    let mut machines = Machines::new(&NAMES)?;
    let seeds = "[\"node-1=10.0.0.1:2883\", \"node-2=10.0.0.2:2883\", \"node-3=10.0.0.3:2883\"]";
    for (node, own) in NAMES.iter().enumerate().take(BALANCER) {
        start_node(&mut machines, node, own, &format!("node-{}", node + 1), seeds)?;
    }
    for node in 0..BALANCER {
        ready(&machines, node).await?;
    }
    Ok(machines)
}

pub(super) async fn ready(machines: &Machines, node: usize) -> Result<()> {
    let address = machines.address(node, 9884);
    eventually(&format!("the node at {address} is ready"), SOON, || async {
        let told = http::get(address, "/readyz").await?;
        ensure!(told.status == 200, "{told:?}");
        Ok(Some(()))
    })
    .await
}

/// Which node a client is connected to, as the cluster knows it.
async fn node_of(machines: &Machines, client: &str) -> Result<usize> {
    let address = machines.address(0, 2883).to_string();
    eventually(&format!("{client} has a node"), SOON, || async {
        let shown =
            quartet(["session", "show", client, "--json", "--address", &address]).await?.expect_code(0)?;
        let session: serde_json::Value = serde_json::from_str(&shown.stdout)?;
        let name = session["connection"]["node"].as_str();
        Ok((0..BALANCER).find(|node| name == Some(&format!("node-{}", node + 1))))
    })
    .await
}

/// Checks that the balancer is not sticky: a client that reconnects repeatedly reaches every node, and finds its session on each.
async fn nobody_is_kept(machines: &Machines, balancer: SocketAddr) -> Result<()> {
    let connect = Connect::kept(Version::V311, unique("wanderer"));
    let mut seen = BTreeSet::new();
    for turn in 0..30 {
        let mut client = Client::connect(balancer, &connect).await?;
        ensure!(turn == 0 || client.session_present(), "no session at turn {turn}");
        client.ping().await?;
        seen.insert(node_of(machines, &connect.client_id).await?);
        if seen.len() == BALANCER {
            return Ok(());
        }
    }
    anyhow::bail!("after 30 connects it has only been to {seen:?}")
}

/// Reconnects a client through the balancer until it is on a node other than `from`, and returns that node.
async fn elsewhere(
    machines: &Machines,
    client: &str,
    from: usize,
    mut come_again: impl AsyncFnMut() -> Result<()>,
) -> Result<usize> {
    for _ in 0..30 {
        come_again().await?;
        let node = node_of(machines, client).await?;
        if node != from {
            return Ok(node);
        }
    }
    anyhow::bail!("30 connects of {client} all went to {}", NAMES[from])
}

/// Runs each step of the publisher's and the subscriber's QoS 2 handshake through a different node than the previous step. This shows that
/// no sticky routing is needed.
async fn each_step_elsewhere(machines: &Machines, balancer: SocketAddr) -> Result<()> {
    let topic = unique("steps");
    let mut subscriber = Subscriber::new(Connect::kept(Version::V5, unique("subscriber")));
    subscriber.join(balancer).await?;
    subscriber.subscribe(&topic, 2).await?;
    let mut publisher = Publisher::new(Connect::kept(Version::V5, unique("publisher")));
    publisher.join(balancer).await?;

    let name = publisher.name().to_owned();
    publisher.publish(&topic, "once", 2).await?;
    ensure!(publisher.read().await?.1 == Some(Step::Received), "no PUBREC");
    let node = node_of(machines, &name).await?;
    // On reconnecting, the publisher first sends its PUBREL. It reads the PUBCOMP only after moving to another node again.
    let node = elsewhere(machines, &name, node, async || publisher.join(balancer).await).await?;
    elsewhere(machines, &name, node, async || publisher.join(balancer).await).await?;
    publisher.finish_down_to(0).await?;

    let name = subscriber.name().to_owned();
    subscriber.read().await?;
    let node = node_of(machines, &name).await?;
    let node = elsewhere(machines, &name, node, async || subscriber.join(balancer).await).await?;
    // The subscriber gets the PUBLISH again and answers with PUBREC. It then gets the PUBREL, on this node and again on the next.
    subscriber.turn().await?;
    subscriber.read().await?;
    elsewhere(machines, &name, node, async || subscriber.join(balancer).await).await?;
    subscriber.drain(1).await?;
    subscriber.client()?.silence().await
}

/// Kills the publisher's node after PUBREC, and the subscriber's node during a delivery. Both handshakes must complete through the
/// balancer.
async fn handshakes_go_on(machines: &mut Machines, balancer: SocketAddr) -> Result<()> {
    let topic = unique("through");
    let mut subscriber = Subscriber::new(Connect::kept(Version::V5, unique("subscriber")));
    subscriber.join(balancer).await?;
    subscriber.subscribe(&topic, 2).await?;
    let mut publisher = Publisher::new(Connect::kept(Version::V5, unique("publisher")));
    publisher.join(balancer).await?;

    publisher.publish(&topic, "one", 2).await?;
    ensure!(publisher.read().await?.1 == Some(Step::Received));
    let node = node_of(machines, publisher.name()).await?;
    machines.process(node).kill()?;
    publisher.join_within(balancer, SOON).await?;
    publisher.finish_down_to(0).await?;
    // Reconnect the subscriber too, because it may have been on the killed node.
    subscriber.join_within(balancer, SOON).await?;
    machines.process(node).start()?;
    ready(machines, node).await?;

    subscriber.read().await?;
    let node = node_of(machines, subscriber.name()).await?;
    machines.process(node).kill()?;
    subscriber.join_within(balancer, SOON).await?;
    publisher.join_within(balancer, SOON).await?;
    publisher.publish(&topic, "two", 2).await?;
    publisher.finish_down_to(0).await?;
    subscriber.drain(2).await?;
    let payloads: Vec<&[u8]> = subscriber.delivered().iter().map(|message| &message.payload[..]).collect();
    ensure!(payloads == [b"one", b"two"], "{payloads:?}");
    machines.process(node).start()?;
    ready(machines, node).await
}

#[test]
fn handshakes_survive_node_changes_and_kills_behind_haproxy() -> Result<()> {
    story(LIMIT, async {
        let mut machines = three_nodes().await?;
        let at = machines.directory(BALANCER);
        let text = fs::read_to_string(deploy("haproxy/haproxy.cfg"))?;
        fs::write(at.join("haproxy.cfg"), machines.here(BALANCER, &text))?;
        content("haproxy", &["-c", "-f", "haproxy.cfg"], &at).await?;
        let _haproxy = start("haproxy", &["-db", "-f", "haproxy.cfg"], &at)?;
        let balancer = machines.address(BALANCER, 1883);
        nobody_is_kept(&machines, balancer).await?;
        each_step_elsewhere(&machines, balancer).await?;
        handshakes_go_on(&mut machines, balancer).await?;

        // A paused node does not close its connections, so the balancer must close them.
        let connect = Connect::kept(Version::V5, unique("held"));
        let mut client = Client::connect(balancer, &connect).await?;
        let node = node_of(&machines, &connect.client_id).await?;
        machines.process(node).pause().await?;
        let event = client.next(SOON).await?;
        ensure!(event == Event::Closed, "{event:?} while its node stands still");
        client.resume(balancer, SOON).await
    })
}

#[test]
fn handshakes_survive_node_changes_and_kills_behind_nginx() -> Result<()> {
    story(LIMIT, async {
        let mut machines = three_nodes().await?;
        let at = machines.directory(BALANCER);
        let text = fs::read_to_string(deploy("nginx/nginx.conf"))?;
        fs::write(at.join("nginx.conf"), machines.here(BALANCER, &text))?;
        let (file, own) = (at.join("nginx.conf").display().to_string(), format!("pid {}/pid;", at.display()));
        content("nginx", &["-t", "-e", "stderr", "-c", &file, "-g", &own], &at).await?;
        let own = format!("daemon off; master_process off; {own}");
        let _nginx = start("nginx", &["-e", "stderr", "-c", &file, "-g", &own], &at)?;
        let balancer = machines.address(BALANCER, 1883);
        nobody_is_kept(&machines, balancer).await?;
        each_step_elsewhere(&machines, balancer).await?;
        handshakes_go_on(&mut machines, balancer).await
    })
}
