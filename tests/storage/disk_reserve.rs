//! A node is short of disk: the cluster holds or refuses everything that makes its state grow, loses nothing, keeps all
//! connections, and recovers when there is room again.
//!
//! The free disk space is simulated: all nodes read it from the file that `QUARTET_TEST_DISK_ROOM` names.

use anyhow::{Result, ensure};
use quartet_tests::{
    AckKind, BOTH, Client, Cluster, ClusterOptions, Connect, Event, LIMIT, SOON, Subscriber, Version, frame,
    http, story, unique, until,
};

const QUOTA_EXCEEDED: u8 = 0x97;

const MUCH: &str = "1000000000";
const LITTLE: &str = "1000";

async fn publish(client: &mut Client, topic: &str, payload: &str, qos: u8, id: u16) -> Result<u8> {
    client.send(&frame::publish(Version::V5, topic, payload, qos, Some(id), false)).await?;
    let kind = if qos == 1 { AckKind::PubAck } else { AckKind::PubRec };
    client.receive_ack(kind, id).await
}

async fn each_says(cluster: &Cluster, what: &str) -> Result<()> {
    for node in 0..cluster.size() {
        cluster.logs(node, &[what]).await?;
    }
    Ok(())
}

#[test]
fn cluster_short_of_disk_takes_no_new_data_and_recovers_without_loss() -> Result<()> {
    story(LIMIT, async {
        let room = tempfile::NamedTempFile::new()?;
        std::fs::write(room.path(), MUCH)?;
        let environment = vec![("QUARTET_TEST_DISK_ROOM".to_owned(), room.path().display().to_string())];
        let toml = "[storage]\ndisk_reserve = \"1 MiB\"\n".to_owned();
        let cluster =
            Cluster::start_with(ClusterOptions { toml, environment, ..ClusterOptions::default() }).await?;
        let topic = unique("t");
        let mut subscriber = Subscriber::new(Connect::kept(Version::V5, unique("subscriber")));
        subscriber.join(cluster.address(1)).await?;
        subscriber.subscribe(&topic, 2).await?;
        let hasty = Connect::kept(Version::V5, unique("new")).refused_when_full();
        let mut new = Client::connect(cluster.address(0), &hasty).await?;
        let mut patient = Vec::new();
        for version in BOTH {
            patient.push(
                Client::connect(cluster.address(2), &Connect::clean(version, unique("patient"))).await?,
            );
        }
        ensure!(publish(&mut new, &topic, "1", 2, 1).await? < 0x80);

        std::fs::write(room.path(), LITTLE)?;
        each_says(&cluster, "the cluster is short of disk").await?;
        cluster.command(&["status"]).await?.expect_code(1)?.says(&["short of disk: node-", "degraded: "])?;
        // The node stays ready, so that load balancers let subscribers resume their sessions and free disk space.
        until("it is ready", || async {
            Ok(http::get(cluster.http_address(0), "/readyz").await?.status == 200)
        })
        .await?;

        // Open handshakes are finished; a client that has asked for refusals gets them, and can repeat its messages later.
        ensure!(publish(&mut new, &topic, "1", 2, 1).await? < 0x80, "an open handshake was torn");
        new.send(&frame::pubrel(1)).await?;
        new.receive_ack(AckKind::PubComp, 1).await?;
        ensure!(publish(&mut new, &topic, "2", 2, 2).await? == QUOTA_EXCEEDED);
        ensure!(new.subscribe(3, &[("more", 1)]).await? == [QUOTA_EXCEEDED]);
        let mut stranger = Client::open(cluster.address(0), Version::V5, "stranger").await?;
        stranger.send(&Connect::clean(Version::V5, unique("stranger")).bytes()).await?;
        // A new session is rejected by closing the socket, because many clients never retry after a CONNACK with an error.
        ensure!(stranger.next(SOON).await? == Event::Closed, "a new session was answered");
        // Other publishers wait, at either version, and are still heard.
        for client in &mut patient {
            client.send(&frame::publish(client.version(), &topic, "held", 1, Some(1), false)).await?;
            client.silence().await?;
        }

        std::fs::write(room.path(), MUCH)?;
        for client in &mut patient {
            ensure!(client.receive_ack(AckKind::PubAck, 1).await? == 0);
        }
        each_says(&cluster, "the cluster has room on its disks again").await?;
        cluster.command(&["status"]).await?.expect_code(0)?;
        ensure!(publish(&mut new, &topic, "2", 2, 2).await? < 0x80);
        subscriber.drain(4).await?;
        let mut came: Vec<_> =
            subscriber.delivered().iter().map(|delivery| delivery.payload.clone()).collect();
        came.sort();
        ensure!(came == [b"1".to_vec(), b"2".to_vec(), b"held".to_vec(), b"held".to_vec()], "{came:?}");
        Ok(())
    })
}
