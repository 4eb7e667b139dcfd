//! Tests `quartet pub` with idempotency keys, and `quartet sub` with message ids.

use anyhow::{Result, ensure};
use quartet_tests::{Finished, LIMIT, quartet, story};

use crate::security::users::Plant;

async fn client(plant: &Plant, words: &str) -> Result<Finished> {
    let address = plant.cluster.address(1);
    quartet(format!("{words} -h {} -p {}", address.ip(), address.port()).split(' ')).await
}

#[test]
fn pub_with_a_key_publishes_once_and_sub_consumes_only_the_jobs_that_it_prints() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        plant.run("queue add jobs --filter jobs/# --attempts 1").await?;
        let publish = "pub -q 2 -t jobs/1 -m work --repeat 6 --idempotency-key order";
        client(&plant, publish).await?.expect_code(0)?;
        client(&plant, publish).await?.expect_code(0)?.says(&["6 of 6"])?;
        client(&plant, &format!("{publish} -V 311")).await?.expect_code(2)?;
        client(&plant, "pub -q 1 -t jobs/1 -m other --idempotency-key order-1")
            .await?
            .says(&["another payload"])?;
        client(&plant, "pub -i shop -q 1 -t $once/order-1/jobs/1 -m other").await?;
        plant.tries("why shop").await?.says(&["was used for another payload"])?;
        client(&plant, "pub -t jobs/1 -m work --idempotency-key order").await?.expect_code(2)?;

        let mut lines = std::collections::BTreeSet::new();
        for flags in ["-q 1", "-q 2", "-q 2 -c -i worker"].repeat(2) {
            let printed = client(&plant, &format!("sub -t $queue/jobs -C 1 --message-id {flags}"))
                .await?
                .expect_code(0)?
                .stdout;
            ensure!(
                printed.ends_with(" work\n") && printed.lines().count() == 1 && lines.insert(printed),
                "{lines:?}"
            );
        }
        plant.cluster.metric_becomes(0, "quartet_backlog_used_bytes", 0).await?;
        plant.cluster.metric_becomes(0, "quartet_work_queue_failed_jobs{work_queue=\"jobs\"}", 0).await
    })
}
