//! Handles what a client has sent behind a CONNECT that gets no session.
//!
//! A program may connect, publish and close without waiting for CONNACK. If another CONNECT with its client id supersedes its own, the QoS
//! 0 messages of a clean session are still published ([`PublishSuperseded`]). All else needs a session, and is ignored. Each message that
//! is lost that way, or with a refused CONNECT, is reported.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::BytesMut;
use quartet_broker::{
    CloseReason, Connect, ConnectionCommand, Login, Message, PublishSuperseded, PublishedBy,
};
use quartet_packet::{Packet, QoS, ReasonCode};

use crate::phase::Phase;
use crate::{Connection, DisconnectReason, DropReason, MAX_PIPELINED, MonotonicTime, Output};

/// How long the socket of a superseded client that is still there is read. One that publishes and leaves is done by then, and any other
/// should connect again soon.
const READS_ON: Duration = Duration::from_millis(250);

pub(crate) const SUPERSEDED: DisconnectReason = DisconnectReason::Closed(CloseReason::Superseded);

/// What the messages of a superseded connection need from its CONNECT.
#[derive(Debug)]
pub(crate) struct Superseded {
    login: Login,
    publisher: Arc<PublishedBy>,
    /// When the connection is closed, unless the client has left.
    pub(crate) until: MonotonicTime,
}

impl Connection {
    /// Call this instead of [`Input::Closed`](crate::Input::Closed) if `connect` is superseded for good, and the client has sent more.
    /// Returns whether the connection goes on, to publish the QoS 0 messages.
    pub fn try_continue_without_session(
        &mut self,
        now: MonotonicTime,
        connect: &Connect,
        outputs: &mut Vec<Output>,
    ) -> bool {
        if !matches!(self.phase, Phase::AwaitConnAck | Phase::Deferred)
            || !self.may_continue_without_session(connect)
        {
            return false;
        }
        let publisher = Arc::new(PublishedBy {
            client_id: connect.client_id.clone(),
            user: connect.principal.0.clone(),
            is_republished: false,
            saved_at: None,
            key: None,
        });
        self.phase = Phase::Superseded(
            Superseded { login: connect.login, publisher, until: now.plus(READS_ON) }.into(),
        );
        self.decoder.set_maximum_packet_size(self.config.largest_packet());
        self.may_hold_packets = true;
        self.flush(outputs);
        true
    }

    fn may_continue_without_session(&self, connect: &Connect) -> bool {
        connect.clean_start || connect.session_expiry == 0
    }

    /// Whether the client has left, and would lose nothing without a session: all that it has sent is in `buffer`, and is QoS 0.
    #[must_use]
    pub fn has_left_with_only_qos0(&self, connect: &Connect, buffer: &BytesMut) -> bool {
        if !self.has_client_left_before_connack()
            || connect.session_expiry > 0
            || !self.may_continue_without_session(connect)
        {
            return false;
        }
        let mut decoder = self.decoder.clone();
        let mut unread = buffer.clone();
        loop {
            match decoder.decode(&mut unread) {
                Ok(Some(Packet::Publish(publish))) if publish.qos == QoS::AtMostOnce => {}
                Ok(Some(Packet::Disconnect(end))) => return end.reason == ReasonCode::Success,
                Ok(None) => return connect.will.is_none() && buffer.len() < MAX_PIPELINED,
                Ok(Some(_)) | Err(_) => return false,
            }
        }
    }

    pub(crate) fn continues_without_session(&self) -> bool {
        matches!(self.phase, Phase::Superseded(_))
    }

    pub(crate) fn handle_packet_without_session(&mut self, packet: Packet, outputs: &mut Vec<Output>) {
        if matches!(packet, Packet::Disconnect(_)) {
            return self.end(SUPERSEDED, outputs);
        }
        let Packet::Publish(publish) = packet else { return };
        if publish.qos > QoS::AtMostOnce {
            self.inbound_aliases.note_skipped(&publish);
            if self.has_client_left_before_connack() {
                outputs.push(Output::Dropped(DropReason::NotConnected));
            }
            return;
        }
        let Ok(checked) = self.accept_or_drop_qos0(publish, outputs) else {
            return self.end(SUPERSEDED, outputs);
        };
        if let Some(message) = checked
            && let Phase::Superseded(superseded) = &self.phase
        {
            let message = Message { published_by: Some(Arc::clone(&superseded.publisher)), ..message };
            let publish = PublishSuperseded { connection: self.id, login: superseded.login, message };
            outputs.push(Output::Propose(ConnectionCommand::PublishSuperseded(publish)));
        }
    }

    /// Reports the messages that the client has sent before CONNACK, and that are still in `buffer` at the end. A client that is still
    /// there resends those at QoS 1 and 2. One that broke a rule, or failed to log in, has been reported for that.
    pub fn report_lost_pipelined_messages(&mut self, buffer: &mut BytesMut, outputs: &mut Vec<Output>) {
        let is_excused = matches!(
            self.disconnect_reason,
            None | Some(DisconnectReason::Broken(_) | DisconnectReason::Disconnected(_))
        );
        if is_excused || self.client.is_none() || self.had_connack() && !self.has_client_left_before_connack()
        {
            return;
        }
        while let Ok(Some(packet)) = self.decoder.decode(buffer) {
            if matches!(packet, Packet::Publish(publish) if publish.qos == QoS::AtMostOnce || self.has_client_left_before_connack())
            {
                outputs.push(Output::Dropped(DropReason::NotConnected));
            }
        }
    }

    /// Whether the client has done what it came for: it has sent DISCONNECT, or has closed behind its packets and those were taken.
    #[must_use]
    pub fn has_ended_normally(&self) -> bool {
        matches!(self.disconnect_reason, Some(DisconnectReason::Disconnected(_)))
            || self.has_client_left_before_connack()
                && (self.had_connack() || self.disconnect_reason == Some(SUPERSEDED))
    }
}
