//! Tests operator mistakes and disk faults. Each must produce one clear error line and lose no message.
//!
//! The cases are a wrong configuration, a port in use, a full disk, and a data directory that is foreign, in use, damaged, emptied or
//! outdated. The other nodes continue, and no acknowledged message is lost.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, quartet, story, tell, unique};

use super::ledger::Ledger;

/// The prefix of the error line with which a command or a node exits.
const ERROR: &str = "error: ";

/// Returns the error line in a process's output. Fails if there is not exactly one, or if the process panicked.
fn one_line(written: &str) -> Result<&str> {
    let lines: Vec<&str> = written.lines().filter(|line| line.starts_with(ERROR)).collect();
    ensure!(!written.contains("panicked"), "a panic in place of an error:\n{written}");
    match lines.as_slice() {
        [line] => Ok(line),
        _ => anyhow::bail!("{} lines of errors in place of one:\n{written}", lines.len()),
    }
}

fn says_all(line: &str, words: &[&str]) -> Result<()> {
    for word in words {
        ensure!(line.contains(word), "`{line}` does not say `{word}`");
    }
    Ok(())
}

/// Waits until `node` exits with a failure, and returns its single error line.
async fn ends_with_one_line(cluster: &mut Cluster, node: usize) -> Result<String> {
    cluster.fails(node).await?;
    Ok(one_line(&cluster.log(node)?)?.to_owned())
}

#[test]
fn invalid_configuration_gives_one_error_line_with_its_location() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::prepare(&ClusterOptions::default())?;
        let good = fs::read_to_string(cluster.node_directory(0).join("quartet.toml"))?;
        let file = cluster.directory().join("wrong.toml");
        let cases: [(&str, String, &[&str]); 7] = [
            (
                "an unknown key",
                format!("{good}[limits]\nrecieve_maximum = 5\n"),
                &["wrong.toml:", "recieve_maximum", "receive_maximum"],
            ),
            (
                "an unknown section",
                format!("{good}[limts]\nreceive_maximum = 5\n"),
                &["wrong.toml:", "limts", "limits"],
            ),
            (
                "a value out of range",
                format!("{good}[limits]\nreceive_maximum = 70000\n"),
                &["wrong.toml:", "receive_maximum", "65535"],
            ),
            ("no TOML at all", "[node\nname =".to_owned(), &["wrong.toml:1"]),
            (
                "a name that is no seed",
                good.replace("name = \"node-1\"", "name = \"node-9\""),
                &["wrong.toml:", "node-9", "seeds"],
            ),
            ("no data directory", good.replace("data_dir", "#"), &["wrong.toml", "data_dir"]),
            (
                "a listener for everybody",
                good.replace(&cluster.address(0).to_string(), "0.0.0.0:1884"),
                &["wrong.toml:", "0.0.0.0", "insecure"],
            ),
        ];
        for (what, text, words) in cases {
            fs::write(&file, text)?;
            let finished =
                quartet([Path::new("server"), Path::new("--config"), &file]).await?.expect_code(1)?;
            let line = one_line(&finished.stderr).with_context(|| what.to_owned())?;
            says_all(line, words).with_context(|| what.to_owned())?;
            ensure!(!cluster.data_directory(0).exists(), "{what}: it left a data directory behind");
        }
        let missing = cluster.directory().join("missing.toml");
        let finished =
            quartet([Path::new("server"), Path::new("--config"), &missing]).await?.expect_code(1)?;
        says_all(one_line(&finished.stderr)?, &["missing.toml"])
    })
}

#[test]
fn port_in_use_gives_one_error_line_with_the_address() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions::default())?;
        for address in [cluster.address(0), cluster.peer_address(0)] {
            let taken = TcpListener::bind(address)?;
            cluster.restart(0)?;
            let line = ends_with_one_line(&mut cluster, 0).await?;
            says_all(&line, &[&address.to_string()])?;
            drop(taken);
            cluster.node(0).clear_log()?;
        }
        // Once the port is free, the node starts normally on the same data directory.
        cluster.restart_all().await
    })
}

/// A node refuses to start in a data directory that holds unrelated files, and does not modify it.
#[test]
fn data_directory_with_unrelated_files_is_rejected_and_left_untouched() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions::default())?;
        let data = cluster.data_directory(1);
        fs::create_dir_all(&data)?;
        fs::write(data.join("thesis.txt"), "years of work")?;
        cluster.restart(1)?;
        let line = ends_with_one_line(&mut cluster, 1).await?;
        says_all(&line, &["thesis.txt", &data.display().to_string()])?;
        let names: Vec<_> = fs::read_dir(&data)?
            .map(|entry| entry.map(|entry| entry.file_name()))
            .collect::<Result<_, _>>()?;
        ensure!(names == ["thesis.txt"], "it left {names:?} behind");
        ensure!(fs::read_to_string(data.join("thesis.txt"))? == "years of work", "it changed the file");
        Ok(())
    })
}

