//! Tests that this release can open, without loss, a data directory and a backup written by each earlier release.
//!
//! ```text
//!   clients and operators ─► checkpoint ─► more of the same ─► SIGSTOP ─► copy of the disk ─► SIGCONT ─► backup
//!                                          └─── the tail ───┘
//! ```
//!
//! `stored/VERSION.tar.gz` has the copy, which is what `kill -9` would leave, the backup, and the digest that the release itself computes
//! at the end of the tail. The backup comes last, because making it writes a checkpoint, which leaves no tail to replay.
//!
//! With `QUARTET_RECORD=1`, each data-directory test first records its archive again, using the binary that `setup.sh VERSION` builds. The
//! data is opened at a different address from the recorded one, as if the node had moved.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use quartet_tests::{
    AckKind, BOTH, Client, Cluster, ClusterOptions, Connect, LIMIT, SOON, Version, eventually, frame,
    package, quartet, quartet_binary, story,
};
use serde_json::Value;

use super::handshakes::Handshakes;
use super::{
    LAST, NEWEST, cluster_version, packets, release, start, start_all, stored_since_0_4, stored_since_0_6,
    stored_since_0_7, stored_tails, upgrade,
};

/// Labels for the two halves of the recorded state: one is in the checkpoint, and the other only in the log after it (the tail).
const PARTS: [&str; 2] = ["checkpoint", "tail"];

/// The settings that the test changes. The old release sets the first two, before and after its checkpoint; this release does likewise with
/// the last two.
const SETTINGS: [(&str, &str); 4] = [
    ("maximum_sessions", "4321"),
    ("maximum_subscriptions", "77"),
    ("maximum_inflight", "99"),
    ("maximum_users", "1234"),
];

/// A checkpoint is due after this many KiB of log. The longest tail is shorter.
const CHECKPOINT_AFTER: usize = 240;

/// The file in an archive with the last line of the release's own `log replay --json`: the state at the end of the tail.
const REPLAYED: &str = "replayed.json";

fn rules(part: &str) -> String {
    format!("default allow\ndeny everyone publish secret/{part}\n")
}

fn all_handshakes() -> impl Iterator<Item = Handshakes> {
    PARTS.into_iter().flat_map(|part| BOTH.map(|version| Handshakes::new(part, version)))
}

/// Prepares a cluster without starting it.
fn prepare(nodes: usize) -> Result<Cluster> {
    let toml = format!(
        "{}[storage]\ncheckpoint_after = \"{CHECKPOINT_AFTER} KiB\"\nlog_kept = \"0 KiB\"\n",
        packets::NARROW
    );
    Cluster::prepare(&ClusterOptions { nodes, toml, ..ClusterOptions::default() })
}

/// Runs a `quartet` command with the binary under test, requires success, and returns its stdout.
async fn run(cluster: &Cluster, words: &[&str]) -> Result<String> {
    Ok(cluster.run(0, words).await?.expect_code(0)?.stdout)
}

/// Publishes filler until a checkpoint covers everything before this call. Returns the log index of that checkpoint.
async fn checkpoint(cluster: &Cluster) -> Result<f64> {
    let mut filler = Client::connect(cluster.address(0), &Connect::clean(Version::V5, "filler")).await?;
    let mut passed = cluster.metric(0, "quartet_checkpoint_index").await?;
    // Wait for two checkpoints, because the first may have started before this call.
    for id in 1..=2 {
        filler.publish("nobody", vec![0; (CHECKPOINT_AFTER + 1) << 10], 1, id).await?;
        passed = eventually("a checkpoint is made", SOON, || async {
            Ok(Some(cluster.metric(0, "quartet_checkpoint_index").await?).filter(|index| *index > passed))
        })
        .await?;
    }
    Ok(passed)
}

