//! `quartet dev` as a newcomer uses it: start, wait, look, kill a node in the middle of a handshake, finish through the
//! same address, bring the node back, stop, and start again on the same data.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    AckKind, BOTH, Client, Connect, Dev, Finished, LIMIT, Publisher, SOON, Subscriber, Version, eventually,
    frame, quartet, quartet_binary, story, unique, until,
};
use serde_json::Value;

/// Waits until `quartet cluster status` exits with `code`. During an election it may return other codes.
async fn status(dev: &Dev, code: i32) -> Result<Finished> {
    eventually(&format!("the status is {code}"), SOON, || async {
        dev.run(&["cluster", "status"]).await?.expect_code(code).map(Some)
    })
    .await
}

/// A node started by hand, killed when dropped.
struct ByHand(Child);

impl ByHand {
    fn start(config: &Path) -> Result<Self> {
        let mut command = Command::new(quartet_binary()?);
        command.args([Path::new("server"), Path::new("--config"), config]);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(Self(command.spawn().context("starting a node by hand")?))
    }
}

impl Drop for ByHand {
    fn drop(&mut self) {
        // Ignore errors: the process may already have exited.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// The node that holds a handshake is killed by its pid file, and both clients finish through the balancer.
#[test]
fn a_handshake_finishes_through_the_balancer_after_its_node_was_killed() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &[])?;
        dev.start().await?;
        for version in BOTH {
            let topic = unique("demo");
            let (alice, bob) = (unique("alice"), unique("bob"));
            let mut subscriber = Subscriber::new(Connect::kept(version, &alice));
            subscriber.join(dev.address()).await?;
            subscriber.subscribe(&topic, 2).await?;
            let mut publisher = Publisher::new(Connect::kept(version, &bob));
            publisher.join(dev.address()).await?;
            publisher.publish(&topic, "exactly once", 2).await?;
            publisher.read().await?;
            subscriber.read().await?;

            // `session show` must report the publisher's node and the step of its open handshake.
            let shown = dev.run(&["session", "show", &bob, "--json"]).await?.expect_code(0)?.json()?;
            let step = shown.pointer("/handshakes/0/step").and_then(Value::as_str);
            ensure!(step == Some("awaiting-pubrel"), "bob's handshake: {shown:#}");
            let node = dev.node_of(&bob).await?;
            let shown = dev.run(&["session", "show", &alice]).await?.expect_code(0)?.stdout;
            for word in [&alice, &topic, &"PUBREC".to_owned()] {
                ensure!(shown.contains(word), "`{word}` is not in what is shown of alice:\n{shown}");
            }

            dev.kill_node(node).await?;
            publisher.join(dev.address()).await?;
            publisher.finish_down_to(0).await?;
            subscriber.join(dev.address()).await?;
            subscriber.drain(1).await?;

            // The killed node stays down, and the status is degraded. The node rejoins when it is started by hand.
            let degraded = status(&dev, 1).await?;
            ensure!(degraded.stdout.contains("degraded"), "{degraded:?}");
            let by_hand = ByHand::start(&dev.node_directory(node).join("quartet.toml"))?;
            status(&dev, 0).await?;
            let pid = u32::try_from(dev.node_pid(node)?)?;
            ensure!(pid == by_hand.0.id(), "its pid file says {pid}, not {}", by_hand.0.id());
            let mut client =
                Client::connect(dev.node_address(node), &Connect::clean(version, unique("c"))).await?;
            client.ping().await?;
            // Kill the hand-started node and restart `quartet dev`, because the next round needs all three nodes.
            drop(by_hand);
            status(&dev, 1).await?;
            dev.interrupt().await?;
            dev.start().await?;
        }
        Ok(())
    })
}

/// Checks the texts and exit codes of `cluster status`: 0 for healthy, 1 for degraded, and 2 if the majority is lost or no node answers.
#[test]
fn cluster_status_text_and_exit_code_reflect_how_many_nodes_are_down() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let directory = home.path().join("dev");
        let mut dev = Dev::prepare(&directory, &[])?;
        // Without a cluster, waiting ends with an error.
        let early =
            quartet(["cluster", "wait", "--timeout", "1s", "--dir", &directory.to_string_lossy()]).await?;
        ensure!(early.code.is_some_and(|code| code != 0), "{early:?}");
        dev.start().await?;
        let healthy = status(&dev, 0).await?;
        ensure!(healthy.stdout.contains("healthy: tolerates the loss of 1 node"), "{}", healthy.stdout);
        for word in
            ["node-1", "node-2", "node-3", "leader", "follower", "role", "term", "applied", "lag", "uptime"]
        {
            ensure!(healthy.stdout.contains(word), "`{word}` is not in the status:\n{}", healthy.stdout);
        }
        let json = dev.run(&["cluster", "status", "--json"]).await?.expect_code(0)?.json()?;
        let nodes = json.get("nodes").and_then(Value::as_array).context("no `nodes`")?;
        ensure!(nodes.len() == 3, "{} nodes in {json:#}", nodes.len());
        for word in [&dev.address().to_string(), "kill -9", "cluster status", "client show"] {
            until(&format!("the banner says `{word}`"), || async { Ok(dev.output()?.contains(word)) })
                .await?;
        }

        dev.kill_node(1).await?;
        status(&dev, 1).await?;
        until("dev says who is down", || async {
            Ok(dev.output()?.lines().any(|line| line.contains("node-1") && line.contains("down")))
        })
        .await?;
        dev.kill_node(2).await?;
        status(&dev, 2).await?;
        dev.kill_node(3).await?;
        let nobody = status(&dev, 2).await?;
        ensure!(nobody.stdout.contains("unreachable"), "{nobody:?}");
        Ok(())
    })
}

