//! Tests of the fault-injection tool `quartet chaos`, run as users run it: against a cluster that it starts itself, and against mosquitto.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, bail, ensure};
use quartet_tests::{
    Cluster, ClusterOptions, Finished, LIMIT, Loopback, quartet, quartet_binary, story, tell, until,
};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

async fn chaos(directory: &Path, arguments: &[&str]) -> Result<Finished> {
    let mut command = Command::new(quartet_binary()?);
    command.arg("chaos").args(arguments).current_dir(directory).stdin(Stdio::null()).kill_on_drop(true);
    Ok(command.output().await.context("starting quartet chaos")?.into())
}

#[test]
fn chaos_run_with_all_faults_finds_no_violation_and_writes_its_report() -> Result<()> {
    story(LIMIT, async {
        let root = tempfile::tempdir()?;
        let arguments = ["--duration", "15s", "--seed", "1", "--scenario", "all", "--dir", "run", "--json"];
        let finished = chaos(root.path(), &arguments).await?.expect_code(0)?;
        let report = finished.json()?;
        ensure!(report["clean"] == true, "{report:#}");
        ensure!(report["verdict"]["acknowledged"].as_u64() > Some(500), "{report:#}");
        ensure!(report["verdict"]["delivered"].as_u64() > Some(500), "{report:#}");
        ensure!(report["connections"]["cut"].as_u64() > Some(10), "{report:#}");
        ensure!(report["faults"].as_array().is_some_and(|faults| !faults.is_empty()), "{report:#}");
        ensure!(!finished.stderr.contains('\u{1b}'), "colours in a pipe: {}", finished.stderr);
        ensure!(finished.stderr.contains("every node serves"), "{}", finished.stderr);
        tell(report["sentence"].as_str().unwrap_or_default());
        let written = std::fs::read_to_string(root.path().join("run/report.json"))?;
        ensure!(written.trim() == finished.stdout.trim(), "the report's file says the same");
        let plot = std::fs::read_to_string(root.path().join("run/plot.svg"))?;
        ensure!(plot.starts_with("<svg") && plot.contains("<title>"), "{plot}");
        ensure!(!root.path().join("run/node-1/data").exists(), "a clean run keeps no data");
        ensure!(root.path().join("run/node-1/log").exists(), "and its logs");
        Ok(())
    })
}

#[test]
fn tenants_with_equal_ids_and_topics_stay_apart_while_nodes_are_killed() -> Result<()> {
    story(LIMIT, async {
        let root = tempfile::tempdir()?;
        let line = "--tenants 3 --publishers 2 --subscribers 2 --scenario kill --faults 2 --seed 1 --json";
        let report = chaos(root.path(), &Vec::from_iter(line.split(' '))).await?.expect_code(0)?.json()?;
        ensure!(report["clean"] == true && report["faults"][0].is_object(), "{report:#}");
        ensure!(report["verdict"]["delivered"].as_u64() > Some(0), "{report:#}");
        // The tenants use the same client id. The run is only clean if it found each tenant's session on every node.
        let id =
            |tenant: usize| report["clients"][tenant].as_str()?.strip_prefix(&format!("tenant-{tenant}/"));
        ensure!(id(0).is_some() && id(0) == id(1) && id(0) == id(2), "{report:#}");
        Ok(())
    })
}

#[test]
fn killed_programs_double_messages_only_without_keys_and_ids() -> Result<()> {
    story(LIMIT, async {
        let root = tempfile::tempdir()?;
        let arguments = ["--scenario", "programs", "--duration", "10s", "--seed", "1", "--json"];
        let report = chaos(root.path(), &arguments).await?.expect_code(0)?.json()?;
        ensure!(report["verdict"]["delivered"].as_u64() > Some(200), "{report:#}");
        ensure!(report["connections"]["cut"].as_u64() > Some(10), "{report:#}");
        let control = [&arguments[..], &["--no-keys", "--dir", "control"]].concat();
        let report = chaos(root.path(), &control).await?.expect_code(1)?.json()?;
        let sentence = report["sentence"].as_str().unwrap_or_default();
        ensure!(sentence.starts_with("0 lost,") && !sentence.contains(" 0 duplicated"), "{report:#}");
        Ok(())
    })
}

