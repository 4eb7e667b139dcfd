//! A simulated MQTT client (a device), and helpers that connect it to Mosquitto or to the imported node.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use anyhow::Result;
use quartet_tests::{
    Client, Connect, Issued, Packet, Publish, Tunnel, TunnelOptions, Version, frame, is_lost,
};

use crate::admin::import::stage::Stage;

/// The common names of the devices' certificates.
pub(super) const CERTIFIED: [&str; 2] = ["ann", "press"];

#[derive(Clone, Debug)]
pub(super) struct Device {
    pub(super) port: u16,
    pub(super) is_tls: bool,
    /// Whether the listener that the device connects to has a `mount_point`.
    pub(super) is_mounted: bool,
    pub(super) version: Version,
    pub(super) id: &'static str,
    pub(super) user: Option<&'static str>,
    pub(super) password: Option<&'static str>,
    pub(super) certificate: Option<&'static str>,
    /// The topic of the device's will.
    pub(super) will: &'static str,
    /// The topic filters that the device subscribes to. They do not overlap.
    pub(super) filters: Vec<String>,
}

impl Device {
    /// The device's CONNECT packet, with a clean session and no will.
    pub(super) fn connect(&self) -> Connect {
        let (user_name, password) = (self.user.map(Into::into), self.password.map(Into::into));
        Connect { user_name, password, keep_alive: 100, ..Connect::clean(self.version, self.id) }
    }
}

/// One of the two brokers being compared: Mosquitto or the imported Quartet node.
pub(super) struct Broker {
    host: IpAddr,
    /// The TLS tunnels that devices connect through, one for each pair of listener port and client certificate.
    tunnels: BTreeMap<(u16, Option<&'static str>), Tunnel>,
}

impl Broker {
    /// Opens the TLS tunnels that `devices` need to reach the broker at `host`. The tunnels listen on the address `spare`.
    pub(super) async fn new(stage: &Stage, host: IpAddr, spare: IpAddr, devices: &[Device]) -> Result<Self> {
        let (mut tunnels, authority) = (BTreeMap::new(), stage.file("authority.crt"));
        for (device, port) in devices.iter().filter(|device| device.is_tls).zip(7000..) {
            let key = (device.port, device.certificate);
            if tunnels.contains_key(&key) {
                continue;
            }
            let file = |name, ending| stage.file(&format!("{name}.{ending}"));
            let issued = device
                .certificate
                .map(|name| Issued { certificate: file(name, "crt"), key: file(name, "key") });
            let options = TunnelOptions { certificate: issued.as_ref(), ..TunnelOptions::new(&authority) };
            tunnels
                .insert(key, Tunnel::open((spare, port).into(), (host, device.port).into(), options).await?);
        }
        Ok(Self { host, tunnels })
    }

    /// Tries to connect the device. The inner result is the connection with its CONNACK, or the code of the rejection, or `Err(None)` if no
    /// CONNACK came.
    pub(super) async fn admit(
        &self,
        device: &Device,
        connect: &Connect,
    ) -> Result<Result<(Client, Packet), Option<u8>>> {
        let tunnel = self.tunnels.get(&(device.port, device.certificate));
        let address = tunnel.map_or(SocketAddr::new(self.host, device.port), Tunnel::address);
        let answered = async {
            let mut client = Client::open(address, connect.version, &connect.client_id).await?;
            client.send(&connect.bytes()).await?;
            let answer = client.receive().await?;
            Ok((client, answer))
        };
        match answered.await {
            Ok((client, answer @ Packet::ConnAck { code: 0, .. })) => Ok(Ok((client, answer))),
            Ok((_, Packet::ConnAck { code, .. })) => Ok(Err(Some(code))),
            Ok((client, other)) => Err(client.fault(format!("{other} in place of CONNACK"))),
            Err(error) if is_lost(&error) => Ok(Err(None)),
            Err(error) => Err(error),
        }
    }

    /// Connects a device that the broker is expected to accept. A rejection is an error.
    pub(super) async fn enter(&self, device: &Device, connect: &Connect) -> Result<Client> {
        let admitted = self.admit(device, connect).await?;
        admitted
            .map(|(client, _)| client)
            .map_err(|code| anyhow::anyhow!("{connect:?} is refused with {code:?}"))
    }
}

/// Receives all messages that are pending for the client. An UNSUBSCRIBE serves as a barrier, because the broker answers it after its
/// earlier work.
pub(super) async fn arrived(client: &mut Client) -> Result<Vec<Publish>> {
    let mut all = Vec::new();
    loop {
        let before = all.len();
        client.send(&frame::unsubscribe(client.version(), 9, &["nothing"])).await?;
        loop {
            match client.receive().await? {
                Packet::Publish(publish) => {
                    client.finish(&publish).await?;
                    all.push(publish);
                }
                Packet::UnsubAck { .. } => break,
                _ => {}
            }
        }
        // Repeat after QoS 1 or 2 messages, because acknowledging them may let the broker send more.
        if all[before..].iter().all(|publish| publish.qos == 0) {
            return Ok(all);
        }
    }
}

/// Disconnects, and waits until the broker has closed.
pub(super) async fn leave(mut client: Client) -> Result<()> {
    client.send_regardless(&frame::disconnect()).await;
    client.closed().await.map(drop)
}
