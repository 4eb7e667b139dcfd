//! In a cluster formed by 0.3.0, a new work queue takes over the members and the messages of a shared subscription.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, LIMIT, Version, story};

use super::handshakes::for_ever;
use super::replace_all;
use super::stored::THIRD;
use crate::storage::backlog_operator::run;

#[test]
fn they_come_with_the_upgrade() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = THIRD.run_in_last_release().await?;
        let connect = async |cluster: &Cluster, id: &str| {
            Client::connect(cluster.address(0), &for_ever(Version::V5, id)).await
        };
        // At cluster version 3, `$stream/…` is an ordinary filter.
        let filters = [("$share/jobs/plant/#", 1), ("$stream/plant@earliest", 1)];
        ensure!(connect(&cluster, "worker").await?.subscribe(1, &filters).await? == [1, 1]);
        cluster.until_left("worker").await?;
        connect(&cluster, "publisher").await?.publish("plant/a", "for the group", 1, 1).await?;

        replace_all(&mut cluster).await?;
        run(&cluster, "stream add plant --filter plant/# --keep 7d", 0).await?;
        run(&cluster, "queue add jobs --filter plant/# --key topic", 0).await?;
        let mut worker = connect(&cluster, "worker").await?;
        ensure!(worker.take().await?.payload == b"for the group");
        ensure!(worker.subscribe(1, &filters[..1]).await? == [1]);
        connect(&cluster, "publisher").await?.publish("$delayed/1/plant/a", "a job", 1, 1).await?;
        ensure!(worker.take().await?.payload == b"a job");
        worker.silence().await?;
        let mut reader = connect(&cluster, "reader").await?;
        reader.subscribe(1, &filters[1..]).await?;
        ensure!(reader.take().await?.payload == b"a job");
        cluster.healthy().await
    })
}