/// Runs `program log WORDS --json` on the node's disk, and returns the lines.
async fn read_log(program: &Path, cluster: &Cluster, words: &[&str]) -> Result<Vec<Value>> {
    let mut command = tokio::process::Command::new(program);
    command.arg("log").args(words).arg("--json").arg("--data-dir").arg(cluster.data_directory(0));
    let output = command.output().await?;
    ensure!(output.status.success(), "log {words:?}: {output:?}");
    Ok(serde_json::Deserializer::from_slice(&output.stdout).into_iter().collect::<Result<_, _>>()?)
}

/// Returns the state that `program` computes from the node's disk for the entry `index`.
async fn replay_until(program: &Path, cluster: &Cluster, index: &str) -> Result<Value> {
    read_log(program, cluster, &["replay", "--until", index]).await?.pop().context("no state is printed")
}

/// Checks that a replay of the unpacked tail ends in the state that the recording release had.
async fn check_digest(cluster: &Cluster) -> Result<()> {
    let file = fs::read(cluster.node_directory(0).join(REPLAYED));
    let recorded: Value =
        serde_json::from_slice(&file.context("the archive has no digest: record it again")?)?;
    let digest = recorded["digest"].as_str().context("no digest is recorded")?;
    let replayed = replay_until(&quartet_binary()?, cluster, &recorded["index"].to_string()).await?;
    ensure!(
        replayed["digest"] == digest,
        "the tail ended in\n{recorded}\nbut its replay ends in\n{replayed}"
    );
    Ok(())
}

/// Returns the index of the entry with the tail's first message.
async fn first_message_of_tail(cluster: &Cluster) -> Result<f64> {
    let log = read_log(&quartet_binary()?, cluster, &["dump"]).await?;
    let first = log.iter().find(|line| line["kind"] == "publish" && line["topic"] == "kept/tail");
    first.and_then(|line| line["index"].as_f64()).context("the archive has no tail: its log lacks kept/tail")
}

/// Checks that the running node has applied the entry `index` itself, and has not found its result in a checkpoint.
async fn check_replayed(cluster: &Cluster, index: f64) -> Result<()> {
    let applied = cluster.metric(0, "quartet_raft_applied_index").await?;
    let loaded = applied - cluster.metric(0, "quartet_entries_applied_total").await?;
    ensure!(loaded < index, "the archive has no tail: entry {index} is in its checkpoint, at {loaded}");
    Ok(())
}

pub(super) struct Release {
    version: &'static str,
    cluster_version: u64,
}

impl Release {
    fn archive(&self) -> PathBuf {
        package().join(format!("upgrade/stored/{}.tar.gz", self.version))
    }

    async fn record(&self) -> Result<()> {
        let (program, mut cluster) = (release(self.version)?, prepare(1)?);
        start(&mut cluster, 0, Some(program.clone()))?;
        cluster.serves().await?;
        let (address, peer, directory) = (cluster.address(0), cluster.any_peer()?, cluster.node_directory(0));
        let run = async |words: &str| {
            let mut command = tokio::process::Command::new(&program);
            command.args(words.split(' ')).args(["--address", &peer]).current_dir(&directory);
            let output = command.output().await?;
            ensure!(output.status.success(), "{words}: {output:?}");
            Ok(())
        };
        if self.cluster_version >= 3 {
            run(&format!("link add out --filter kept/# --to mqtt://{}:1", address.ip())).await?;
            run("link pause out").await?;
        } else {
            packets::leave_refused_topics(address).await?;
        }
        let (mut connected, mut index) = (Vec::new(), None);
        for (part, (key, value)) in PARTS.into_iter().zip(SETTINGS) {
            run(&format!("settings set {key}={value}")).await?;
            fs::write(directory.join("acl"), rules(part))?;
            run("acl load acl").await?;
            let mut keeper = Client::connect(address, &Connect::clean(Version::V5, "keeper")).await?;
            let (topic, unit) = (format!("kept/{part}"), frame::pair("unit", "bar"));
            keeper
                .send(&frame::publish_with(Version::V5, topic, part, 1, Some(1), false, true, &unit))
                .await?;
            keeper.receive_ack(AckKind::PubAck, 1).await?;
            for version in BOTH {
                connected.push(Handshakes::new(part, version).begin(address).await?);
            }
            if self.cluster_version >= 4 {
                stored_since_0_4::leave(address, part, &run).await?;
            }
            if self.cluster_version >= 6 {
                stored_since_0_6::leave(address, part, &run).await?;
            }
            if self.cluster_version >= 7 {
                stored_since_0_7::leave(address, part, &run).await?;
            }
            if index.is_none() {
                index = Some(checkpoint(&cluster).await?);
            }
        }
        connected.extend(stored_tails::leave(self.cluster_version, address, &run).await?);
        let last = cluster.metric(0, "quartet_raft_applied_index").await?;

        let mut archive =
            tar::Builder::new(GzEncoder::new(File::create(self.archive())?, Compression::best()));
        archive.mode(tar::HeaderMode::Deterministic);
        cluster.pause(0).await?;
        append(&mut archive, &directory, Path::new("data"))?;
        cluster.go_on(0)?;
        ensure!(index == Some(cluster.metric(0, "quartet_checkpoint_index").await?), "the log has no tail");
        // Release 0.1.0 has neither `log replay` nor backups.
        if self.cluster_version >= 2 {
            let state = replay_until(&program, &cluster, &last.to_string()).await?;
            fs::write(directory.join(REPLAYED), state.to_string())?;
            archive.append_path_with_name(directory.join(REPLAYED), REPLAYED)?;
            // What the test expects of a replay must be what the release itself does without a crash.
            stored_tails::take(self.cluster_version, address).await?;
            run("backup create backup").await?;
            archive.append_path_with_name(directory.join("backup"), "backup")?;
        }
        archive.into_inner()?.finish()?;
        Ok(())
    }

