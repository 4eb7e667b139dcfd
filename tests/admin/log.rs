//! Tests `quartet log`, which shows the Raft log on a node's disk and replays it to an earlier state, both while the node runs and after it
//! has stopped.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, bail, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, LIMIT, SOON, Version, eventually, frame, quartet,
    quartet_binary, story, unique, until,
};
use serde_json::Value;

/// The output of `quartet log VERB --data-dir DIR --json …`.
async fn log(verb: &str, dir: &Path, words: &[&str]) -> Result<Vec<Value>> {
    let dir = dir.display().to_string();
    let command = [&["log", verb, "--data-dir", &dir, "--json"], words].concat();
    let printed = quartet(command).await?.expect_code(0)?;
    let lines = printed.stdout.lines();
    lines.map(|line| serde_json::from_str(line).with_context(|| format!("in {line}"))).collect()
}

/// Runs `quartet log replay` and returns its last line, which describes the resulting state.
async fn state(dir: &Path, words: &[&str]) -> Result<Value> {
    log("replay", dir, words).await?.pop().context("nothing is printed")
}

fn steps(state: &Value) -> Vec<&str> {
    let handshakes = state["session"]["handshakes"].as_array().into_iter().flatten();
    handshakes.filter_map(|handshake| handshake["step"].as_str()).collect()
}

/// Returns the index of the log entry that holds a client's PUBREC.
fn received(lines: &[Value]) -> Result<u64> {
    let is_pubrec = |line: &&Value| line["kind"] == "acknowledge" && line["acks"][0]["kind"] == "pubrec";
    let line = lines.iter().find(is_pubrec).with_context(|| format!("no PUBREC in {lines:?}"))?;
    ensure!(line["standing"] == "counted", "{line}");
    line["index"].as_u64().context("no index")
}

#[test]
fn log_dump_and_replay_show_each_step_of_an_interrupted_handshake() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let (alice, bob, topic) = (unique("alice"), unique("bob\u{1b}[2J"), unique("orders"));
        let mut subscriber = Client::connect(cluster.address(1), &Connect::kept(Version::V5, &bob)).await?;
        subscriber.subscribe(1, &[(&topic, 2)]).await?;
        let mut publisher = Client::connect(cluster.address(0), &Connect::kept(Version::V5, &alice)).await?;
        publisher.send(&frame::publish(Version::V5, &topic, "secret", 2, Some(7), false)).await?;
        publisher.receive_ack(AckKind::PubRec, 7).await?;
        let id = subscriber.receive_publish().await?.id.context("QoS 2 has an identifier")?;
        subscriber.send(&frame::pubrec(id)).await?;
        subscriber.receive_ack(AckKind::PubRel, id).await?;
        drop((publisher, subscriber));

        let dir = cluster.data_directory(2);
        let found = eventually("node 3 has the ends of both", SOON, || async {
            let lines = log("dump", &dir, &["--client", &bob]).await?;
            let has_ended = lines.last().is_some_and(|line| line["kind"] == "disconnect");
            let publisher = log("dump", &dir, &["--client", &alice]).await?;
            let ended = publisher.last().is_some_and(|line| line["kind"] == "disconnect");
            Ok((has_ended && ended).then_some(lines))
        })
        .await?;
        let kinds: Vec<_> = found.iter().filter_map(|line| line["kind"].as_str()).collect();
        ensure!(kinds == ["connect", "subscribe", "acknowledge", "disconnect"], "{found:?}");
        let index = received(&found)?;
        let voted = eventually("the nodes have voted on a state behind it", SOON, || async {
            let status = cluster.command(&["status", "--json"]).await?.json()?;
            Ok(status["digests"]["index"].as_u64().filter(|voted| *voted > index))
        })
        .await?;

        until("node 3 has all votes", || async {
            let state = state(&dir, &["--until", &voted.to_string()]).await?;
            let is_whole = state["votes"].as_array().is_some_and(|votes| votes.len() == 3);
            Ok(is_whole && state["committed"] == true)
        })
        .await?;

        let shown = quartet(["log", "dump", "--data-dir", &dir.display().to_string()]).await?;
        let shown = shown.expect_code(0)?.stdout;
        ensure!(shown.contains(&format!("← PUBLISH 7 QoS 2 {topic:?}, 6 B")), "{shown}");
        ensure!(!shown.contains("secret") && !shown.contains('\u{1b}'), "{shown:?}");

        let mut told = Vec::new();
        for is_running in [true, false] {
            if !is_running {
                cluster.kill(2)?;
            }
            let of = |index: u64| {
                let (dir, bob) = (dir.clone(), bob.clone());
                async move { state(&dir, &["--until", &index.to_string(), "--client", &bob]).await }
            };
            let (before, after) = (of(index - 1).await?, of(index).await?);
            ensure!(steps(&before) == ["awaiting-pubrec"], "{before}");
            ensure!(steps(&after) == ["awaiting-pubcomp"], "{after}");
            let lines = log("replay", &dir, &["--until", &index.to_string(), "--client", &bob]).await?;
            ensure!(lines.iter().any(|line| line["kind"] == "to-client-pubrel"), "{lines:?}");

            let state = of(voted).await?;
            let votes = state["votes"].as_array().context("no votes")?;
            ensure!(
                votes.len() == 3 && votes.iter().all(|vote| vote["digest"] == state["digest"]),
                "{state}"
            );
            told.push((before, after, state));
        }
        ensure!(told[0] == told[1], "a stopped node's disk tells something else: {told:?}");

        // `log dump` must not fail if its output pipe is closed early, as by `head`.
        let mut command = std::process::Command::new(quartet_binary()?);
        command.args(["log", "dump", "--data-dir"]).arg(&dir).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn()?;
        drop(child.stdout.take());
        let ended = child.wait_with_output()?;
        ensure!(ended.status.success() && ended.stderr.is_empty(), "{ended:?}");
        Ok(())
    })
}

