//! Tests that an ACL file is enforced from the very first client: in a new cluster (even if only one node configures it), after a restart,
//! and on a joining node. An invalid file prevents startup, or on a running node leaves the current ACL in force.

use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, LIMIT, Version, frame, quartet, story, unique, until,
};
use tokio::task::JoinHandle;

const NAMES_IT: &str = "[access]\nfile = \"acl\"\n";

/// A client that tries to publish at one address again and again, beginning before the port is open.
struct Knocking {
    refused: Arc<AtomicU64>,
    admitted: Arc<AtomicU64>,
    task: JoinHandle<()>,
}

impl Knocking {
    fn at(address: SocketAddr, topic: &'static str) -> Self {
        let (refused, admitted) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
        let counts = (Arc::clone(&refused), Arc::clone(&admitted));
        let task = tokio::spawn(async move {
            loop {
                match tokio::time::timeout(Duration::from_secs(5), publish(address, topic)).await {
                    Ok(Ok(code)) if code >= 0x80 => counts.0.fetch_add(1, Ordering::Relaxed),
                    Ok(Ok(_)) => counts.1.fetch_add(1, Ordering::Relaxed),
                    // The port is not open yet, or the node does not serve.
                    Ok(Err(_)) | Err(_) => 0,
                };
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        });
        Self { refused, admitted, task }
    }

    /// Waits until the ACL has denied one of this client's messages, and checks that none was ever accepted.
    async fn expect_never_let_in(self) -> Result<()> {
        until("a list refuses", || async { Ok(self.refused.load(Ordering::Relaxed) > 0) }).await?;
        self.task.abort();
        let admitted = self.admitted.load(Ordering::Relaxed);
        ensure!(admitted == 0, "let in {admitted} times");
        Ok(())
    }
}

/// Publishes one message at QoS 1 and returns the code of its PUBACK.
async fn publish(address: SocketAddr, topic: &str) -> Result<u8> {
    let mut client = Client::connect_once(address, &Connect::clean(Version::V5, unique("knocking"))).await?;
    client.send(&frame::publish(Version::V5, topic, "", 1, Some(1), false)).await?;
    client.receive_ack(AckKind::PubAck, 1).await
}

#[test]
fn no_client_is_served_before_the_acl_file_is_in_force() -> Result<()> {
    story(LIMIT, async {
        let options = ClusterOptions { nodes: 3, joining: 1, ..ClusterOptions::default() };
        let mut cluster = Cluster::prepare(&options)?;
        let file = |node: usize, cluster: &Cluster| cluster.node_directory(node).join("acl");
        // Only the middle one of the three seed nodes configures the ACL file.
        cluster.configure(1, NAMES_IT)?;
        fs::write(file(1, &cluster), "allow everyone all first/#\n")?;
        let knocking: Vec<Knocking> =
            (0..3).map(|node| Knocking::at(cluster.address(node), "second/x")).collect();
        for node in 0..3 {
            cluster.restart(node)?;
        }
        cluster.serves().await?;
        for one in knocking {
            one.expect_never_let_in().await?;
        }
        ensure!(publish(cluster.address(0), "first/x").await? < 0x80);

        // The file has changed while its node was down: the node applies the new list from its first client on.
        cluster.kill(1)?;
        fs::write(file(1, &cluster), "allow everyone all second/#\n")?;
        let knocking = Knocking::at(cluster.address(1), "first/x");
        cluster.restart(1)?;
        knocking.expect_never_let_in().await?;

        // A joining node's ACL file does not replace the cluster's ACL. Only a later edit of that file does.
        cluster.configure(3, NAMES_IT)?;
        fs::write(file(3, &cluster), "allow everyone all first/#\n")?;
        let knocking = Knocking::at(cluster.address(3), "first/x");
        cluster.add(3).await?.expect_code(0)?;
        knocking.expect_never_let_in().await?;
        cluster.run(3, &["status"]).await?.says(&["its access.file differs"])?;
        fs::write(file(3, &cluster), "allow everyone all third/#\n")?;
        until("the edit is in force", || async { Ok(publish(cluster.address(1), "third/x").await? < 0x80) })
            .await?;

        // A restart does not reapply the node's unchanged ACL file, although another node's file has since replaced those rules.
        cluster.kill(1)?;
        cluster.restart(1)?;
        cluster.node_serves(1).await?;
        ensure!(publish(cluster.address(1), "third/x").await? < 0x80);
        ensure!(publish(cluster.address(1), "second/x").await? >= 0x80);
        Ok(())
    })
}

#[test]
fn unusable_acl_file_prevents_startup_and_on_reload_keeps_the_current_acl() -> Result<()> {
    story(LIMIT, async {
        let options = ClusterOptions { nodes: 1, toml: NAMES_IT.to_owned(), ..ClusterOptions::default() };
        let mut cluster = Cluster::prepare(&options)?;
        let file = cluster.node_directory(0).join("acl");
        let config = cluster.node_directory(0).join("quartet.toml").display().to_string();
        let faults: [(Option<&[u8]>, &str); 4] = [
            (None, "acl: there is no such file"),
            (Some(b""), "acl:1:1: the list says nothing"),
            (Some(b"allow everyone all a/#\nallow user ann all a/#/b\n"), "acl:2:20: "),
            (Some(b"allow everyone all M\xfcller/#\n"), "acl:1: it is not UTF-8"),
        ];
        for (text, said) in faults {
            if let Some(text) = text {
                fs::write(&file, text)?;
            }
            for command in [&["config", "check"][..], &["server"]] {
                let arguments = command.iter().copied().chain(["--config", &config]);
                let ended = quartet(arguments).await?.expect_code(1)?;
                ensure!(ended.stderr.contains(said) && ended.stderr.lines().count() == 1, "{ended:?}");
                ensure!(ended.stderr.contains("access.file"), "{ended:?}");
            }
            ensure!(!cluster.data_directory(0).join("raft-log").exists(), "something was begun");
        }

        // A file saved on Windows, with a byte order mark and CRLF line endings, is accepted.
        fs::write(&file, "\u{feff}user ann\r\ntopic\tread\ta/#\r\n")?;
        cluster.restart(0)?;
        cluster.serves().await?;
        ensure!(publish(cluster.address(0), "a/x").await? >= 0x80);
        let peer = cluster.peer_address(0).to_string();
        for text in [Some(""), None] {
            match text {
                Some(text) => fs::write(&file, text)?,
                None => fs::remove_file(&file)?,
            }
            let reloaded =
                quartet(["reload", &Cluster::name(0), "--address", &peer]).await?.expect_code(1)?;
            ensure!(reloaded.stderr.contains("access.file"), "{reloaded:?}");
        }
        cluster
            .logs(0, &["acl: there is no such file; write it, or fix the path; the list in force stays"])
            .await?;
        ensure!(publish(cluster.address(0), "a/x").await? >= 0x80, "the list is gone with its file");

        // The node does not restart while its ACL file is missing, even though the cluster has an ACL.
        cluster.kill(0)?;
        let ended = quartet(["server", "--config", &config]).await?.expect_code(1)?;
        ensure!(ended.stderr.contains("acl: there is no such file"), "{ended:?}");

        // An operator's ACL change that is newer than the file's last edit survives a restart.
        fs::write(&file, "user ann\ntopic\tread\ta/#\n")?;
        cluster.restart(0)?;
        cluster.serves().await?;
        quartet(["acl", "clear", "--force", "--address", &peer]).await?.expect_code(0)?;
        ensure!(publish(cluster.address(0), "a/x").await? < 0x80);
        cluster.kill(0)?;
        cluster.restart(0)?;
        cluster.serves().await?;
        ensure!(
            publish(cluster.address(0), "a/x").await? < 0x80,
            "a restart took back what an operator has done"
        );
        Ok(())
    })
}

#[test]
fn first_configured_acl_file_replaces_an_acl_loaded_by_command() -> Result<()> {
    story(LIMIT, async {
        let mut cluster =
            Cluster::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        let file = cluster.node_directory(0).join("acl");
        fs::write(&file, "allow everyone all loaded/#\n")?;
        cluster.run(0, &["acl", "load", &file.display().to_string()]).await?.expect_code(0)?;
        ensure!(publish(cluster.address(0), "written/x").await? >= 0x80);
        cluster.kill(0)?;
        cluster.configure(0, NAMES_IT)?;
        fs::write(&file, "allow everyone all written/#\n")?;
        cluster.restart_all().await?;
        ensure!(publish(cluster.address(0), "written/x").await? < 0x80, "the file is ignored");
        Ok(())
    })
}

#[test]
fn edited_acl_file_undoes_no_later_denial_and_follows_the_plan() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 1, ..ClusterOptions::default() })?;
        let [file, later] = ["acl", "later"].map(|name| cluster.node_directory(0).join(name));
        let (open, denial) = ("allow everyone all #\n", "deny everyone all secret\n");
        cluster.configure(0, NAMES_IT)?;
        fs::write(&file, open)?;
        cluster.restart_all().await?;
        fs::write(&later, [open, denial].concat())?;
        cluster.run(0, &["acl", "load", &later.display().to_string()]).await?.expect_code(0)?;
        fs::write(&file, [open, "# a comment"].concat())?;
        cluster.logs(0, &["changes no rule"]).await?;
        ensure!(publish(cluster.address(0), "secret").await? >= 0x80);

        fs::write(&file, [open, "deny everyone all other\n"].concat())?;
        let forcing = format!("quartet acl load {} --force", file.display());
        let has_alarm = async |cause: &str| {
            let status = cluster.run(0, &["status", "--json"]).await?.json()?["troubles"].to_string();
            anyhow::Ok(status.contains(cause) && status.contains(&forcing))
        };
        until("the edit is refused", || has_alarm("the owner of the ACL is operators")).await?;
        ensure!(publish(cluster.address(0), "secret").await? >= 0x80);

        fs::copy(&later, &file)?;
        until("the file owns the ACL again", || async {
            Ok(cluster.run(0, &["acl", "show", "--json"]).await?.json()?["owner"] == "access.file")
        })
        .await?;
        crate::storage::backlog_operator::leave(&cluster, &Connect::kept(Version::V5, "away"), "orders")
            .await?;
        ensure!(publish(cluster.address(0), "orders").await? < 0x80);
        fs::write(&file, ["allow everyone all order\n", denial].concat())?;
        cluster.logs(0, &["denies 1 message", "the list in force stays"]).await?;
        ensure!(publish(cluster.address(0), "orders").await? < 0x80);
        until("the status has the command", || has_alarm("denies")).await?;
        cluster.run(0, &["acl", "load", &file.display().to_string(), "--force"]).await?.expect_code(0)?;
        ensure!(publish(cluster.address(0), "orders").await? >= 0x80);
        until("the alarm has ended", || async { Ok(!has_alarm("").await?) }).await
    })
}

