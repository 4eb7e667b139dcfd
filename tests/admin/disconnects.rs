//! Tests the diagnostics for operators and users. A rejected or lost client gets a log line, and a normal client does not. `quartet pub`
//! and `sub` exit with an error when retrying cannot help.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, Finished, LIMIT, Version, Will, frame, quartet, story,
};
use tokio::net::TcpStream;

/// A command that cannot succeed should end before a person gives up waiting.
const PATIENCE: Duration = Duration::from_secs(20);

/// Configures a small maximum packet size, so that an oversized message still fits completely into the operating system's socket buffers.
const SMALL: &str = "[limits]\nmaximum_packet_size = \"64 KiB\"\n";

/// The lines of a node's log about a client.
fn lines(cluster: &Cluster, node: usize, client: &str) -> Result<Vec<String>> {
    Ok(cluster.log(node)?.lines().filter(|line| line.contains(client)).map(str::to_owned).collect())
}

#[test]
fn each_rejection_is_logged_with_client_id_and_reason() -> Result<()> {
    story(LIMIT, async {
        let toml = SMALL.to_owned();
        let cluster =
            Cluster::start_with(ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() }).await?;
        let address = cluster.address(0);

        // A will under `$SYS` is forbidden for every client, so the CONNECT is rejected and logged.
        let will = Some(Will::new("$SYS/broker/uptime", "0", 1));
        let refused = Connect { will, ..Connect::clean(Version::V311, "false-prophet") };
        let mut client = Client::open(address, Version::V311, "false-prophet").await?;
        client.send(&refused.bytes()).await?;
        client.closed().await?;
        let said = cluster.logs(0, &["false-prophet"]).await?;
        ensure!(said.contains("WARN") && said.contains("3.1.1") && said.contains("127."), "{said}");
        ensure!(said.contains("topics that begin with $"), "{said}");

        // An oversized packet closes the connection, and the log names the limit.
        let mut client = Client::connect(address, &Connect::clean(Version::V311, "photographer")).await?;
        client.send(&frame::publish(Version::V311, "photo", vec![7; 70_000], 0, None, false)).await?;
        client.closed().await?;
        let said = cluster.logs(0, &["photographer"]).await?;
        ensure!(said.contains("WARN") && said.contains("maximum_packet_size"), "{said}");

        // An invalid topic filter is rejected and logged, and the client stays connected.
        let mut client = Client::connect(address, &Connect::clean(Version::V5, "listener")).await?;
        ensure!(client.subscribe(1, &[("a/#/b", 0), ("a", 0)]).await? == [0x8f, 0]);
        let said = cluster.logs(0, &["listener"]).await?;
        ensure!(said.contains("subscription refused") && said.contains("0x8f"), "{said}");
        ensure!(said.contains("topic=\"a/#/b\""), "{said}");
        ensure!(client.subscribe(2, &[("$queue/nope", 1)]).await? == [0x83]);
        cluster.logs(0, &["no work queue of this name", "topic=\"$queue/nope\"", "quartet why"]).await?;
        // A PUBLISH to a reserved `$SYS` topic is rejected and logged.
        let mut client = Client::connect(address, &Connect::clean(Version::V5, "usurper")).await?;
        client.send(&frame::publish(Version::V5, "$SYS/broker/uptime", "1", 1, Some(1), false)).await?;
        ensure!(client.receive_ack(AckKind::PubAck, 1).await? == 0x90);
        let said = cluster.logs(0, &["usurper"]).await?;
        ensure!(said.contains("message refused") && said.contains("0x90"), "{said}");

        // Keep these clients connected, because losing them would add log lines and upset the count below.
        let mut connected = Vec::new();
        for (id, qos, topic, cause) in
            [("timer", 0, "$delayed/10s/a", "without a unit"), ("boss", 1, "$queue/jobs", "only for workers")]
        {
            let mut client = Client::connect(address, &Connect::clean(Version::V5, id)).await?;
            client.send(&frame::publish(Version::V5, topic, "1", qos, (qos > 0).then_some(1), false)).await?;
            cluster.logs(0, &[id, cause, &format!("topic={topic:?}")]).await?;
            connected.push(client);
        }

        // A client whose connection is reset is logged at level INFO, not as a warning.
        Client::connect(address, &Connect::clean(Version::V5, "vanished")).await?.reset()?;
        let said = cluster.logs(0, &["vanished"]).await?;
        ensure!(said.contains("INFO"), "{said}");

        // Neither a normal DISCONNECT nor a load balancer's TCP probe is logged.
        let mut client = Client::connect(address, &Connect::clean(Version::V5, "polite")).await?;
        client.send(&frame::disconnect()).await?;
        client.closed().await?;
        let told = cluster.log(0)?.lines().count();
        for _ in 0..5 {
            drop(TcpStream::connect(address).await?);
        }
        // This last client is a marker: once its line is in the log, lines about the earlier connections would be there too.
        Client::connect(address, &Connect::clean(Version::V5, "the-last")).await?.reset()?;
        cluster.logs(0, &["the-last"]).await?;
        let lines_now = cluster.log(0)?.lines().count();
        ensure!(lines(&cluster, 0, "polite")?.is_empty() && lines_now == told + 1, "{}", cluster.log(0)?);
        Ok(())
    })
}