    /// Runs the last release on this release's recorded data. It keeps the recorded cluster version, and stores what it is given in that
    /// version's way. Before version 5, each start then moves the time up to a day closer to today, so sessions must not expire.
    pub(super) async fn run_in_last_release(&self) -> Result<Cluster> {
        let mut cluster = self.unpack(1)?;
        start_all(&mut cluster).await?;
        ensure!(cluster_version(&cluster).await? == [self.cluster_version]);
        Ok(cluster)
    }

    /// Prepares a cluster without starting it, and unpacks this release's recorded archive into the directory of its first node.
    pub(super) fn unpack(&self, nodes: usize) -> Result<Cluster> {
        let mut cluster = prepare(nodes)?;
        // Simulate 1 TiB of free disk. The stored backlog budget is half of the recording machine's disk, and a node with less space would
        // rightly be unhealthy.
        let room = cluster.directory().join("room");
        fs::write(&room, (1_u64 << 40).to_string())?;
        for node in 0..nodes {
            cluster
                .node(node)
                .set_environment(vec![("QUARTET_TEST_DISK_ROOM".to_owned(), room.display().to_string())]);
        }
        tar::Archive::new(GzDecoder::new(File::open(self.archive())?)).unpack(cluster.node_directory(0))?;
        Ok(cluster)
    }

    /// Starts the node on the unpacked disk, and checks that it replays the tail as the recording release applied it.
    async fn replay_tail(&self, cluster: &mut Cluster) -> Result<()> {
        let first = first_message_of_tail(cluster).await?;
        if self.cluster_version >= 2 {
            check_digest(cluster).await?;
        }
        cluster.restart(0)?;
        cluster.serves().await?;
        check_replayed(cluster, first).await?;
        stored_tails::take(self.cluster_version, cluster.address(0)).await
    }

    /// Checks that the node is healthy, has the cluster version of the last release, and has the recorded state.
    async fn check_opened(&self, cluster: &Cluster) -> Result<()> {
        cluster.healthy().await?;
        ensure!(cluster_version(cluster).await? == [LAST], "the behaviour is not that of the last release");
        self.check(cluster, 2).await
    }

