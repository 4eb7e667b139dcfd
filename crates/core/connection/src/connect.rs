//! CONNECT: the checks before it is proposed, and the CONNACK after it is applied.
//!
//! A CONNECT with an unsupported Authentication Method is rejected here. Without a method, the client is accepted as anonymous, rejected,
//! or has its credentials checked first (`identity.rs`).
//!
//! A client identifier may have any length and any characters, and is used unchanged. 3.1 allows only 23 characters, but its clients send
//! longer ones.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::num::NonZeroU32;

use quartet_broker::{ConnectionCommand, LogIndex, Login, Message, SessionSlot, Will};
use quartet_packet::{Connect, Packet, Version};

use crate::client::Client;
use crate::identity::{Admitted, ClientCredentials};
use crate::inbound_alias::InboundAliases;
use crate::keep_alive::KeepAlive;
use crate::outbound_alias::OutboundAliases;
use crate::phase::Phase;
use crate::reserved_topics::{is_bridge_state, is_reserved};
use crate::{Config, Connection, DisconnectReason, DropReason, Error, MonotonicTime, Output, StopReason};

impl Connection {
    /// Handles the client's CONNECT: validates it, and then starts authentication or proposes it to the log.
    pub(crate) fn connect(
        &mut self,
        now: MonotonicTime,
        connect: &Connect,
        applied: LogIndex,
        outputs: &mut Vec<Output>,
    ) {
        let without_key = self.without_key_of_will(connect);
        let connect = without_key.as_ref().unwrap_or(connect);
        let client = Client::new(&self.config, connect, &self.assigned_client_id);
        let is_dropped =
            |will: &&quartet_packet::Will| self.config.drops_reserved_wills && is_reserved(&will.topic);
        let kept_will = connect.will.as_ref().filter(|will| !is_dropped(will));
        let command = quartet_broker::Connect {
            connection: self.id,
            read_at: applied,
            client_id: client.client_id.clone(),
            principal: client.principal.clone(),
            version: client.version,
            clean_start: connect.clean_start,
            session_expiry: client.session_expiry,
            receive_maximum: client.receive_maximum,
            will: kept_will.map(will),
            address: None,
            login: Login::default(),
            grants: Default::default(),
            maximum_packet_size: connect.maximum_packet_size.map(NonZeroU32::get),
            certificate: None,
        };
        let client_id = client.client_id.clone();
        self.client = Some(Box::new(client));
        if let Err(error) = check(&self.config, connect) {
            return self.end(DisconnectReason::Broken(error), outputs);
        }
        if let Phase::AwaitConnect { stopping: true, .. } = self.phase {
            return self.end(DisconnectReason::Stopped(StopReason::ServerStopping), outputs);
        }
        if connect.will.is_some() && kept_will.is_none() {
            outputs.push(Output::Dropped(DropReason::DollarTopic));
        }
        if let Some(method) = &connect.authentication_method {
            let (method, data) = (method.detach(), connect.authentication_data.clone());
            return self.begin_authentication(now, command, method, data, outputs);
        }
        match self.config.admission.of(connect) {
            Admitted::AtOnce => {
                if let Some(Err(error)) =
                    self.client.as_mut().map(|client| client.take_user_as_id(&self.config))
                {
                    return self.end(DisconnectReason::Broken(error), outputs);
                }
                self.phase = Phase::AwaitConnAck;
                outputs.push(Output::Propose(ConnectionCommand::Connect(command)));
            }
            Admitted::Never => self.end(DisconnectReason::Broken(Error::NoCredentials), outputs),
            Admitted::IfIdentified => {
                self.begin_identification(now, command, ClientCredentials::of(connect, &client_id), outputs);
            }
        }
    }

    /// Writes CONNACK. From now on the client's packets are processed.
    pub(crate) fn accept(
        &mut self,
        now: MonotonicTime,
        session: SessionSlot,
        session_present: bool,
        session_expiry: u32,
        outputs: &mut Vec<Output>,
    ) {
        let Some(client) = &self.client else {
            let fault = self.fault();
            return self.end(DisconnectReason::Broken(fault), outputs);
        };
        self.keep_alive = KeepAlive::new(client.keep_alive, now);
        self.inbound_aliases = InboundAliases::new(client.offered_aliases(&self.config));
        self.outbound_aliases =
            OutboundAliases::new(client.topic_alias_maximum, self.config.outbound_alias_maximum);
        self.decoder.set_maximum_packet_size(self.config.largest_packet());
        let mut connack = client.connack(&self.config, session_present, session_expiry, self.facts.uses_keys);
        connack.authentication_method =
            self.exchange.as_ref().and_then(|exchange| exchange.method().cloned());
        if let Err(error) = self.write(&Packet::ConnAck(connack.into())) {
            // A client that has no CONNACK gets no DISCONNECT either [MQTT-3.14.0-1].
            self.phase = Phase::Closed;
            self.propose_disconnect(session, None, outputs);
            self.close(DisconnectReason::Broken(error), outputs);
        }
    }
}

/// Converts the will of a CONNECT packet to the broker's `Will`, which goes into the log.
pub(crate) fn will(will: &quartet_packet::Will) -> Will {
    Will {
        message: Message {
            topic: will.topic.clone(),
            qos: will.qos,
            retain: will.retain && !is_bridge_state(&will.topic),
            message_expiry: will.message_expiry,
            properties: will.properties.clone(),
            payload: will.payload.clone(),
            published_by: None,
            id: None,
        },
        delay_interval: will.delay_interval,
    }
}

/// Refuses a CONNECT that this server does not support.
pub(crate) fn check(config: &Config, connect: &Connect) -> Result<(), Error> {
    if let Some(method) = &connect.authentication_method
        && !config.authentication_methods.contains(method)
    {
        return Err(Error::AuthenticationMethod);
    }
    if connect.client_id.is_empty() && !may_be_assigned(connect) {
        return Err(Error::NoClientId);
    }
    match &connect.will {
        Some(will) if is_reserved(&will.topic) && !config.drops_reserved_wills => Err(Error::DollarTopic),
        Some(will) if let Some(error) = Error::of_characters(&will.topic, &will.properties, config) => {
            Err(error)
        }
        Some(will) if config.payload_format_check && !will.payload_format_valid() => {
            Err(Error::PayloadFormat)
        }
        Some(_) | None => Ok(()),
    }
}

/// Whether the server may assign the client identifier: always in 5.0 [MQTT-3.1.3-6], in 3.1.1 only with Clean Session [MQTT3-3.1.3-7],
/// never in 3.1.
fn may_be_assigned(connect: &Connect) -> bool {
    match connect.version {
        Version::V5 => true,
        Version::V3_1_1 => connect.clean_start,
        Version::V3_1 => false,
    }
}