/// Two processes on one directory: the second is refused, the first is not disturbed.
#[test]
fn a_directory_in_use_is_refused() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start().await?;
        let config = cluster.node_directory(0).join("quartet.toml");
        let text = fs::read_to_string(&config)?;
        // The ports differ, so only the directory is shared.
        let other = cluster.directory().join("other.toml");
        let own = [
            cluster.address(0),
            cluster.websocket_address(0),
            cluster.http_address(0),
            cluster.peer_address(0),
        ];
        let text = own.into_iter().fold(text, |text, own| {
            let moved = SocketAddr::new(own.ip(), own.port() + 100);
            text.replace(&own.to_string(), &moved.to_string())
        });
        fs::write(&other, text)?;
        let finished = quartet([Path::new("server"), Path::new("--config"), &other]).await?.expect_code(1)?;
        let data = cluster.data_directory(0).display().to_string();
        says_all(one_line(&finished.stderr)?, &[&data, "is in use by another process"])?;
        let mut client =
            Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("c"))).await?;
        client.publish("still", "here", 2, 1).await
    })
}

/// Copies a directory recursively.
pub(super) fn copy(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// All files below a directory whose names end in one of these.
fn files_below(directory: &Path, ends: &[&str]) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            files.extend(files_below(&path, ends)?);
        } else if ends.iter().any(|end| path.to_string_lossy().ends_with(end)) {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

/// A node whose files were damaged while it was down stops with one line and answers no client; the others lose
/// nothing.
#[test]
fn node_with_damaged_files_exits_with_one_error_line_and_no_message_is_lost() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let leader = cluster.leader().await?;
        let [damaged, healthy] = [cluster.others(leader)[0], leader];
        let mut ledger = Ledger::open(&cluster, healthy).await?;
        ledger.write(300).await?;
        cluster.kill(damaged)?;
        cluster.node(damaged).clear_log()?;
        let whole = cluster.directory().join("whole");
        copy(&cluster.data_directory(damaged), &whole)?;
        let mut harmed = 0;
        for path in files_below(&cluster.data_directory(damaged), &[".log", ".sst"])? {
            let mut bytes = fs::read(&path)?;
            if bytes.len() < 200 {
                continue;
            }
            // Corrupt the middle of the file, because a torn tail is normal after a crash.
            let middle = bytes.len() / 2;
            for byte in &mut bytes[middle..middle + 64] {
                *byte ^= 0xa5;
            }
            fs::write(&path, bytes)?;
            harmed += 1;
        }
        ensure!(harmed > 0, "no file with anything in it was found to damage");
        cluster.restart(damaged)?;
        let line = ends_with_one_line(&mut cluster, damaged).await?;
        says_all(&line, &[&cluster.data_directory(damaged).display().to_string()])?;
        says_all(&line, &[&format!("quartet cluster replace {}", Cluster::name(damaged))])?;
        tell(format!("    damaged files: {line}"));
        ledger.write(50).await?;
        // With its undamaged files restored, the node works again.
        fs::remove_dir_all(cluster.data_directory(damaged))?;
        copy(&whole, &cluster.data_directory(damaged))?;
        cluster.restart(damaged)?;
        cluster.node_serves(damaged).await?;
        ledger.judge(&cluster, damaged).await
    })
}

/// A node that is given another cluster's data directory exits with an error, and the other nodes continue.
#[test]
fn a_directory_of_another_cluster_is_refused() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let mut other = Cluster::start().await?;
        other.kill_all()?;
        let mut ledger = Ledger::open(&cluster, 1).await?;
        cluster.kill(0)?;
        cluster.node(0).clear_log()?;
        fs::remove_dir_all(cluster.data_directory(0))?;
        copy(&other.data_directory(0), &cluster.data_directory(0))?;
        cluster.restart(0)?;
        let line = ends_with_one_line(&mut cluster, 0).await?;
        says_all(&line, &["cluster"])?;
        tell(format!("    another cluster's directory: {line}"));
        ledger.write(50).await?;
        ledger.judge(&cluster, 2).await
    })
}

/// An emptied directory: the node neither starts a new cluster nor votes under its old identity. It waits and says so;
/// the others continue.
#[test]
fn an_emptied_directory_never_starts_a_second_cluster() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let mut ledger = Ledger::open(&cluster, 1).await?;
        for node in [0, 2] {
            cluster.kill(node)?;
            cluster.node(node).clear_log()?;
            fs::remove_dir_all(cluster.data_directory(node))?;
            cluster.restart(node)?;
            let said = cluster.logs(node, &["cluster", "empty"]).await?;
            tell(format!("    emptied directory: {said}"));
            let connect = Connect::clean(Version::V5, unique("c"));
            ensure!(
                Client::connect_once(cluster.address(node), &connect).await.is_err(),
                "an emptied node takes clients"
            );
            if node == 0 {
                ledger.write(50).await?;
            } else {
                // Two of three disks are lost for good: the remaining node must not acknowledge with the help of empty
                // ones.
                cluster.node(node).kill()?;
                let connect = Connect::clean(Version::V5, unique("c"));
                ensure!(
                    Client::connect_once(cluster.address(1), &connect).await.is_err(),
                    "acknowledged without a majority"
                );
            }
        }
        Ok(())
    })
}