    /// Checks the recorded ACL, retained messages and link, and that the first `changed` entries of [`SETTINGS`] are in force. Sessions are
    /// checked elsewhere.
    async fn check(&self, cluster: &Cluster, changed: usize) -> Result<()> {
        let all: Value = serde_json::from_str(&run(cluster, &["settings", "--json"]).await?)?;
        let all = all["settings"].as_array().context("no settings")?;
        // A cluster keeps the default settings of the release that formed it.
        let denied = ("when_publish_denied", if self.cluster_version < 3 { "close" } else { "acknowledge" });
        for (key, value) in SETTINGS[..changed].iter().chain([&denied, &("work_per_entry", "256")]) {
            let now = all.iter().find(|one| one["key"] == *key).and_then(|one| one["value"].as_str());
            ensure!(now.map(|now| now.trim_matches('"')) == Some(value), "{key} is {now:?}, not {value}");
        }

        let list = run(cluster, &["acl", "show"]).await?;
        ensure!(list.contains(&rules("tail")), "the ACL is {list}");
        let mut client = Client::connect(cluster.address(0), &Connect::clean(Version::V5, "checker")).await?;
        client.send(&frame::publish(Version::V5, "secret/tail", "x", 1, Some(1), false)).await?;
        ensure!(client.receive_ack(AckKind::PubAck, 1).await? == 0x87, "the ACL does not hold");

        for part in PARTS {
            client.subscribe(2, &[(&format!("kept/{part}"), 1)]).await?;
            let kept = client.take().await?;
            let is_whole = kept.retain && kept.payload == part.as_bytes() && kept.properties.len() == 1;
            ensure!(is_whole, "{kept} was retained for {part}");
        }

        if self.cluster_version >= 3 {
            let link: Value = serde_json::from_str(&run(cluster, &["link", "show", "out", "--json"]).await?)?;
            let is_whole = link["waiting_messages"] == 2 && link["definition"]["filters"][0] == "kept/#";
            ensure!(is_whole && link["state"] == "paused", "the link is {link}");
        }
        Ok(())
    }

    /// Raises the cluster version, and changes one setting before a checkpoint and one after it. Then kills and restarts the node, and
    /// checks the state again.
    async fn upgrade_and_restart(&self, cluster: &mut Cluster) -> Result<()> {
        upgrade(cluster).await?;
        let [.., first, second] = SETTINGS.map(|(key, value)| format!("{key}={value}"));
        run(cluster, &["settings", "set", &first]).await?;
        checkpoint(cluster).await?;
        run(cluster, &["settings", "set", &second]).await?;
        cluster.kill(0)?;
        cluster.restart(0)?;
        cluster.serves().await?;
        ensure!(cluster_version(cluster).await? == [NEWEST], "the behaviour went back");
        for part in PARTS.into_iter().filter(|_| self.cluster_version >= 4) {
            stored_since_0_4::take(cluster, part).await?;
            if self.cluster_version >= 6 {
                stored_since_0_6::take(cluster, part).await?;
            }
            if self.cluster_version >= 7 {
                stored_since_0_7::take(cluster, part).await?;
            }
        }
        self.check(cluster, SETTINGS.len()).await
    }

    /// Tests this release's recorded data directory. The open handshakes are completed before the cluster version is raised.
    fn data_opens(&self) -> Result<()> {
        story(LIMIT, async {
            if std::env::var_os("QUARTET_RECORD").is_some() {
                self.record().await?;
            }
            let mut cluster = self.unpack(1)?;
            self.replay_tail(&mut cluster).await?;
            self.check_opened(&cluster).await?;
            for handshakes in all_handshakes() {
                handshakes.finish(cluster.address(0), self.cluster_version).await?;
            }
            let nowhere = format!("mqtt://{}:1", cluster.address(0).ip());
            run(&cluster, &["link", "add", "late", "--filter", "late", "--to", &nowhere]).await?;
            if self.cluster_version < 3 {
                packets::refused_topics_are_held_back(&cluster).await?;
            }

            self.upgrade_and_restart(&mut cluster).await?;
            for handshakes in all_handshakes() {
                handshakes.go_on(cluster.address(0)).await?;
            }
            packets::large_packets_pass(cluster.address(0), cluster.address(0)).await
        })
    }

