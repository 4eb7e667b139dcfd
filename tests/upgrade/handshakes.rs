//! Sessions with a handshake open at every step, which one release begins and a later one finishes.
//!
//! The clients carry no state from one release to the other; their state is hard-coded here. After a change to [`Handshakes::begin`], the
//! archives in `stored/` must be recorded again.
//!
//! | message | publisher's identifier and step | subscriber's identifier and step |
//! | --- | --- | --- |
//! | `done` | 11, complete | 1, complete |
//! | `released` | 12, PUBREL sent | 2, PUBREC sent |
//! | `received` | 13, PUBREC read | 3, not answered |
//! | `sent` | 14, PUBREC not read | 4, not answered |
//! | `once`, QoS 1 | complete | 5, not answered |
//! | `queued-1`, `queued-2` | complete | queued |
//! | `will` | connected at the end | |
//! | `lost` | 18, never arrived | |

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Client, Connect, Packet, Version, Will, frame};

/// Returns a CONNECT whose session never expires, so that it survives however old the recorded data gets.
pub(super) fn for_ever(version: Version, client_id: &str) -> Connect {
    Connect { session_expiry: Some(u32::MAX), ..Connect::kept(version, client_id) }
}

/// Three clients (publisher, subscriber, shared-subscription member) whose handshakes are opened on one release and finished on a later
/// one.
pub(super) struct Handshakes {
    /// Whether the cluster was restored from a backup, and so sends a PUBREL to free each packet identifier before it uses it.
    pub(super) is_restored: bool,
    /// The topic that these clients use, which is also the prefix of their client ids.
    name: String,
    version: Version,
}

impl Handshakes {
    pub(super) fn new(part: &str, version: Version) -> Self {
        Self { is_restored: false, name: format!("{part}-{}", version.short()), version }
    }

    fn connect(&self, role: &str) -> Connect {
        for_ever(self.version, &format!("{}-{role}", self.name))
    }

    async fn resume(&self, role: &str, address: SocketAddr) -> Result<Client> {
        let client = Client::connect(address, &self.connect(role)).await?;
        ensure!(client.session_present(), "the session of {}-{role} is gone", self.name);
        Ok(client)
    }

    /// Sends a QoS 2 PUBLISH and waits for its PUBREC, without sending PUBREL.
    async fn send(&self, from: &mut Client, payload: &str, id: u16, dup: bool) -> Result<()> {
        from.send(&frame::publish(self.version, &self.name, payload, 2, Some(id), dup)).await?;
        ensure!(from.receive_ack(AckKind::PubRec, id).await? == 0, "{payload} is refused");
        Ok(())
    }

    /// Receives and acknowledges the next message, and checks its payload and QoS. `again` is the expected packet identifier of a resend
    /// (with DUP), or `None` for a first delivery.
    async fn take(&self, to: &mut Client, payload: &str, qos: u8, again: Option<u16>) -> Result<()> {
        let got = loop {
            match to.receive().await? {
                Packet::Publish(got) => break got,
                Packet::Ack { kind: AckKind::PubRel, id, .. } if self.is_restored => {
                    to.send(&frame::pubcomp(id)).await?
                }
                other => return Err(to.fault(format!("expected {payload}; got {other}"))),
            }
        };
        to.finish(&got).await?;
        if got.payload == payload.as_bytes() && got.qos == qos && got.id.filter(|_| got.dup) == again {
            return Ok(());
        }
        Err(to.fault(format!("expected {payload} at QoS {qos}, sent before as {again:?}; got {got}")))
    }

    /// Brings each handshake to the step given in the module's table. Returns the publisher, which must stay connected so that its will is
    /// not published yet.
    pub(super) async fn begin(&self, address: SocketAddr) -> Result<Client> {
        let (topic, shared) = (&self.name, format!("shared/{}", self.name));
        let mut member = Client::connect(address, &self.connect("member")).await?;
        member.subscribe(1, &[(&format!("$share/group/{shared}"), 2)]).await?;
        leave(member).await?;
        let mut to = Client::connect(address, &self.connect("to")).await?;
        to.subscribe(1, &[(&format!("{topic}/#"), 2)]).await?;
        let will = Some(Will::new(topic, "will", 1));
        let mut from = Client::connect(address, &Connect { will, ..self.connect("from") }).await?;
        from.publish(topic, "done", 2, 11).await?;
        from.publish(topic, "released", 2, 12).await?;
        self.send(&mut from, "received", 13, false).await?;
        self.send(&mut from, "sent", 14, false).await?;
        from.publish(topic, "once", 1, 15).await?;
        for id in 1..=5 {
            let publish = to.receive_publish().await?;
            ensure!(publish.id == Some(id), "{publish} has not the identifier {id}");
            if id <= 2 {
                to.send(&frame::pubrec(id)).await?;
                to.receive_ack(AckKind::PubRel, id).await?;
            }
        }
        to.send(&frame::pubcomp(1)).await?;
        leave(to).await?;
        from.publish(topic, "queued-1", 1, 16).await?;
        from.publish(topic, "queued-2", 2, 17).await?;
        from.publish(&shared, "waiting", 2, 19).await?;
        Ok(from)
    }

    /// Resumes the three sessions and completes the handshakes that `begin` left open. Each message must arrive once, in order.
    /// `formed_at` is the cluster version with which the cluster was formed.
    pub(super) async fn finish(&self, address: SocketAddr, formed_at: u64) -> Result<()> {
        let mut from = self.resume("from", address).await?;
        self.send(&mut from, "sent", 14, true).await?;
        self.send(&mut from, "lost", 18, true).await?;
        for id in [12, 13, 14, 18] {
            from.send(&frame::pubrel(id)).await?;
            let code = from.receive_ack(AckKind::PubComp, id).await?;
            // Identifier 12 was already released, so in 5.0 its second PUBREL gets 0x92, unless that release recorded its outcome.
            let expected = if id == 12 && self.version.is_v5() && formed_at < 6 { 0x92 } else { 0 };
            ensure!(code == expected, "PUBREL {id} of {} is answered with {code:#04x}", self.name);
        }
        leave(from).await?;

        let mut to = self.resume("to", address).await?;
        to.receive_ack(AckKind::PubRel, 2).await?;
        to.send(&frame::pubcomp(2)).await?;
        for (payload, qos, id) in [("received", 2, 3), ("sent", 2, 4), ("once", 1, 5)] {
            self.take(&mut to, payload, qos, Some(id)).await?;
        }
        for (payload, qos) in [("queued-1", 1), ("queued-2", 2), ("will", 1), ("lost", 2)] {
            self.take(&mut to, payload, qos, None).await?;
        }
        to.silence().await?;
        leave(to).await?;

        let mut member = self.resume("member", address).await?;
        self.take(&mut member, "waiting", 2, None).await?;
        member.silence().await?;
        leave(member).await
    }

    /// Checks, after [`finish`](Self::finish), that nothing is resent, the packet identifiers can be reused, and the subscriptions still
    /// work.
    pub(super) async fn go_on(&self, address: SocketAddr) -> Result<()> {
        let mut from = self.resume("from", address).await?;
        for (role, topic, id) in
            [("to", self.name.clone(), 13), ("member", format!("shared/{}", self.name), 14)]
        {
            let mut client = self.resume(role, address).await?;
            from.publish(&topic, "next", 2, id).await?;
            self.take(&mut client, "next", 2, None).await?;
            client.silence().await?;
        }
        Ok(())
    }
}

pub(super) async fn leave(mut client: Client) -> Result<()> {
    client.send(&frame::disconnect()).await?;
    client.closed().await.map(drop)
}
