//! `quartet init --add-node` on the files. `docs/production.md` and `two_years.py` run what it writes.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Result, ensure};
use quartet_tests::{Finished, LIMIT, quartet, story};

async fn init(into: &Path, flags: &str, code: i32) -> Result<Finished> {
    quartet(["init", "--into", &into.display().to_string()].into_iter().chain(flags.split(' ')))
        .await?
        .expect_code(code)
}

fn has(file: &Path, parts: &[&str]) -> Result<()> {
    let text = fs::read_to_string(file)?;
    for part in parts {
        ensure!(text.matches(part).count() == 1, "{} has {part:?} not just once:\n{text}", file.display());
    }
    Ok(())
}

#[test]
fn new_node_keeps_every_edit_and_every_address_of_another_machine() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let into = home.path().join("cluster");
        // The balancers are on the machine of the first node, and at an address that begins like its address.
        init(&into, "--node a=10.0.1.1 --node b=10.0.1.2 --node c=10.0.1.3 --balancer 10.0.1.1 --balancer 10.0.1.10 --host mqtt.example", 0).await?;
        let first = into.join("a/quartet.toml");
        let edited =
            format!("\u{feff}{}\n# Ours\n[limits]\nreceive_maximum = 7\n", fs::read_to_string(&first)?);
        fs::write(&first, edited.replace('\n', "\r\n"))?;
        fs::write(into.join("a/link-secrets/db"), "sesame")?;
        for (flags, words) in [
            ("--add-node b=10.0.1.9", "its own name"),
            ("--add-node d=10.0.1.4 --add-node e=10.0.1.2", "its own machine"),
            ("--add-node d=10.0.1.4@west", "no sites"),
            ("--add-node d", "NAME=ADDRESS"),
        ] {
            init(&into, flags, 1).await?.says(&[words])?;
            ensure!(!into.join("d").exists(), "{flags}");
        }
        // The second run finishes an interrupted one, and adds nothing twice.
        for _ in 0..2 {
            let said = init(&into, "--add-node d=10.0.1.4 --add-node e=e.example", 0).await?;
            said.says(&[
                "cluster add d 10.0.1.4:2883",
                "cluster add e e.example:2883",
                "10.0.1.10 sudo balancer+1/install",
            ])?;
        }
        let seeds = r#"["a=10.0.1.1:2883", "b=10.0.1.2:2883", "c=10.0.1.3:2883", "d=10.0.1.4:2883", "e=e.example:2883"]"#;
        for node in ["a", "b", "c", "d", "e"] {
            let file = into.join(node).join("quartet.toml");
            has(&file, &[seeds, &format!("name = \"{node}\"")])?;
            ensure!(
                fs::read_to_string(&file)?.matches(r#"trusted_proxies = ["10.0.1.1", "10.0.1.10"]"#).count()
                    == 2
            );
        }
        has(
            &into.join("d/quartet.toml"),
            &["10.0.1.4:8884", "10.0.1.4:9884", "# Ours", "receive_maximum = 7"],
        )?;
        has(&into.join("e/quartet.toml"), &["0.0.0.0:8084"])?;
        has(&into.join("e/link-secrets/db"), &["sesame"])?;
        ensure!(
            !into.join("d/a.key").exists()
                && fs::metadata(into.join("d/d.key"))?.permissions().mode() & 0o077 == 0
        );
        quartet(["cert", "show", &into.join("d/d.pem").display().to_string()])
            .await?
            .says(&["10.0.1.4", "mqtt.example"])?;
        for balancer in ["balancer", "balancer+1"] {
            has(
                &into.join(balancer).join("haproxy.cfg"),
                &["server d 10.0.1.4:8884", "server e e.example:8084"],
            )?;
        }
        has(&into.join("prometheus-targets.json"), &["10.0.1.1:9884", "10.0.1.4:9884", "e.example:9884"])
    })
}

#[test]
fn new_node_takes_the_role_of_its_site_and_containers_need_only_a_name() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let sites = home.path().join("sites");
        init(&sites, "--node a=10.0.1.1@east --standby s=10.0.2.1@west --host mqtt.example", 0).await?;
        init(&sites, "--add-node b=10.0.1.2", 1).await?.says(&["@east"])?;
        init(&sites, "--add-node b=10.0.1.2@east --add-node t=10.0.2.2@west", 0).await?;
        has(&sites.join("t/quartet.toml"), &["role = \"standby\"", "site = \"west\""])?;
        ensure!(!fs::read_to_string(sites.join("b/quartet.toml"))?.contains("standby"));

        let compose = home.path().join("compose");
        init(&compose, "--compose --host mqtt.example", 0).await?;
        init(&compose, "--add-node node-4 --add-node node-5", 0).await?.says(&["up -d node-4 node-5"])?;
        has(
            &compose.join("compose.yaml"),
            &["127.0.0.1:9888:9884", "./node-5:/etc", "volumes:\n  node-5:\n  node-4:\n"],
        )?;
        has(&compose.join("balancer/haproxy.cfg"), &["server node-5 node-5:8884"])?;
        ensure!(
            fs::metadata(compose.join("node-4/node-4.key"))?.permissions().mode() & 0o004 != 0,
            "a container reads it"
        );

        let pods = home.path().join("pods");
        init(&pods, "--kubernetes --host mqtt.example", 0).await?;
        init(&pods, "--add-node quartet-4", 1).await?.says(&["--add-node quartet-3"])?;
        for pod in ["quartet-3", "quartet-4"] {
            init(&pods, &format!("--add-node {pod}"), 0).await?;
        }
        has(
            &pods.join("kustomization.yaml"),
            &[
                "replicas: [{name: quartet, count: 5}]",
                "replicas",
                "certs/quartet-3.key",
                "certs/quartet-4.pem",
            ],
        )
    })
}
