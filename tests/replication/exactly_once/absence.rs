//! The harness's proof that nothing more comes, on which the other tests rely: it finds a duplicate that comes late.

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, frame, story};

/// The log takes 400 ms for each entry, while PINGREQ is answered at once. So a short wait and a ping would find nothing.
#[test]
fn silence_finds_a_duplicate_behind_a_slow_log() -> Result<()> {
    story(LIMIT, async {
        let delay = tempfile::NamedTempFile::new()?;
        let environment = vec![("QUARTET_TEST_SYNC_DELAY".to_owned(), delay.path().display().to_string())];
        let options = ClusterOptions { nodes: 1, environment, ..ClusterOptions::default() };
        let cluster = Cluster::start_with(options).await?;
        let mut client = Client::connect(cluster.address(0), &Connect::clean(Version::V5, "twice")).await?;
        client.subscribe(1, &[("t", 0)]).await?;
        // With RETAIN, a QoS 0 message takes the log, and its publisher gets no answer.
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