#[test]
fn file_of_one_node_undoes_no_denial_of_another() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions::default())?;
        let files = [0, 1].map(|node| cluster.node_directory(node).join("acl"));
        let open = "allow everyone all #\n";
        for (node, file) in files.iter().enumerate() {
            cluster.configure(node, NAMES_IT)?;
            fs::write(file, open)?;
        }
        cluster.restart_all().await?;
        fs::write(&files[0], [open, "deny everyone all secret\n"].concat())?;
        until("the edit is in force", || async {
            Ok(cluster.run(1, &["acl", "show"]).await?.stdout.contains("secret"))
        })
        .await?;
        fs::write(&files[1], [open, "deny everyone all other\n"].concat())?;
        cluster.logs(1, &["has fallen behind"]).await?;
        ensure!(publish(cluster.address(1), "secret").await? >= 0x80);
        Ok(())
    })
}

#[test]
fn comment_in_an_outdated_acl_file_undoes_no_later_permission() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 1, ..ClusterOptions::default() })?;
        let [file, later] = ["acl", "later"].map(|name| cluster.node_directory(0).join(name));
        let first = "allow everyone all first\n";
        cluster.configure(0, NAMES_IT)?;
        fs::write(&file, first)?;
        cluster.restart_all().await?;
        fs::write(&later, [first, "allow everyone all later\n"].concat())?;
        cluster.run(0, &["acl", "load", &later.display().to_string()]).await?.expect_code(0)?;
        fs::write(&file, [first, "# a comment"].concat())?;
        cluster.logs(0, &["changes no rule"]).await?;
        ensure!(publish(cluster.address(0), "later").await? < 0x80);

        cluster.kill(0)?;
        fs::write(&file, [first, "# another comment"].concat())?;
        cluster.restart_all().await?;
        ensure!(publish(cluster.address(0), "later").await? < 0x80);
        Ok(())
    })
}
