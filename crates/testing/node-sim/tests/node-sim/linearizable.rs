//! A subscription holds on every node from its SUBACK on: a QoS 1 message through node C right after node A's SUBACK is
//! never missed, and nothing published after an UNSUBACK arrives.

use anyhow::{Context, Result, ensure};
use quartet_node_sim::faults::{Fault, lines};
use quartet_node_sim::stage::{machine, on_stage};
use quartet_node_sim::world::network::Line;
use quartet_tests::{Client, Connect, Version, frame, unique};

#[test]
fn a_message_right_after_suback_is_never_missed() {
    on_stage(1, "", async |cluster| -> Result<()> {
        let root = unique("linear");
        let marker = format!("{root}/marker");
        let mut subscriber =
            Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("s"))).await?;
        let mut publisher =
            Client::connect(cluster.address(2), &Connect::clean(Version::V5, unique("p"))).await?;
        subscriber.subscribe(1, &[(&marker, 1)]).await?;
        for round in 0..200 {
            // Each node in turn hears of entries later than the others.
            if round % 50 == 49 {
                let late = lines(&[0, 1, 2].map(machine), &[machine(round / 50 % 3)]);
                cluster.cluster().heal();
                cluster.cluster().inject(Fault::Lines(late, Line::delayed(10)));
            }
            let topic = format!("{root}/{round}");
            let codes = subscriber.subscribe(2, &[(&topic, 1)]).await?;
            ensure!(codes == [1], "round {round}: SUBACK codes {codes:02x?}");
            publisher.publish(&topic, "right after SUBACK", 1, 1).await?;
            let publish =
                subscriber.receive_publish().await.with_context(|| format!("missed in round {round}"))?;
            ensure!(publish.topic == topic, "round {round}: {publish}");
            subscriber.send(&frame::puback(publish.id.context("no identifier")?)).await?;

            subscriber.unsubscribe(3, &[&topic]).await?;
            publisher.publish(&topic, "right after UNSUBACK", 1, 2).await?;
            publisher.publish(&marker, "marker", 1, 3).await?;
            let publish = subscriber.receive_publish().await?;
            ensure!(publish.payload == b"marker", "round {round}: came after UNSUBACK: {publish}");
            subscriber.send(&frame::puback(publish.id.context("no identifier")?)).await?;
        }
        Ok(())
    })
}
