//! Tests the files in `deploy/` by giving each to the program that it is written for.
//!
//! | files | are read by | and held to |
//! | --- | --- | --- |
//! | `kubernetes`, `helm`, `docker` | kubectl, helm, the schemas of Kubernetes and Compose | `manifests/rules.py`, each rule with a fault planted |
//! | `haproxy`, `nginx` | haproxy, nginx, in front of three nodes | handshakes that go on when a node dies |
//! | `prometheus`, `grafana` | promtool, and a Prometheus that watches three nodes | alerts that fire in time, metrics that nodes have |
//! | `systemd`, `debian` | dpkg-deb, and a socket in place of systemd | a package whose files run, a service that says when it is ready |
//! | `release` | tar, sha256sum, the schema of CycloneDX | a bill of materials that fits the program |
//!
//! `containers.sh`, for the long runs, builds the image and runs the Compose project. What the manifests do on a Kubernetes is tested in
//! `tests/deploy/kubernetes`, and installing on bare systems in `tests/deploy/install`.

mod alerts;
mod balancers;
mod divided_clusters;
mod makefile;
mod missing_packages;
mod package;
mod service;
mod tools;

use anyhow::{Context, Result, ensure};
use quartet_tests::{LIMIT, quartet, story};

use tools::{content, deploy, here, python};

#[test]
fn deployment_manifests_pass_all_schema_and_rule_checks() -> Result<()> {
    story(LIMIT, async {
        let said = python("check.py", &[]).await?;
        ensure!(said.trim().ends_with(" 0 faults"), "{said}");
        Ok(())
    })
}

#[test]
fn container_files_generated_by_init_pass_the_manifest_checks() -> Result<()> {
    story(LIMIT, async {
        python("written.py", &[&quartet_tests::quartet_binary()?.display().to_string()]).await.map(drop)
    })
}

#[test]
fn example_configurations_pass_config_check() -> Result<()> {
    story(LIMIT, async {
        for (file, name) in [
            ("debian/quartet.toml", None),
            ("docker/quartet.toml", None),
            ("docker/node.toml", Some("node-2")),
        ] {
            let file = deploy(file).display().to_string();
            let name = name.map(|name| format!("--set=node.name={name}"));
            let arguments = ["config", "check", "--config", &file].into_iter().chain(name.as_deref());
            quartet(arguments).await?.expect_code(0)?;
        }
        // The three-machine example refers to certificates and a password file in its directory, which users create. Create them here.
        let beside = tempfile::tempdir()?;
        let at = beside.path().display().to_string();
        quartet(["cert", "authority", "--dir", &at]).await?.expect_code(0)?;
        quartet(["cert", "node", "node-1", "--dir", &at]).await?.expect_code(0)?;
        std::fs::write(beside.path().join("passwords"), "# nobody\n")?;
        let file = beside.path().join("quartet.toml");
        std::fs::copy(deploy("quartet.toml"), &file)?;
        quartet(["config", "check", "--config", &file.display().to_string()]).await?.expect_code(0)?;
        Ok(())
    })
}

#[test]
fn image_keeps_its_cluster_port_to_itself_and_admits_anonymous_clients_only_for_a_trial() -> Result<()> {
    story(LIMIT, async {
        let file = deploy("docker/quartet.toml").display().to_string();
        let printed = quartet(["config", "print", "--config", &file]).await?.expect_code(0)?.stdout;
        let has = |text: &str, start: &str| text.lines().any(|line| line.starts_with(start));
        ensure!(has(&printed, "address = \"127.0.0.1:2883\""), "{printed}");
        ensure!(!has(&printed, "anonymous = \"allow\"") && !has(&printed, "insecure = true"), "{printed}");

        let manual = std::fs::read_to_string(deploy("README.md"))?;
        let trial =
            manual.lines().find(|line| line.starts_with("docker run ")).context("no trial command")?;
        ensure!(trial.contains(" -p 127.0.0.1:1883:1883 "), "{trial}");
        let variables = trial.split(' ').filter_map(|word| word.split_once('='));
        let mut print = tokio::process::Command::new(quartet_tests::quartet_binary()?);
        let printed = print.args(["config", "print", "--config", &file]).envs(variables).output().await?;
        ensure!(printed.status.success(), "{printed:?}");
        ensure!(has(std::str::from_utf8(&printed.stdout)?, "anonymous = \"allow\""), "{printed:?}");
        Ok(())
    })
}

#[test]
fn prometheus_alert_rules_pass_their_promtool_tests() -> Result<()> {
    story(LIMIT, async {
        // Copy the files into one directory, because `alerts.yml` expects the rules file next to it.
        let together = tempfile::tempdir()?;
        std::fs::copy(deploy("prometheus/quartet.rules.yml"), together.path().join("quartet.rules.yml"))?;
        std::fs::copy(here().join("alerts.yml"), together.path().join("alerts.yml"))?;
        std::fs::copy(deploy("docker/prometheus.yml"), together.path().join("prometheus.yml"))?;
        std::fs::create_dir(together.path().join("metrics"))?;
        std::fs::write(together.path().join("metrics/token"), "0123456789abcdefghij")?;
        content("promtool", &["test", "rules", "alerts.yml"], together.path()).await?;
        content("promtool", &["check", "config", "prometheus.yml"], together.path()).await?;
        Ok(())
    })
}
