//! Loads that are typical of a fleet of devices: large messages, slow readers, and limits that have been reached.

use anyhow::{Result, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, LIMIT, Packet, Version, frame, story, until,
};

use crate::security::users::Plant;
use crate::storage::collectors::publish;

const FIRMWARE: usize = 8 << 20;

async fn retain(client: &mut Client, topic: &str, payload: impl AsRef<[u8]>) -> Result<u8> {
    client.send(&frame::publish_with(client.version(), topic, payload, 1, Some(1), false, true, &[])).await?;
    client.receive_ack(AckKind::PubAck, 1).await
}

async fn device(cluster: &Cluster, name: &str, filter: &str, qos: u8) -> Result<Client> {
    let mut device = Client::connect(cluster.address(0), &Connect::kept(Version::V311, name)).await?;
    device.subscribe(1, &[(filter, qos)]).await?;
    Ok(device)
}

#[test]
fn readers_share_a_payload_loaded_from_disk_and_wait_when_payload_memory_is_full() -> Result<()> {
    story(2 * LIMIT, async {
        let toml = "[limits]\nmemory_mark = \"320 MiB\"".to_owned();
        let mut cluster =
            Cluster::start_with(ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() }).await?;
        let mut backend = device(&cluster, "backend", "nothing", 1).await?;
        for model in 0..12 {
            retain(&mut backend, &format!("firmware/{model}"), vec![model; FIRMWARE]).await?;
        }
        cluster.node(0).signal(nix::sys::signal::Signal::SIGTERM)?;
        cluster.node(0).ended(LIMIT).await?;
        cluster.restart(0)?;
        cluster.serves().await?;
        // Payloads loaded from disk may use 80 MiB. That fits the firmware of eight models, however many devices download each one.
        let mut devices = Vec::new();
        for (number, model) in [0; 20].into_iter().chain(1..12).enumerate() {
            // Most devices use QoS 0, because then the node cannot free a payload's memory while a slow device is still reading it.
            let qos = u8::from(number < 10);
            devices.push((
                model,
                device(&cluster, &number.to_string(), &format!("firmware/{model}"), qos).await?,
            ));
        }
        cluster.metric_becomes(0, "quartet_payloads_waiting", 4).await?;
        // A reader at QoS 1 that has stalled for a second keeps its own part of the payload, a 32nd, so that the shared copy could go.
        let most = 8 * FIRMWARE + 10 * FIRMWARE / 32 + (1 << 20);
        let held = cluster.metric(0, "quartet_payload_memory_bytes").await?;
        ensure!(held < most as f64, "{held} bytes are in memory");
        // A client that waits for payload memory still gets PINGRESP and can be taken over. A smaller message does not have to wait.
        let (_, mut waiting) = devices.remove(30);
        waiting.ping().await?;
        let mut successor = Client::connect(cluster.address(0), &Connect::clean(Version::V311, "30")).await?;
        waiting.closed().await?;
        retain(&mut successor, "map", vec![0; 1 << 20]).await?;
        device(&cluster, "car", "map", 1).await?.take().await?;
        for (model, mut device) in devices {
            ensure!(device.take().await?.payload == vec![model; FIRMWARE]);
        }
        cluster.metric_becomes(0, "quartet_payload_memory_bytes", 0).await
    })
}

#[test]
fn inflight_messages_of_a_slow_reader_move_to_disk_and_arrive_without_any_puback() -> Result<()> {
    story(2 * LIMIT, async {
        let toml = "[storage]\nmessage_memory = \"32 MiB\"".to_owned();
        let cluster =
            Cluster::start_with(ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() }).await?;
        let (mut viewer, mut camera) =
            (device(&cluster, "viewer", "camera", 1).await?, device(&cluster, "camera", "nothing", 1).await?);
        for picture in 0..80 {
            camera.publish("camera", vec![picture; 500_000], 1, 1).await?;
        }
        until("the pictures are on disk", || async {
            Ok(cluster.metric(0, "quartet_message_memory_bytes").await? < 22e6)
        })
        .await?;
        for picture in 0..80 {
            ensure!(viewer.receive_publish().await?.payload == vec![picture; 500_000]);
        }
        Ok(())
    })
}