/// An older copy of a disk is put back: the node neither votes nor serves from it; the others lose nothing.
#[test]
fn node_refuses_to_run_on_an_outdated_copy_of_its_data_directory() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let mut ledger = Ledger::open(&cluster, 1).await?;
        cluster.kill(0)?;
        let copied = cluster.directory().join("yesterday");
        copy(&cluster.data_directory(0), &copied)?;
        cluster.restart(0)?;
        cluster.node_serves(0).await?;
        ledger.write(200).await?;
        cluster.kill(0)?;
        cluster.node(0).clear_log()?;
        fs::remove_dir_all(cluster.data_directory(0))?;
        copy(&copied, &cluster.data_directory(0))?;
        cluster.restart(0)?;
        let line = ends_with_one_line(&mut cluster, 0).await?;
        tell(format!("    yesterday's disk: {line}"));
        says_all(&line, &["quartet cluster replace node-1"])?;
        // The node must fail again when a service manager restarts it, even though its next boot number would look new to the cluster.
        cluster.node(0).clear_log()?;
        cluster.restart(0)?;
        ensure!(ends_with_one_line(&mut cluster, 0).await? == line, "another reason at the next start");
        ledger.write(50).await?;
        ledger.judge(&cluster, 2).await
    })
}

/// When one node's disk is full, it stops or rejects writes with a clear log line, and the others continue. Once space is freed, it catches
/// up. The test needs root to mount a small file system.
#[test]
fn a_full_disk_is_told_and_nothing_is_lost() -> Result<()> {
    story(LIMIT, async {
        // Disable the disk reserve: the default exceeds this whole file system, so the node would reject everything.
        let toml = "[storage]\ndisk_reserve = \"0 B\"\n".to_owned();
        let mut cluster = Cluster::prepare(&ClusterOptions { toml, ..ClusterOptions::default() })?;
        let Some(small) = SmallDisk::mount(&cluster.data_directory(2))? else {
            bail!("this test needs root, to mount a small file system");
        };
        cluster.restart_all().await?;
        let mut ledger = Ledger::open(&cluster, 0).await?;
        let filler = cluster.data_directory(2).with_file_name("data").join("filler");
        let free = small.free()?;
        fs::write(&filler, vec![0; usize::try_from(free)?]).ok();
        // Writes now fail on the node with the full disk, but the other two still commit them.
        ledger.write(500).await?;
        for round in 0..20 {
            let mut client =
                Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("filler"))).await?;
            client.publish("filler", vec![round; 200_000], 1, 1).await?;
        }
        let status = cluster.node(2).ended(Duration::from_secs(30)).await;
        match status {
            Ok(status) => {
                ensure!(status.code() == Some(1), "it ended with {status}, not with exit code 1");
                let log = cluster.log(2)?;
                let line = one_line(&log)?;
                says_all(&line.to_lowercase(), &["disk full"])?;
                tell(format!("    full disk: {line}"));
            }
            Err(_) => {
                let log = cluster.log(2)?.to_lowercase();
                ensure!(log.contains("disk"), "nothing is said about the disk:\n{log}");
                tell("    full disk: the node said so and goes on without taking more");
                cluster.kill(2)?;
            }
        }
        fs::remove_file(&filler)?;
        cluster.node(2).clear_log()?;
        cluster.restart(2)?;
        cluster.node_serves(2).await?;
        ledger.write(50).await?;
        ledger.judge(&cluster, 2).await?;
        drop(cluster);
        drop(small);
        Ok(())
    })
}

/// A file system of 64 MB in memory, unmounted when dropped.
struct SmallDisk {
    path: PathBuf,
}

impl SmallDisk {
    /// Mounts a 64 MB tmpfs at `path`. Returns `None` if that fails, usually for lack of privileges.
    fn mount(path: &Path) -> Result<Option<Self>> {
        fs::create_dir_all(path)?;
        let mounted =
            Command::new("mount").args(["-t", "tmpfs", "-o", "size=64m", "tmpfs"]).arg(path).output();
        let mounted = mounted.is_ok_and(|output| output.status.success());
        Ok(mounted.then(|| Self { path: path.to_owned() }))
    }

    /// Returns the free space of this file system in bytes, according to `df`.
    fn free(&self) -> Result<u64> {
        let output = Command::new("df").args(["--output=avail", "-B1"]).arg(&self.path).output()?;
        let text = String::from_utf8(output.stdout)?;
        text.lines()
            .nth(1)
            .and_then(|line| line.trim().parse().ok())
            .with_context(|| format!("in `{text}` of df"))
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Unmount lazily (`-l`), because a process that was just killed may still use the file system.
        drop(Command::new("umount").arg("-l").arg(&self.path).output());
    }
}
