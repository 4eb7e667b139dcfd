//! Tests the harness's `Client::silence`, which other tests use to assert that no further message arrives. It must detect a late duplicate.

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, frame, story};

/// Each log entry takes 400 ms to sync, while PINGREQ is answered at once. A check that only waited briefly and pinged would miss the
/// duplicate.
#[test]
fn silence_check_detects_a_duplicate_that_is_delayed_by_a_slow_log() -> Result<()> {
    story(LIMIT, async {
        let delay = tempfile::NamedTempFile::new()?;
        let environment = vec![("QUARTET_TEST_SYNC_DELAY".to_owned(), delay.path().display().to_string())];
        let options = ClusterOptions { nodes: 1, environment, ..ClusterOptions::default() };
        let cluster = Cluster::start_with(options).await?;
        let mut client = Client::connect(cluster.address(0), &Connect::clean(Version::V5, "twice")).await?;
        client.subscribe(1, &[("t", 0)]).await?;
        // With RETAIN, a QoS 0 message goes through the log, although its publisher gets no acknowledgement.
        let message = frame::publish_with(Version::V5, "t", "only once", 0, None, false, true, &[]);
        client.send(&message).await?;
        client.take().await?;
        client.silence().await?;

        std::fs::write(delay.path(), "400")?;
        client.send(&message).await?;
        let error = client.silence().await.err().context("the duplicate was not found")?;
        ensure!(error.to_string().starts_with("expected silence, got PUBLISH"), "{error:#}");
        Ok(())
    })
}