#[test]
fn ctrl_c_still_gives_a_verdict_and_leaves_no_process() -> Result<()> {
    story(LIMIT, async {
        let root = tempfile::tempdir()?;
        let mut command = Command::new(quartet_binary()?);
        let arguments = ["chaos", "--duration", "10m", "--seed", "2", "--scenario", "pause", "--dir", "run"];
        command.args(arguments).current_dir(root.path()).stdin(Stdio::null()).kill_on_drop(true);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let pid = nix::unistd::Pid::from_raw(i32::try_from(child.id().context("it runs")?)?);
        let mut progress = BufReader::new(child.stderr.take().context("its standard error")?).lines();
        loop {
            let line = progress.next_line().await?.context("it ended before the first fault")?;
            if line.contains("SIGSTOP") {
                break;
            }
        }
        nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGINT)?;
        let rest = tokio::spawn(async move { while let Ok(Some(_)) = progress.next_line().await {} });
        let output = child.wait_with_output().await?;
        rest.await?;
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        ensure!(output.status.code() == Some(0), "{said}");
        ensure!(said.contains("0 lost, 0 duplicated, 0 out of order of"), "{said}");
        let directory = root.path().join("run").to_string_lossy().into_owned();
        for process in std::fs::read_dir("/proc")?.flatten() {
            let command = std::fs::read(process.path().join("cmdline")).unwrap_or_default();
            let command = String::from_utf8_lossy(&command).into_owned();
            ensure!(!command.contains(&directory), "still there: {command}");
        }
        Ok(())
    })
}

#[test]
fn chaos_exits_with_code_2_for_a_non_empty_directory_or_a_malformed_target() -> Result<()> {
    story(LIMIT, async {
        let root = tempfile::tempdir()?;
        let used = chaos(root.path(), &["--dir", "/"]).await?.expect_code(2)?;
        ensure!(used.stderr.contains("not empty") && used.stdout.is_empty(), "{used:?}");
        let wrong = chaos(root.path(), &["--targets", "localhost"]).await?.expect_code(2)?;
        ensure!(wrong.stderr.contains("HOST:PORT"), "{wrong:?}");
        Ok(())
    })
}

#[test]
fn chaos_and_bench_work_under_an_acl_and_a_run_that_tests_nothing_is_no_pass() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        let password = cluster.run(0, &["user", "add", "tester"]).await?.expect_code(0)?.stdout;
        let acl = cluster.directory().join("acl");
        std::fs::write(&acl, "allow user tester all tests/#\n")?;
        cluster.run(0, &["acl", "load", &acl.to_string_lossy()]).await?.expect_code(0)?;
        let run = async |words: &str, password: &str| {
            let line = format!(
                "{words} --targets ws://{} -u tester --password={}",
                cluster.websocket_address(0),
                password.trim()
            );
            quartet(&Vec::from_iter(line.split(' '))).await
        };
        ensure!(run("chaos", "wrong").await?.expect_code(2)?.stderr.contains("the login is refused"));
        ensure!(run("chaos", &password).await?.expect_code(2)?.stderr.contains("--topic-prefix"));
        for (words, code, said) in [
            ("bench --scenario shared --clients 2 --persistent --duration 500ms", 0, ""),
            ("chaos --scenario none --duration 1s", 0, "0 lost"),
            ("chaos --scenario kill", 2, "nothing was tested: no fault is possible"),
            (
                "chaos --scenario kill --kill true --start true --faults 1 --seed 1",
                2,
                "no connection noticed any kill",
            ),
        ] {
            run(&format!("{words} --topic-prefix tests -I mine- --rate 50"), &password)
                .await?
                .expect_code(code)?
                .says(&[said])?;
        }
        until("no session is left", || async {
            Ok(!cluster.run(0, &["session", "list"]).await?.expect_code(0)?.stdout.contains("mine-"))
        })
        .await
    })
}

