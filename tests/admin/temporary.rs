//! `quartet dev --temporary`: a cluster for one test run, of which nothing stays.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use quartet_tests::{
    AckKind, Client, Connect, Finished, LIMIT, Version, frame, quartet_binary, story, until,
};
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

/// A running `quartet dev --temporary`, with a temporary directory of its own.
pub(super) struct Temporary {
    process: Child,
    pub(super) summary: Value,
    pub(super) home: TempDir,
}

impl Temporary {
    /// Runs a line of the shell, in which `$Q` is the program, and waits for the line of JSON.
    pub(super) async fn start(line: &str) -> Result<Self> {
        let home = tempfile::tempdir()?;
        let mut process = shell(line, home.path())?.stdout(Stdio::piped()).spawn()?;
        let mut lines = BufReader::new(process.stdout.take().context("its output")?).lines();
        let summary = lines.next_line().await?.context("it has printed nothing")?.parse()?;
        Ok(Self { process, summary, home })
    }

    pub(super) fn dir(&self) -> PathBuf {
        self.summary["dir"].as_str().unwrap_or_default().into()
    }

    fn address(&self) -> Result<SocketAddr> {
        Ok(self.summary["url"]
            .as_str()
            .and_then(|url| url.strip_prefix("mqtt://"))
            .context("a URL")?
            .parse()?)
    }

    fn pid(&self) -> Result<Pid> {
        Ok(Pid::from_raw(self.process.id().context("it has ended")?.try_into()?))
    }

    async fn leaves_nothing(&self) -> Result<()> {
        let nodes = self.summary["nodes"].as_array().context("nodes")?;
        let runs = |node: &Value| {
            fs::read(format!("/proc/{}/cmdline", node["pid"])).is_ok_and(|line| !line.is_empty())
        };
        until("the nodes and the directory are gone", || async {
            Ok(!self.dir().exists() && !nodes.iter().any(runs))
        })
        .await?;
        until("the port is closed", || async {
            Ok(tokio::net::TcpStream::connect(self.address()?).await.is_err())
        })
        .await
    }
}

pub(super) fn shell(line: &str, home: &Path) -> Result<Command> {
    let mut command = Command::new("sh");
    command.args(["-c", line]).env("Q", quartet_binary()?).env("TMPDIR", home).current_dir(home);
    command.stdin(Stdio::null()).process_group(0).kill_on_drop(true);
    Ok(command)
}

#[test]
fn nothing_stays_however_the_command_or_its_caller_ends() -> Result<()> {
    story(LIMIT, async {
        for (line, signal, is_for_group) in [
            ("exec $Q dev --temporary --nodes 3", Signal::SIGTERM, false),
            ("exec $Q dev --temporary", Signal::SIGKILL, false),
            ("$Q dev --temporary; true", Signal::SIGKILL, false),
            ("$Q dev --temporary; true", Signal::SIGKILL, true),
            (
                "exec $Q dev --temporary -- sh -c 'echo \"$QUARTET_DEV\"; exec sleep 600'",
                Signal::SIGKILL,
                false,
            ),
        ] {
            let mut dev = Temporary::start(line).await?;
            Client::connect_once(dev.address()?, &Connect::clean(Version::V5, "first")).await?.ping().await?;
            if is_for_group {
                killpg(dev.pid()?, signal)?
            } else {
                kill(dev.pid()?, signal)?
            }
            dev.process.wait().await?;
            dev.leaves_nothing().await.with_context(|| format!("{line}: {signal}"))?;
            ensure!(fs::read_dir(dev.home.path())?.count() == 0, "{line}");
        }
        Ok(())
    })
}

#[test]
fn command_finds_the_cluster_and_decides_the_exit_code() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let script = "$Q pub -p $QUARTET_PORT -q 2 -r -t a -m hello && $Q retained show a; exit 7";
        let run = async |line: &str| anyhow::Ok(Finished::from(shell(line, home.path())?.output().await?));
        let done = run(&format!("$Q dev --temporary -- sh -c '{script}'")).await?.expect_code(7)?;
        ensure!(done.stdout == "hello", "{done:?}");
        run("$Q dev --temporary -- no-such-program").await?.expect_code(127)?;
        let refused = "echo 'settings.maximum_sessions = \"many\"' >f.toml; $Q dev --temporary --apply f.toml -- touch ran";
        run(refused).await?.expect_code(1)?;
        ensure!(fs::read_dir(home.path())?.count() == 1, "only the file stays");
        Ok(())
    })
}

#[test]
fn cluster_touches_neither_the_data_nor_the_link_targets_of_another() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let target = std::net::TcpListener::bind("127.0.0.1:0")?;
        target.set_nonblocking(true)?;
        let link = |name: &str, more: &str| format!("[links.{name}]\nfilters = [\"a\"]\n{more}\n");
        let file = link("out", &format!("to = \"mqtt://{}\"", target.local_addr()?))
            + &link("copy", "to = \"local://\"\ntopic = \"b\"");
        fs::write(home.path().join("f.toml"), file)?;
        let script = "$Q sub -p $QUARTET_PORT -i s -c -q 1 -t b -E && $Q pub -p $QUARTET_PORT -q 1 -t a -m x && $Q status >/dev/null; \
                      $Q sub -p $QUARTET_PORT -i s -c -q 1 -t b -C 1 && $Q link show out";
        let line = format!(
            "QUARTET__LISTENER__0__ADDRESS={} QUARTET__NODE__DATA_DIR=real QUARTET_SHARED_KEY=real.key \
             $Q dev --temporary --apply f.toml -- sh -c '{script}'",
            target.local_addr()?
        );
        let done = Finished::from(shell(&line, home.path())?.output().await?).expect_code(0)?;
        done.says(&["the link out is paused"])?;
        ensure!(target.accept().is_err() && !home.path().join("real").exists(), "{done:?}");
        Ok(())
    })
}

#[test]
fn first_client_meets_the_applied_file() -> Result<()> {
    story(LIMIT, async {
        let file = "acl = \"default deny\\nallow everyone all jobs/#\"\n[queues.jobs]\nfilter = \"jobs/#\"\n";
        for nodes in [1, 3] {
            let dev = Temporary::start(&format!(
                "cat >f.toml <<'END'\n{file}END\nexec $Q dev --temporary --nodes {nodes} --apply f.toml"
            ))
            .await?;
            for number in 0..nodes {
                let mut client =
                    Client::connect_once(dev.address()?, &Connect::clean(Version::V5, format!("c{number}")))
                        .await?;
                for (id, topic, code) in [(1, "jobs/1", 0), (2, "other", 0x87)] {
                    client.send(&frame::publish(Version::V5, topic, "x", 1, Some(id), false)).await?;
                    ensure!(
                        client.receive_ack(AckKind::PubAck, id).await? == code,
                        "{topic} with {nodes} nodes"
                    );
                }
            }
        }
        Ok(())
    })
}