#[test]
fn retained_value_over_the_limit_waits_or_is_refused_and_at_qos_0_deletes_the_old_one() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        plant.run("settings set maximum_retained_bytes=20B maximum_retained_messages=2").await?;
        let mut new = plant.connect(0, &Connect::clean(Version::V5, "new").refused_when_full()).await?;
        let mut old = plant.connect(0, &Connect::clean(Version::V311, "old")).await?;
        retain(&mut new, "d/1", "online").await?;
        retain(&mut old, "d/2", "online").await?;
        ensure!(
            retain(&mut new, "$delayed/3600/d/1", "asleep").await? == 0,
            "it will replace a value of its size"
        );
        ensure!(retain(&mut new, "d/1", "offline for good").await? == 0x97);
        let offline = |qos, id| {
            frame::publish_with(Version::V311, "d/2", "offline for good", qos, id, false, true, &[])
        };
        old.send(&offline(0, None)).await?;
        old.send(&offline(1, Some(1))).await?;
        old.silence().await?;
        new.subscribe(1, &[("d/+", 1)]).await?;
        let kept = new.take().await?;
        ensure!(kept.topic == "d/1" && kept.payload == b"online", "{kept}");
        new.silence().await?;

        plant.run("settings set maximum_retained_bytes=1KiB").await?;
        old.receive_ack(AckKind::PubAck, 1).await?;
        old.subscribe(2, &[("d/2", 1)]).await?;
        let kept = old.take().await?;
        ensure!(kept.retain && kept.payload == b"offline for good", "{kept}");
        Ok(())
    })
}

#[test]
fn fleet_reconnecting_to_long_queues_does_not_load_all_messages_into_memory() -> Result<()> {
    story(4 * LIMIT, async {
        let toml = "[limits]\nmemory_mark = \"300 MiB\"".to_owned();
        let plant = Plant::start_with(ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() }).await?;
        plant.run("settings set queued_in_memory=8192").await?;
        plant.run("stream add all --filter notices --keep 7d").await?;
        for number in 0..=200 {
            device(&plant.cluster, &number.to_string(), "notices", 1).await?;
        }
        plant.cluster.until_left("200").await?;
        publish(&plant, (0..1000).map(|number| ("notices".to_owned(), number.to_string()))).await?;
        let mut devices = Vec::new();
        for number in 0..=200 {
            devices.push(plant.connect(0, &Connect::kept(Version::V311, number.to_string())).await?);
        }
        devices.push(device(&plant.cluster, "historian", "$stream/all@earliest/#", 1).await?);
        // The last two clients get every message, although the first 200 acknowledge nothing.
        for mut quick in devices.split_off(200) {
            for number in 0..1000 {
                ensure!(quick.take().await?.payload == number.to_string().as_bytes());
            }
        }
        let held = plant.cluster.metric(0, "quartet_inflight_messages").await?;
        ensure!(held < 180_000.0, "{held} of 200,000 copies are in memory");
        Ok(())
    })
}

#[test]
fn slow_downloads_give_their_memory_to_a_quick_one_and_still_arrive_whole() -> Result<()> {
    story(4 * LIMIT, async {
        let toml = "[limits]\nmemory_mark = \"320 MiB\"".to_owned();
        let cluster =
            Cluster::start_with(ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() }).await?;
        let mut backend = device(&cluster, "backend", "nothing", 1).await?;
        let image = Vec::from_iter(0..251_u8).repeat(FIRMWARE / 251);
        let mut devices = Vec::new();
        for number in 0..11 {
            devices.push(device(&cluster, &number.to_string(), &format!("image/{number}"), 1).await?);
        }
        for (number, device) in devices.iter_mut().enumerate() {
            backend.publish(&format!("image/{number}"), &image[number..], 1, 1).await?;
            backend.publish(&format!("image/{number}"), "install", 1, 1).await?;
            if number == 0 {
                device.send(&frame::pingreq()).await?;
            }
        }
        for (number, mut device) in devices.into_iter().enumerate().rev() {
            ensure!(device.take().await?.payload == image[number..]);
            if number == 0 {
                device.receive_where("PINGRESP", |packet| *packet == Packet::PingResp).await?;
            }
            ensure!(device.take().await?.payload == b"install");
        }
        Ok(())
    })
}