#[test]
fn repeated_refusals_do_not_fill_the_log() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        let refused = async |name: &str| {
            let will = Some(Will::new("$SYS/x", "0", 1));
            let connect = Connect { will, ..Connect::clean(Version::V311, name) };
            let mut client = Client::open(cluster.address(0), Version::V311, name).await?;
            client.send(&connect.bytes()).await?;
            client.closed().await
        };
        for _ in 0..100 {
            refused("stubborn").await?;
        }
        for number in 0..100 {
            refused(&format!("one-of-many-{number}")).await?;
        }
        cluster.logs(0, &["one-of-many"]).await?;
        ensure!(lines(&cluster, 0, "stubborn")?.len() == 1, "{}", cluster.log(0)?);
        let many = lines(&cluster, 0, "one-of-many")?.len();
        ensure!((5..=10).contains(&many), "{many} lines: {}", cluster.log(0)?);
        Ok(())
    })
}

/// Runs `quartet pub` with a payload of `size` bytes and the extra arguments `more`.
async fn publish(cluster: &Cluster, size: usize, more: &[&str]) -> Result<Finished> {
    let file = cluster.directory().join(format!("{size}.bin"));
    std::fs::write(&file, vec![7; size])?;
    let address = cluster.address(0);
    let (host, port) = (address.ip().to_string(), address.port().to_string());
    let file = file.to_string_lossy().into_owned();
    let begun = Instant::now();
    let finished =
        quartet(["pub", "-h", &host, "-p", &port, "-t", "photo", "-f", &file].iter().chain(more)).await?;
    quartet_tests::speed::below("quartet pub ends", begun.elapsed(), PATIENCE)?;
    Ok(finished)
}

#[test]
fn quartet_pub_to_an_http_port_fails_and_explains_that_the_port_speaks_http() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        for address in [cluster.http_address(0), cluster.websocket_address(0)] {
            let words = format!("pub -h {} -p {} -t a -m b", address.ip(), address.port());
            quartet(words.split(' ')).await?.expect_code(1)?.says(&["This port speaks HTTP", "--ws"])?;
        }
        Ok(())
    })
}

#[test]
fn quartet_pub_exits_with_an_error_for_an_oversized_message() -> Result<()> {
    story(LIMIT, async {
        let toml = SMALL.to_owned();
        let cluster =
            Cluster::start_with(ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() }).await?;
        for qos in ["0", "1", "2"] {
            for version in ["5", "311", "31"] {
                // The second message does not fit into the buffers of a socket, so writing it fails too.
                for size in [70_000, 9_000_000] {
                    let finished = publish(&cluster, size, &["-q", qos, "-V", version]).await?;
                    let what = format!("{size} bytes at QoS {qos} with {version}");
                    let finished = finished.expect_code(1).context(what.clone())?;
                    ensure!(
                        finished.stderr.contains(&size.to_string()) || version == "5",
                        "{what}: {finished:?}"
                    );
                    ensure!(finished.stderr.matches("connection lost").count() < 3, "{what}: {finished:?}");
                }
                publish(&cluster, 60_000, &["-q", qos, "-V", version]).await?.expect_code(0)?;
            }
        }
        Ok(())
    })
}