    /// Tests restoring this release's recorded backup. The open handshakes are completed only after the cluster version is raised.
    fn backup_opens(&self) -> Result<()> {
        story(LIMIT, async {
            let mut cluster = self.unpack(1)?;
            fs::remove_dir_all(cluster.data_directory(0))?;
            let [file, config] = ["backup", "quartet.toml"]
                .map(|name| cluster.node_directory(0).join(name).display().to_string());
            quartet(["backup", "restore", &file, "--config", &config]).await?.expect_code(0)?;
            cluster.restart(0)?;
            cluster.serves().await?;
            self.check_opened(&cluster).await?;
            self.upgrade_and_restart(&mut cluster).await?;
            for mut handshakes in all_handshakes() {
                handshakes.is_restored = true;
                handshakes.finish(cluster.address(0), self.cluster_version).await?;
                handshakes.go_on(cluster.address(0)).await?;
            }
            Ok(())
        })
    }
}

/// Appends a directory without RocksDB's own logs, which only describe the machine.
fn append(archive: &mut tar::Builder<GzEncoder<File>>, root: &Path, path: &Path) -> Result<()> {
    archive.append_path_with_name(root.join(path), path)?;
    if root.join(path).is_dir() {
        for entry in fs::read_dir(root.join(path))? {
            let name = entry?.file_name();
            if !name.to_string_lossy().starts_with("LOG") {
                append(archive, root, &path.join(name))?;
            }
        }
    }
    Ok(())
}

const FIRST: Release = Release { version: "0.1.0", cluster_version: 1 };
const SECOND: Release = Release { version: "0.2.0", cluster_version: 2 };
pub(super) const THIRD: Release = Release { version: "0.3.0", cluster_version: 3 };
pub(super) const FOURTH: Release = Release { version: "0.4.0", cluster_version: 4 };
pub(super) const FIFTH: Release = Release { version: "0.5.0", cluster_version: 5 };
const SIXTH: Release = Release { version: "0.6.0", cluster_version: 6 };
pub(super) const SEVENTH: Release = Release { version: "0.7.0", cluster_version: 7 };
const EIGHTH: Release = Release { version: "0.8.0", cluster_version: 8 };

/// Release 0.1.0 could not make backups, so only its data directory is tested.
#[test]
fn the_data_of_0_1_0_opens() -> Result<()> {
    FIRST.data_opens()
}

#[test]
fn the_data_of_0_2_0_opens() -> Result<()> {
    SECOND.data_opens()
}

#[test]
fn the_backup_of_0_2_0_opens() -> Result<()> {
    SECOND.backup_opens()
}

#[test]
fn the_data_of_0_3_0_opens() -> Result<()> {
    THIRD.data_opens()
}

#[test]
fn the_backup_of_0_3_0_opens() -> Result<()> {
    THIRD.backup_opens()
}

#[test]
fn the_data_of_0_4_0_opens() -> Result<()> {
    FOURTH.data_opens()
}

#[test]
fn the_backup_of_0_4_0_opens() -> Result<()> {
    FOURTH.backup_opens()
}

#[test]
fn the_data_of_0_5_0_opens() -> Result<()> {
    FIFTH.data_opens()
}

#[test]
fn the_backup_of_0_5_0_opens() -> Result<()> {
    FIFTH.backup_opens()
}

#[test]
fn the_data_of_0_6_0_opens() -> Result<()> {
    SIXTH.data_opens()
}

#[test]
fn the_backup_of_0_6_0_opens() -> Result<()> {
    SIXTH.backup_opens()
}

#[test]
fn the_data_of_0_7_0_opens() -> Result<()> {
    SEVENTH.data_opens()
}

#[test]
fn the_backup_of_0_7_0_opens() -> Result<()> {
    SEVENTH.backup_opens()
}

#[test]
fn the_data_of_0_8_0_opens() -> Result<()> {
    EIGHTH.data_opens()
}

#[test]
fn the_backup_of_0_8_0_opens() -> Result<()> {
    EIGHTH.backup_opens()
}
