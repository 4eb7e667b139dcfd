//! The receiving side of a simulated client. At QoS 2 it remembers a packet identifier from PUBLISH to PUBREL, so that it delivers each
//! message once (MQTT 5.0 §4.3.3).

use std::collections::{BTreeMap, BTreeSet};

use quartet_packet::QoS;

use crate::finding::Finding;
use crate::options::ClientPlan;
use crate::socket::{ClientPacket, MessageId};

/// The receiving side of a simulated client, with its open handshakes.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReceiverState {
    /// QoS 2 identifiers that the broker has not released, with their messages.
    held: BTreeMap<u16, MessageId>,
    /// Identifiers of this connection's PUBLISHes whose handshakes are open.
    unacknowledged: BTreeSet<u16>,
}

/// What the client does with a received PUBLISH: whether it delivers the message, and how it answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReceivedPublish {
    /// Whether the application gets the message.
    pub(crate) new: bool,
    /// The acknowledgement to send.
    pub(crate) answer: Option<ClientPacket>,
}

impl ReceiverState {
    /// Whether no handshake is open.
    pub(crate) fn is_idle(&self) -> bool {
        self.held.is_empty()
    }

    /// Resets the Receive Maximum quota for a new connection.
    pub(crate) fn connected(&mut self) {
        self.unacknowledged.clear();
    }

    /// Forgets the QoS 2 packet identifiers that await PUBREL, because the session has ended.
    pub(crate) fn forget(&mut self) {
        self.held.clear();
    }

    /// Handles a PUBLISH. Fails if the broker has exceeded the Receive Maximum, or has reused an unreleased packet identifier for another
    /// message.
    pub(crate) fn publish(
        &mut self,
        packet_id: Option<u16>,
        qos: QoS,
        message: MessageId,
        plan: &ClientPlan,
    ) -> Result<ReceivedPublish, Finding> {
        let Some(id) = packet_id else { return Ok(ReceivedPublish { new: true, answer: None }) };
        self.unacknowledged.insert(id);
        let receive_maximum = plan.receive_maximum;
        if self.unacknowledged.len() > usize::from(receive_maximum) {
            return Err(Finding::new(
                "no more in flight than the client's receive maximum",
                format!("{} with a maximum of {receive_maximum}", self.unacknowledged.len()),
            ));
        }
        match qos {
            QoS::AtMostOnce | QoS::AtLeastOnce => {
                Ok(ReceivedPublish { new: true, answer: Some(ClientPacket::PubAck(id)) })
            }
            QoS::ExactlyOnce => match self.held.insert(id, message) {
                Some(held) if held != message && plan.session_expiry == u32::MAX => Err(Finding::new(
                    "an identifier names one message until it is released",
                    format!(
                        "{id} named {held:?} and now {message:?}, which the receiver must drop as a duplicate"
                    ),
                )),
                Some(held) => {
                    Ok(ReceivedPublish { new: held != message, answer: Some(ClientPacket::PubRec(id)) })
                }
                None => Ok(ReceivedPublish { new: true, answer: Some(ClientPacket::PubRec(id)) }),
            },
        }
    }

    /// Handles PUBREL: frees the packet identifier, and returns PUBCOMP.
    pub(crate) fn pub_rel(&mut self, id: u16) -> ClientPacket {
        self.held.remove(&id);
        ClientPacket::PubComp(id)
    }

    /// Records that the client has sent the final acknowledgement for `id`, which frees one slot of its Receive Maximum.
    pub(crate) fn acknowledged(&mut self, id: u16) {
        self.unacknowledged.remove(&id);
    }
}