/// Returns the RocksDB table files of a node's Raft log that exceed `size` bytes. They hold the test's large entries; everything else
/// stored is small.
fn tables(dir: &Path, size: u64) -> Result<Vec<PathBuf>> {
    let files = fs::read_dir(dir.join("raft-log/rocksdb"))?.map(|file| Ok(file?.path()));
    let mut tables = files.collect::<Result<Vec<_>>>()?;
    tables.retain(|path| {
        path.extension().is_some_and(|extension| extension == "sst")
            && fs::metadata(path).is_ok_and(|found| found.len() > size)
    });
    Ok(tables)
}

/// Returns a dump of the log taken with one bit flipped. Tries several bits until the dump reports damage, because table files also hold
/// purged entries, which are never read.
async fn with_damage(dir: &Path, size: u64) -> Result<Vec<Value>> {
    for path in tables(dir, size)? {
        let table = fs::File::options().read(true).write(true).open(&path)?;
        for sixteenth in (1..16).rev() {
            let (at, mut byte) = (table.metadata()?.len() * sixteenth / 16, [0]);
            table.read_exact_at(&mut byte, at)?;
            table.write_all_at(&[byte[0] ^ 1], at)?;
            let found = log("dump", dir, &[]).await?;
            table.write_all_at(&byte, at)?;
            if found.iter().any(|line| line["kind"] == "damaged") {
                return Ok(found);
            }
        }
    }
    bail!("no damage is seen in {:?}", tables(dir, size)?)
}

#[test]
fn log_commands_work_during_purging_and_dump_skips_only_damaged_entries() -> Result<()> {
    story(LIMIT, async {
        let toml = "[storage]\ncheckpoint_after = \"1 MiB\"\nlog_kept = \"1 MiB\"\n".to_owned();
        let options = ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() };
        let mut cluster = Cluster::start_with(options).await?;
        let (dir, name) = (cluster.data_directory(0), unique("writer"));
        let mut client = Client::connect(cluster.address(0), &Connect::kept(Version::V5, &name)).await?;
        client.subscribe(1, &[("none", 1)]).await?;
        let payload = vec![b'x'; 50_000];
        let own = dir.clone();
        let looking = tokio::spawn(async move {
            // Replaying to the end of the log must succeed even while the node appends and purges entries.
            for round in 0..1000 {
                let state = state(&own, &[]).await?;
                ensure!(state["sessions"].as_u64() >= Some(1), "{state}");
                let first = log("dump", &own, &[]).await?.first().and_then(|line| line["index"].as_u64());
                if round >= 5 && first > Some(1) {
                    return Ok(());
                }
            }
            bail!("the log is not purged")
        });
        while !looking.is_finished() {
            client.publish("much", &payload, 1, 2).await?;
        }
        looking.await??;
        let refused =
            quartet(["log", "replay", "--data-dir", &dir.display().to_string(), "--until", "2"]).await?;
        let refused = refused.expect_code(1)?.stderr;
        ensure!(refused.contains("the state after entry 2 cannot be made from this disk"), "{refused}");

        // That load may have put all remaining payloads into files of their own. These go into the database.
        cluster.kill(0)?;
        cluster.restart(0)?;
        cluster.serves().await?;
        let mut client = Client::connect(cluster.address(0), &Connect::kept(Version::V5, &name)).await?;
        for id in 1..=4 {
            client.publish("much", &payload, 1, id).await?;
        }
        // Restart the node, which makes RocksDB write the log entries into table files.
        cluster.kill(0)?;
        cluster.restart(0)?;
        cluster.serves().await?;
        cluster.kill(0)?;
        let whole = log("dump", &dir, &[]).await?;
        let found = with_damage(&dir, payload.len() as u64).await?;
        let (damaged, rest): (Vec<_>, Vec<_>) = found.into_iter().partition(|line| line["kind"] == "damaged");
        ensure!(damaged.len() == 1, "{damaged:?}");
        let (first, last) = (damaged[0]["index"].as_u64(), damaged[0]["last"].as_u64());
        let lost = |line: &&Value| (first..=last).contains(&line["index"].as_u64());
        // Ignore times when comparing. A leader's first entry has no time and is shown with that of the previous entry, which may be the
        // damaged entry.
        let timeless = |line: &Value| {
            let mut line = line.clone();
            line["time"].take();
            line
        };
        let left = whole.iter().filter(|line| !lost(line));
        let differing = left.clone().zip(&rest).find(|(one, other)| timeless(one) != timeless(other));
        ensure!(differing.is_none() && left.count() == rest.len(), "beside {damaged:?}: {differing:?}");
        Ok(())
    })
}