/// Only checks that `quartet chaos` runs against mosquitto, which must be installed. The test passes whether or not mosquitto loses
/// messages after `kill -9`.
#[test]
fn chaos_runs_against_mosquitto_and_reports_a_verdict() -> Result<()> {
    let Some(mosquitto) = ["/usr/sbin/mosquitto", "/usr/local/sbin/mosquitto", "/usr/bin/mosquitto"]
        .into_iter()
        .find(|path| Path::new(path).is_file())
    else {
        bail!("this test needs mosquitto");
    };
    story(LIMIT, async {
        let root = tempfile::tempdir()?;
        let own = Loopback::take()?;
        let address = own.port(1883);
        let directory = root.path().display();
        let configuration = format!(
            "listener {} {}\nallow_anonymous true\npersistence true\npersistence_location {directory}/\n\
             pid_file {directory}/pid\n",
            address.port(),
            address.ip()
        );
        std::fs::write(root.path().join("mosquitto.conf"), configuration)?;
        let start = format!("{mosquitto} -c {directory}/mosquitto.conf -d");
        // Started as root, mosquitto becomes another user, who must be able to write here.
        std::fs::set_permissions(root.path(), std::fs::Permissions::from_mode(0o777))?;
        let started = Command::new("sh").args(["-c", &start]).status().await?;
        ensure!(started.success(), "mosquitto could not be started");
        let kill = format!("kill -9 $(cat {directory}/pid)");
        let target = address.to_string();
        let mut arguments = vec!["--targets", &target, "--kill", &kill, "--start", &start, "--json"];
        arguments.extend(["--duration", "8s", "--drain", "10s", "--seed", "1"]);
        let finished = chaos(root.path(), &arguments).await;
        let stopped = Command::new("sh").args(["-c", &kill]).status().await?;
        let finished = finished?;
        ensure!(stopped.success(), "mosquitto was there to the end: {finished:?}");
        let report = finished.json()?;
        ensure!(finished.code == Some(i32::from(report["clean"] != true)), "{finished:?}");
        ensure!(report["verdict"]["acknowledged"].as_u64() > Some(100), "{report:#}");
        let left_out = report["left_out"].as_array().map_or(0, Vec::len);
        ensure!(left_out == 2, "pause and partition cannot be done to targets: {report:#}");
        tell(format!("mosquitto: {}", report["sentence"].as_str().unwrap_or_default()));
        Ok(())
    })
}

async fn expect_clean_through(passage: &str) -> Result<()> {
    let root = tempfile::tempdir()?;
    let arguments =
        ["--through", passage, "--rate", "100", "--duration", "15s", "--seed", "1", "--dir", "run", "--json"];
    let report = chaos(root.path(), &arguments).await?.expect_code(0)?.json()?;
    ensure!(report["clean"] == true && report["verdict"]["delivered"].as_u64() > Some(300), "{report:#}");
    Ok(())
}

#[test]
fn chaos_run_through_a_stream_finds_no_violation() -> Result<()> {
    story(LIMIT, expect_clean_through("stream"))
}

#[test]
fn chaos_run_through_a_work_queue_finds_no_violation() -> Result<()> {
    story(LIMIT, expect_clean_through("queue"))
}

#[test]
fn chaos_run_with_delayed_messages_finds_no_violation() -> Result<()> {
    story(LIMIT, expect_clean_through("delay"))
}

#[test]
fn clients_are_served_beside_a_sick_node_and_a_broadcast() -> Result<()> {
    story(LIMIT, async {
        let root = tempfile::tempdir()?;
        // With seed 2, the `sick` scenario picks the fault in which a node cannot be called by its peers.
        for (scenario, seed) in [("sick", "2"), ("broadcast", "1")] {
            chaos(root.path(), &["--scenario", scenario, "--faults", "1", "--seed", seed])
                .await?
                .expect_code(0)?
                .says(&["1 fault"])?;
        }
        Ok(())
    })
}

#[test]
fn power_cuts_lose_nothing_unless_syncs_are_off() -> Result<()> {
    story(LIMIT, async {
        let root = tempfile::tempdir()?;
        let arguments = ["--scenario", "power-cut", "--faults", "2", "--seed", "1"];
        chaos(root.path(), &arguments).await?.expect_code(0)?.says(&["all nodes without power"])?;
        let mut control = Command::new("eatmydata");
        control
            .arg(quartet_binary()?)
            .arg("chaos")
            .args(arguments)
            .args(["--recovery", "10s", "--drain", "5s"])
            .current_dir(root.path())
            .kill_on_drop(true);
        let control = Finished::from(control.output().await?);
        // With syncs turned off, the run must fail: either messages are lost, or a node finds its disk damaged and exits.
        ensure!(control.code == Some(1) || control.stderr.contains("it ended by itself"), "{control:?}");
        Ok(())
    })
}

#[test]
fn a_lost_site_returns_and_no_message_is_missing() -> Result<()> {
    story(LIMIT, async {
        let root = tempfile::tempdir()?;
        let run = async |scenario| {
            chaos(
                root.path(),
                &[
                    "--scenario",
                    scenario,
                    "--faults",
                    "3",
                    "--duration",
                    "4m",
                    "--rate",
                    "100",
                    "--seed",
                    "1",
                ],
            )
            .await?
            .expect_code(0)
        };
        run("rooms").await?.says(&["site room-"])?;
        run("standby").await?.says(&["the sites change places", "after a promotion"])
    })
}
