//! Tests the upgrade of a Sparkplug link of cluster version 5, whose filter matches data messages but not the births that define their metric
//! names.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, Connect, LIMIT, Version, story, unique, until};

use super::replace_all;
use super::stored::FIFTH;

/// Publishes a Sparkplug message with the sequence number `seq`. With a `name`, it is an NBIRTH that maps alias 1 to that name; with
/// `None`, an NDATA that uses alias 1.
async fn send(cluster: &Cluster, name: Option<char>, seq: u8) -> Result<()> {
    let (kind, metric) = name.map_or(("NDATA", "\x12\x04\x10\x01\x50\x07".to_owned()), |name| {
        ("NBIRTH", format!("\x12\x07\x0a\x01{name}\x10\x01\x20\x01"))
    });
    let mut edge = Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("edge"))).await?;
    edge.publish(&format!("spBv1.0/g/{kind}/n"), format!("{metric}\x18{}", char::from(seq)), 1, 1).await
}

async fn next_topic(cluster: &Cluster, seq: u8) -> Result<String> {
    let mut reader =
        Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("reader"))).await?;
    reader.subscribe(1, &[("tags/#", 1)]).await?;
    send(cluster, None, seq).await?;
    Ok(reader.take().await?.topic)
}

#[test]
fn upgraded_sparkplug_link_uses_the_latest_birth_and_detects_sequence_gaps() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = FIFTH.run_in_last_release().await?;
        let add = "link add tags --decode sparkplug --filter spBv1.0/g/NDATA/# --to local:// --topic tags/{.kind}/{.name}";
        let run = async |cluster: &Cluster, words: &str| {
            anyhow::Ok(cluster.run(0, &Vec::from_iter(words.split(' '))).await?.expect_code(0)?.stdout)
        };
        for words in ["settings set sparkplug_aware=true", add] {
            run(&cluster, words).await?;
        }
        for name in ['a', 'b'] {
            send(&cluster, Some(name), 0).await?;
        }
        ensure!(next_topic(&cluster, 1).await? == "tags/NDATA/b");
        ensure!(run(&cluster, "session show $link/tags").await?.matches("spBv1.0/g/+/#").count() < 2);

        replace_all(&mut cluster).await?;
        ensure!(next_topic(&cluster, 2).await? == "tags/NDATA/b");
        until("the link gets all messages of its edge nodes", || async {
            Ok(run(&cluster, "session show $link/tags").await?.matches("spBv1.0/g/+/#").count() == 2)
        })
        .await?;
        run(&cluster, add).await?;
        ensure!(next_topic(&cluster, 3).await? == "tags/NDATA/b");
        send(&cluster, None, 9).await?;
        send(&cluster, Some('c'), 0).await?;
        ensure!(next_topic(&cluster, 1).await? == "tags/NDATA/c");
        ensure!(run(&cluster, "link refused tags --all --json").await?.contains("a break in seq"));
        Ok(())
    })
}
