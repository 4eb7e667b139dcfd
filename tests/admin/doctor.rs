//! `quartet doctor` finds the usual mistakes, and says what to do about each.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};

use anyhow::{Context, Result, bail, ensure};
use quartet_tests::{LIMIT, Loopback, quartet, story};
use serde_json::Value;

/// Returns the verdict, observation and remedy that `quartet doctor` reported for the check named `what`.
fn said<'a>(findings: &'a [Value], what: &str) -> Result<(&'a str, &'a str, &'a str)> {
    let finding = findings.iter().find(|finding| finding["what"] == what);
    let finding = finding.with_context(|| format!("nothing of {what} in {findings:?}"))?;
    let text = |key: &str| finding[key].as_str().unwrap_or_default();
    Ok((text("verdict"), text("found"), text("remedy")))
}

#[test]
fn doctor_reports_each_configuration_mistake_with_a_remedy() -> Result<()> {
    story(LIMIT, async {
        let loopback = Loopback::take()?;
        let (mqtt, mqtts, peers) = (loopback.port(1883), loopback.port(8883), loopback.port(2883));
        let (silent, other) = (loopback.port(2884), loopback.port(2885));
        let directory = tempfile::tempdir()?;
        let config = directory.path().join("quartet.toml");
        let text = format!(
            r#"
                [node]
                name = "node-1"
                data_dir = "data"
                [[listener]]
                address = "{mqtt}"
                anonymous = "allow"
                [[listener]]
                address = "{mqtts}"
                anonymous = "allow"
                tls = true
                certificate = "gone.crt"
                key = "gone.key"
                [cluster]
                address = "{peers}"
                seeds = ["node-1={peers}", "node-2=no-such-node.invalid:2883", "node-3={silent}", "node-4={other}"]
                [limits]
                maximum_connections = 4000000000
                [storage]
                disk_reserve = "1000 TiB"
            "#
        );
        fs::write(&config, text)?;
        // Occupy the MQTT port, and put a listener that is not a Quartet node on a peer's port.
        let taken = TcpListener::bind(mqtt)?;
        let stranger = TcpListener::bind(other)?;
        let finished = quartet(["doctor", "--json", "--config", &config.display().to_string()]).await?;
        drop((taken, stranger));
        let findings: Vec<Value> = serde_json::from_str(&finished.expect_code(1)?.stdout)?;
        for (what, verdict, found, remedy) in [
            ("open files", "poor", "maximum_connections = 4000000000", "LimitNOFILE="),
            ("disk, room", "bad", "in reserve", "storage.disk_reserve"),
            ("listener.1.certificate", "bad", "gone.crt", "does not start"),
            ("listener.0.address", "bad", "is taken", "choose another port"),
            ("peer node-2", "bad", "no-such-node.invalid:2883 is not found", "DNS"),
            ("peer node-3", "poor", "refused", "start it"),
            ("peer node-4", "poor", "", "firewall"),
        ] {
            let said = said(&findings, what)?;
            ensure!(said.0 == verdict, "{what}: {said:?}");
            ensure!(said.1.contains(found) && said.2.contains(remedy), "{what}: {said:?}");
        }
        // The report also lists checks that passed, and the measured latency of synced writes.
        ensure!(said(&findings, "cluster.address")?.0 == "good", "{findings:?}");
        ensure!(said(&findings, "disk, synced writes")?.1.contains("99 of 100 within"), "{findings:?}");
        ensure!(said(&findings, "clock").is_ok() && !directory.path().join("data").exists(), "{findings:?}");
        Ok(())
    })
}

#[test]
fn root_checks_with_the_rights_of_the_nodes_user() -> Result<()> {
    story(LIMIT, async {
        const OWNER: u32 = 54_321;
        let (directory, loopback) = (tempfile::tempdir()?, Loopback::take()?);
        if directory.path().metadata()?.uid() != 0 {
            bail!("this test needs root");
        }
        let path = |name: &str| directory.path().join(name);
        let (mqtt, own) = (loopback.port(1883), loopback.port(2883));
        let text = format!(
            r#"
                node = {{ name = "a", data_dir = "data" }}
                listener = [{{ address = "{mqtt}", anonymous = "allow" }}]
                cluster = {{ address = "{own}", seeds = ["a={own}"] }}
                access.file = "rules"
                links.secrets = "secrets"
            "#
        );
        fs::create_dir(path("data"))?;
        fs::create_dir(path("secrets"))?;
        chown(path("data"), Some(OWNER), Some(OWNER))?;
        for (name, text) in [("quartet.toml", text.as_str()), ("rules", "default allow"), ("secrets/db", "x")]
        {
            fs::write(path(name), text)?;
        }
        for (name, mode) in [
            ("", 0o755),
            ("secrets", 0o755),
            ("quartet.toml", 0o644),
            ("rules", 0o640),
            ("secrets/db", 0o600),
        ] {
            fs::set_permissions(path(name), fs::Permissions::from_mode(mode))?;
        }
        let (config, _taken) = (path("quartet.toml").display().to_string(), TcpListener::bind(mqtt)?);
        let finished = quartet(["doctor", "--json", &config]).await?.expect_code(1)?;
        let findings: Vec<Value> = serde_json::from_str(&finished.stdout)?;
        for (what, verdict, found) in [
            ("user", "good", "checked as 54321"),
            ("configuration", "bad", "rules: user 54321 may not read it"),
            ("links.secrets", "poor", "secrets/db"),
            ("listener.0.address", "bad", &format!("(pid {})", std::process::id())),
        ] {
            let said = said(&findings, what)?;
            ensure!(said.0 == verdict && said.1.contains(found), "{what}: {said:?}");
        }
        let checked = quartet(["config", "check", &config]).await?.expect_code(0)?.stdout;
        ensure!(checked.starts_with("warning: as 54321") && !checked.contains("would start"), "{checked}");
        Ok(())
    })
}