/// Ctrl-C ends every process, and the next start on the same directory has all data.
#[test]
fn dev_cluster_keeps_sessions_and_messages_across_ctrl_c_and_restart() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &[])?;
        dev.start().await?;
        let topic = unique("kept");
        let mut subscriber = Subscriber::new(Connect::kept(Version::V311, unique("s")));
        subscriber.join(dev.address()).await?;
        subscriber.subscribe(&topic, 2).await?;
        drop(subscriber.detach());
        let connect = Connect::kept(Version::V5, unique("p"));
        let mut publisher = Client::connect(dev.address(), &connect).await?;
        publisher.send(&frame::publish(Version::V5, &topic, "kept", 2, Some(1), false)).await?;
        publisher.receive_ack(AckKind::PubRec, 1).await?;
        let pids: Vec<i32> = (1..=3).map(|node| dev.node_pid(node)).collect::<Result<_>>()?;

        let ended = dev.interrupt().await?;
        ensure!(ended.success(), "Ctrl-C ended it with {ended}");
        for pid in pids {
            ensure!(!Path::new(&format!("/proc/{pid}")).exists(), "process {pid} outlived Ctrl-C");
        }
        dev.start().await?;
        let mut publisher = Client::connect(dev.address(), &connect).await?;
        ensure!(publisher.session_present(), "the publisher's session is gone");
        publisher.send(&frame::pubrel(1)).await?;
        ensure!(publisher.receive_ack(AckKind::PubComp, 1).await? == 0, "its handshake is gone");
        subscriber.join(dev.address()).await?;
        subscriber.drain(1).await?;

        // A second `quartet dev` on the same directory must fail without disturbing the running cluster.
        let directory = dev.directory().to_string_lossy().into_owned();
        let second = quartet(["dev", "--dir", &directory]).await?;
        ensure!(second.code == Some(1), "a second quartet dev on one directory: {second:?}");
        status(&dev, 0).await.map(drop)
    })
}

/// With `--respawn-after` a killed node is started again.
#[test]
fn respawn_after_flag_restarts_a_killed_node() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &["--respawn-after", "1"])?;
        dev.start().await?;
        let before = dev.node_pid(2)?;
        dev.kill_node(2).await?;
        dev.serves().await?;
        let after = dev.node_pid(2)?;
        ensure!(before != after, "the pid file still says {before}");
        status(&dev, 0).await.map(drop)
    })
}

/// A newcomer can try `quartet dev` with just `quartet pub` and `quartet sub`, without another MQTT client.
#[test]
fn quartet_sub_receives_what_quartet_pub_sends_at_every_qos() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &[])?;
        dev.start().await?;
        let port = dev.address().port().to_string();
        for version in ["5", "311"] {
            let topic = unique("first");
            let name = unique("alice");
            let mut listening = tokio::process::Command::new(quartet_binary()?);
            listening.args([
                "sub", "-p", &port, "-i", &name, "-c", "-q", "2", "-V", version, "-C", "3", "-t", &topic,
            ]);
            let listening =
                listening.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
            dev.until_subscribed(&name, &topic).await?;
            for qos in ["0", "1", "2"] {
                let payload = format!("hello {qos}");
                let said =
                    quartet(["pub", "-p", &port, "-V", version, "-q", qos, "-t", &topic, "-m", &payload])
                        .await?;
                said.expect_code(0)?;
            }
            let ended = tokio::time::timeout(SOON, listening.wait_with_output()).await;
            let said = Finished::from(ended.context("sub lacks some of its three messages")??)
                .expect_code(0)?
                .stdout;
            let mut lines: Vec<&str> = said.lines().collect();
            // Sort the lines, because MQTT only guarantees order among messages of the same QoS.
            lines.sort_unstable();
            ensure!(lines == ["hello 0", "hello 1", "hello 2"], "sub printed `{said}`");
        }
        Ok(())
    })
}

#[test]
fn strict_applies_to_a_new_directory_and_to_one_of_an_earlier_start() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &["--strict"])?;
        let is_strict = async |dev: &Dev| {
            anyhow::Ok(
                dev.run(&["settings", "show", "strict", "--json"]).await?.json()?["settings"][0]["value"]
                    == "true",
            )
        };
        dev.start().await?;
        ensure!(is_strict(&dev).await?);
        dev.run(&["settings", "set", "strict=false"]).await?.expect_code(0)?;
        dev.interrupt().await?;
        dev.start().await?;
        until("it is strict again", || is_strict(&dev)).await
    })
}
