//! In a cluster formed by 0.3.0, streams, work queues and delayed messages become available only after `quartet cluster upgrade`. Existing
//! sessions keep their subscriptions and messages.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, story};

use super::{replace_all, start_all, upgrade};

#[test]
fn they_come_with_the_upgrade() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions::default())?;
        start_all(&mut cluster, "0.3.0").await?;
        let connect = async |cluster: &Cluster, node, id: &str| {
            Client::connect(cluster.address(node), &Connect::kept(Version::V5, id)).await
        };
        let run =
            async |cluster: &Cluster, words: &str| cluster.run(0, &Vec::from_iter(words.split(' '))).await;
        let adding =
            ["stream add plant --filter plant/# --keep 7d", "queue add jobs --filter plant/# --key topic"];
        let filters = [("$share/jobs/plant/#", 1), ("$stream/plant@earliest", 1)];
        ensure!(connect(&cluster, 1, "worker").await?.subscribe(1, &filters).await? == [1, 1]);
        run(&cluster, "stream list")
            .await?
            .expect_code(1)?
            .says(&[concat!("needs ", env!("CARGO_PKG_VERSION"))])?;
        replace_all(&mut cluster).await?;
        cluster.healthy().await?;
        for node in 0..3 {
            for words in adding {
                cluster
                    .run(node, &Vec::from_iter(words.split(' ')))
                    .await?
                    .expect_code(1)?
                    .says(&["upgrade"])?;
            }
            // At cluster version 3, `$stream/…` and `$queue/…` are ordinary filters and `$delayed/…` is rejected, as in 0.3.0.
            let mut client = connect(&cluster, node, "early").await?;
            ensure!(client.subscribe(1, &[("$stream/none", 1), ("$queue/none", 0)]).await? == [1, 0]);
            ensure!(client.publish("$delayed/1/plant/a", "refused", 1, 1).await.is_err());
        }
        let mut publisher = connect(&cluster, 0, "publisher").await?;
        publisher.publish("plant/a", "for the group", 1, 1).await?;
        upgrade(&cluster).await?;
        for words in adding {
            run(&cluster, words).await?.expect_code(0)?;
        }
        let mut worker = connect(&cluster, 2, "worker").await?;
        ensure!(worker.take().await?.payload == b"for the group");
        ensure!(worker.subscribe(1, &filters[..1]).await? == [1]);
        publisher.publish("$delayed/1/plant/a", "a job", 1, 1).await?;
        ensure!(worker.take().await?.payload == b"a job");
        worker.silence().await?;
        let mut reader = connect(&cluster, 0, "reader").await?;
        reader.subscribe(1, &filters[1..]).await?;
        ensure!(reader.take().await?.payload == b"a job");
        cluster.healthy().await
    })
}
