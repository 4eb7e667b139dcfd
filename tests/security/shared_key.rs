//! A cluster port without TLS admits only those who prove the shared key.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use quartet_admin::Address;
use quartet_admin::nodes::GetNode;
use quartet_tests::{Cluster, ClusterOptions, LIMIT, quartet, story, until};

const KEY: &str = "the key of this cluster, and of no other\n";
const OTHER_KEY: &str = "another key, which is just as long as that\n";

fn write_key(path: &Path, key: &str, mode: u32) -> Result<String> {
    fs::write(path, key)?;
    fs::set_permissions(path, Permissions::from_mode(mode))?;
    Ok(path.display().to_string())
}

fn key_of(cluster: &Cluster, node: usize) -> PathBuf {
    cluster.node_directory(node).join("cluster-port.key")
}

#[test]
fn commands_need_the_key_and_find_it_through_the_configuration() -> Result<()> {
    story(LIMIT, async {
        let toml = "shared_key = \"made-by-the-node\"".to_owned();
        let cluster =
            Cluster::start_with(ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() }).await?;
        let made = cluster.node_directory(0).join("made-by-the-node");
        ensure!(fs::metadata(&made)?.permissions().mode() & 0o777 == 0o600);
        let add = async |flags: &[&str]| cluster.run(0, &[&["user", "add", "mine"], flags].concat()).await;

        add(&[]).await?.expect_code(1)?.says(&["asks for its shared key", "--shared-key FILE"])?;
        let copy = cluster.directory().join("copy");
        let file = write_key(&copy, OTHER_KEY, 0o600)?;
        add(&["--shared-key", &file]).await?.expect_code(1)?.says(&["asks for its shared key"])?;
        write_key(&copy, &fs::read_to_string(&made)?, 0o644)?;
        add(&["--shared-key", &file]).await?.expect_code(1)?.says(&["chmod o-rw"])?;
        let unproved = Address::plain(cluster.any_peer()?).ask(GetNode {}).await;
        ensure!(unproved.is_err(), "a caller without proof is answered");
        cluster.logs(0, &["does not prove the shared key"]).await?;

        write_key(&copy, &fs::read_to_string(&made)?, 0o640)?;
        add(&["--shared-key", &file]).await?.expect_code(0)?;
        let config = cluster.node_directory(0).join("quartet.toml").display().to_string();
        quartet(["user", "list", "--config", &config]).await?.expect_code(0)?.says(&["mine"])?;
        ensure!(!cluster.log(0)?.contains(fs::read_to_string(&made)?.trim()), "the key is in the log");
        Ok(())
    })
}

#[test]
fn seeds_with_different_keys_form_a_cluster_once_the_key_is_copied() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 2, ..ClusterOptions::default() })?;
        let file = write_key(&key_of(&cluster, 0), KEY, 0o600)?;
        write_key(&key_of(&cluster, 1), OTHER_KEY, 0o600)?;
        (0..2).try_for_each(|node| cluster.restart(node))?;
        cluster.logs(0, &["no connection to node-2", "another shared key", &file]).await?;
        for node in 0..2 {
            let unproved = Address::plain(cluster.peer_address(node).to_string()).ask(GetNode {}).await;
            ensure!(unproved.is_err(), "an empty node answers a caller without proof");
        }
        ensure!(!cluster.log(1)?.contains("now belongs to"), "the other key has formatted it");

        write_key(&key_of(&cluster, 1), KEY, 0o600)?;
        cluster.serves().await?;
        until("the cluster is healthy", async || {
            Ok(cluster.run(1, &["status", "--shared-key", &file]).await?.code == Some(0))
        })
        .await
    })
}

#[test]
fn node_does_not_start_with_a_key_that_others_can_read() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 1, ..ClusterOptions::default() })?;
        let file = write_key(&key_of(&cluster, 0), KEY, 0o604)?;
        cluster.restart(0)?;
        let said = cluster.fails(0).await?;
        ensure!(said.contains(&file) && said.contains("chmod o-rw"), "{said}");
        Ok(())
    })
}

#[test]
fn node_whose_home_is_its_data_directory_keeps_its_key_there() -> Result<()> {
    story(LIMIT, async {
        // As in the image, where the home directory is the data directory.
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 1, ..ClusterOptions::default() })?;
        let data = cluster.data_directory(0);
        fs::create_dir(&data)?;
        cluster.node(0).set_environment(vec![("HOME".to_owned(), data.display().to_string())]);
        let config = cluster.node_directory(0).join("quartet.toml").display().to_string();
        let mut keys = Vec::new();
        for name in ["before", "after"] {
            cluster.restart_all().await?;
            quartet(["user", "add", name, "--config", &config]).await?.expect_code(0)?;
            cluster.run(0, &["user", "list"]).await?.expect_code(1)?.says(&["asks for its shared key"])?;
            keys.push(fs::read(data.join(".quartet.key"))?);
            cluster.kill(0)?;
        }
        ensure!(keys[0] == keys[1], "a restart has changed the key");
        Ok(())
    })
}
