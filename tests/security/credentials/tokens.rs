//! Tokens as passwords: until they expire, and for the topics that they list.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Client, Connect, Version, frame, story, unique};
use serde_json::json;

use crate::security::credentials::{Known, LIMIT, SECRET, answer, signing};

/// A token of "ann" that expires in so many seconds.
pub(super) async fn token(seconds: i64) -> Result<String> {
    let claims = json!({
        "sub": "ann",
        "exp": i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs())? + seconds,
        "publish": ["up/%u", "up/%u/#"],
        "subscribe": ["down/#"],
    });
    signing(&["token", SECRET, &claims.to_string()]).await
}

#[test]
fn tokens_expire_and_their_topics_hold() -> Result<()> {
    story(LIMIT, async {
        let known = Known::start(1).await?;
        let address = known.cluster.address(0);
        let id = unique("token");
        let connect = |token: String| Connect::kept(Version::V5, &id).with_login("any", token);
        let mut client = Client::connect(address, &connect(token(600).await?)).await?;
        let codes = client.subscribe(1, &[("down/#", 1), ("up/#", 1)]).await?;
        ensure!(codes == [1, 0x87], "SUBACK {codes:02x?}");
        client.publish("up/ann/state", "1", 1, 2).await?;
        client.send(&frame::publish(Version::V5, "up/bob", "1", 1, Some(3), false)).await?;
        let code = client.receive_ack(AckKind::PubAck, 3).await?;
        ensure!(code == 0x87, "PUBACK 0x{code:02x} for another's topic");
        drop(client);

        // It is told when the time is over, and its session stays: with a new token it goes on.
        let mut client = Client::connect(address, &connect(token(3).await?)).await?;
        let code = client.closed_within(Duration::from_secs(60)).await?;
        ensure!(code == Some(0xa0), "ended with {code:02x?}");
        let client = Client::connect(address, &connect(token(600).await?)).await?;
        ensure!(client.session_present(), "its session is gone");

        let mut forged = token(600).await?;
        forged.replace_range(forged.len() - 4.., "AAAA");
        for password in [forged, token(-10).await?] {
            let code = answer(address, &connect(password)).await?;
            ensure!(code == 0x86, "answered with 0x{code:02x}");
        }
        Ok(())
    })
}

#[test]
fn a_worker_needs_all_topics_of_its_queue_in_its_token() -> Result<()> {
    story(LIMIT, async {
        let known = Known::start(1).await?;
        for (name, filter) in [("own", "down/jobs/#"), ("wide", "+/jobs/#")] {
            known.cluster.run(0, &["queue", "add", name, "--filter", filter]).await?.expect_code(0)?;
        }
        let connect = Connect::clean(Version::V5, "worker").with_login("any", token(600).await?);
        let filters = ["$queue/own", "$queue/wide", "$queue/wide/+/jobs/#", "$share/wide/+/jobs/#"];
        let mut worker = Client::connect(known.cluster.address(0), &connect).await?;
        let codes = worker.subscribe(1, &filters.map(|filter| (filter, 1))).await?;
        ensure!(codes == [1, 0x87, 0x87, 0x87], "SUBACK {codes:02x?}");
        Ok(())
    })
}
