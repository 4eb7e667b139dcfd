//! The receiver's half of a client. At QoS 2 it holds an identifier from PUBLISH to PUBREL, and takes a message once (MQTT 5.0 §4.3.3).

use std::collections::{BTreeMap, BTreeSet};

use quartet_packet::QoS;

use crate::finding::Finding;
use crate::options::ClientPlan;
use crate::socket::{ClientPacket, MessageId};

/// The receiver's half of a client.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReceiverState {
    /// QoS 2 identifiers that the broker has not released, with their messages.
    held: BTreeMap<u16, MessageId>,
    /// Identifiers of this connection's PUBLISHes whose handshakes are open.
    unacknowledged: BTreeSet<u16>,
}

/// The result of a PUBLISH.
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

    /// A new connection begins with its whole quota.
    pub(crate) fn connected(&mut self) {
        self.unacknowledged.clear();
    }

    /// The session is gone, and its identifiers with it.
    pub(crate) fn forget(&mut self) {
        self.held.clear();
    }

    /// Reads a PUBLISH.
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

    /// PUBREL: the identifier is free again.
    pub(crate) fn pub_rel(&mut self, id: u16) -> ClientPacket {
        self.held.remove(&id);
        ClientPacket::PubComp(id)
    }

    /// The last acknowledgement of a message is sent.
    pub(crate) fn acknowledged(&mut self, id: u16) {
        self.unacknowledged.remove(&id);
    }
}
