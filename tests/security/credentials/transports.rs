//! Every credential over every transport, by paho: TCP and WebSocket, each with TLS and without.

use anyhow::Result;
use quartet_tests::{Authority, story};

use crate::security::credentials::tokens::token;
use crate::security::credentials::{Known, LIMIT, paho};

/// The ports of the TLS listeners. They can be fixed, because each test cluster has its own loopback address.
const TLS: u16 = 8883;
const WSS: u16 = 8443;

#[test]
fn each_kind_of_credential_works_over_tcp_tls_and_websocket() -> Result<()> {
    story(LIMIT, async {
        let mut known = Known::start(1).await?;
        let cluster = &mut known.cluster;
        let host = cluster.address(0).ip().to_string();
        let authority = Authority::new(cluster.directory().join("authority")).await?;
        let server = authority.issue("server", "/CN=node", &format!("IP:{host}")).await?;
        let ann = authority.issue("ann", "/CN=ann", "").await?;
        let trusted = authority.certificate();
        cluster.kill(0)?;
        for (port, protocol) in [(TLS, "mqtt"), (WSS, "websocket")] {
            let listener = format!(
                "[[listener]]\naddress = \"{host}:{port}\"\nprotocol = \"{protocol}\"\ntls = true\n\
                 certificate = {:?}\nkey = {:?}\nclient_certificate = \"optional\"\nclient_authority = {trusted:?}\n",
                server.certificate, server.key,
            );
            cluster.configure(0, &listener)?;
        }
        cluster.restart(0)?;
        cluster.serves().await?;

        let ports = [cluster.address(0).port(), cluster.websocket_address(0).port(), TLS, WSS];
        let mut arguments = vec![host, token(600).await?];
        arguments.extend([trusted, ann.certificate, ann.key].map(|file| file.display().to_string()));
        arguments.extend(ports.map(|port| port.to_string()));
        paho("transports.py", &arguments).await
    })
}
