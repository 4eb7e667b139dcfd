//! What all links of a node make of their messages has one bound, however many wait for their targets.

use anyhow::{Result, ensure};
use quartet_tests::{Connect, LIMIT, Version, story, until};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

use crate::admin::apply::{apply, one_node};

/// With their 15 MB each, they would take 600 MB.
const LINKS: usize = 40;

/// At most so many of them get room.
const WITH_ROOM: usize = 5;

/// Accepts connections, says `greeting`, and never reads.
async fn deaf_server(greeting: &'static [u8]) -> Result<std::net::SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        let mut open = Vec::new();
        while let Ok((mut socket, _)) = listener.accept().await {
            socket.write_all(greeting).await.ok();
            open.push(socket);
        }
    });
    Ok(address)
}

#[test]
fn links_to_deaf_targets_share_one_bound_and_hold_up_no_small_message() -> Result<()> {
    const CONNACK: &[u8] = &[0x20, 3, 0, 0, 0];
    story(LIMIT, async {
        for (scheme, greeting) in [("http", &[][..]), ("mqtt", CONNACK)] {
            let plant = one_node().await?;
            let address = deaf_server(greeting).await?;
            let mut file =
                "links.small = { to = 'local://', filters = ['small'], topic = 'copy' }\n".to_owned();
            for link in 0..LINKS {
                let options = r#"filters = ['large'], body = '"x" * 15000000'"#;
                file += &format!("links.l{link} = {{ to = '{scheme}://{address}', {options} }}\n");
            }
            apply(&plant, &file, "", 0).await?;
            let mut client = plant.connect(0, &Connect::clean(Version::V5, "client")).await?;
            client.subscribe(1, &[("copy", 1)]).await?;
            client.publish("large", "1", 1, 2).await?;
            let used = async || plant.cluster.metric(0, "quartet_memory_used_bytes").await;
            until("the room is taken", async || Ok(used().await? > 64e6)).await?;
            // Until then the links' one thread computes their outputs, which takes long on a busy machine.
            until("the other links wait for room", async || {
                let listed = plant.cluster.run(0, &["link", "list", "--json"]).await?.stdout;
                Ok(listed.matches("it waits for memory").count() >= LINKS - WITH_ROOM)
            })
            .await?;
            for id in 3..20 {
                client.publish("small", "1", 1, id).await?;
                client.take().await?;
                let bytes = used().await?;
                ensure!(bytes < 300e6, "{scheme}: the node takes {bytes} bytes");
            }
        }
        Ok(())
    })
}
