//! What a connection remembers from its client's CONNECT packet, and the CONNACK that is built from it.

use alloc::boxed::Box;

use bytes::Bytes;
use quartet_broker::{Era, IDEMPOTENCY_KEY, MESSAGE_ID, Principal};
use quartet_packet::{ConnAck, Connect, ReasonCode, UserProperties, Utf8String, Version};

use crate::labels::MessageIds;
use crate::{Config, Connection, Error};

/// The user property of CONNECT with which a publisher asks for 0x97 in place of a wait for room.
pub const WHEN_FULL: &str = "when-full";

/// The value of [`WHEN_FULL`] that asks for it.
pub const REFUSE: &str = "refuse";

/// The value of [`WHEN_FULL`] that asks for the wait. CONNACK then repeats it, so that the client knows what silence means.
pub const WAIT: &str = "wait";

/// The parts of CONNECT that the connection needs later.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) version: Version,
    /// Whether the client is a Mosquitto bridge that uses MQTT 3.x.
    pub(crate) bridge: bool,
    /// The client identifier in use: chosen by the client, assigned by the server, or taken from the user name.
    pub(crate) client_id: Utf8String,
    /// Whether [`client_id`](Self::client_id) was assigned, so that CONNACK must contain it [MQTT-3.1.3-7].
    assigned: bool,
    /// The User Name from CONNECT, not yet verified.
    pub(crate) user_name: Option<Utf8String>,
    /// Largest packet that the client accepts, in bytes, fixed header included.
    pub(crate) maximum_packet_size: usize,
    /// Requested Session Expiry Interval in seconds.
    pub(crate) session_expiry: u32,
    /// Whether it has asked for a Clean Start.
    clean_start: bool,
    /// The client's Receive Maximum: the limit on QoS 1 and 2 messages in flight to it.
    pub(crate) receive_maximum: u16,
    /// Keep alive in seconds; 0 turns it off.
    pub(crate) keep_alive: u16,
    /// Whether the server has set the keep alive [MQTT-3.2.2-21].
    server_keep_alive: bool,
    /// The client's Topic Alias Maximum, which limits the aliases that the server may set [MQTT-3.1.2-26]. 0 allows none [MQTT-3.1.2-27].
    pub(crate) topic_alias_maximum: u16,
    /// Whether acknowledgements may have reason strings [MQTT-3.1.2-29].
    pub(crate) problem_information: bool,
    /// The authenticated user; empty without authentication.
    pub(crate) principal: Principal,
    /// The tenant that the client's credentials name, if any.
    pub(crate) claimed_tenant: Option<Box<str>>,
    /// The final Authentication Data from the mechanism, to be sent in CONNACK.
    authentication_data: Option<Bytes>,
    /// Whether the client asks for Response Information [MQTT-3.1.2-28].
    response_information: bool,
    /// Whether a message for which there is no room gets 0x97, and does not wait.
    pub(crate) is_refused_when_full: bool,
    asks_to_wait: bool,
    asks_for_message_ids: bool,
    /// Whether CONNECT asked if the cluster supports idempotency keys. If it does, CONNACK confirms this in a user property.
    asks_for_keys: bool,
    /// Produces the `message-id` property of delivered messages. Set at CONNACK if the client asked for ids and the cluster supports them.
    pub(crate) message_ids: Option<MessageIds>,
}

impl Client {
    /// How many topic aliases the client may set. A client whose session outlasts its connection resends messages, and libraries resend
    /// them with the aliases of the old connection, which no longer tell the topic.
    pub(crate) fn offered_aliases(&self, config: &Config) -> u16 {
        if self.clean_start && self.session_expiry == 0 { config.topic_alias_maximum } else { 0 }
    }

    /// Takes the client's settings from its CONNECT. Also called for a client that is rejected, because its CONNACK depends on them.
    pub(crate) fn new(config: &Config, connect: &Connect, assigned: &Utf8String) -> Self {
        let is_v5 = connect.version.is_v5();
        let when_full = connect
            .user_properties
            .iter()
            .find(|(name, _)| name.as_str() == WHEN_FULL)
            .map(|(_, value)| value);
        let asks = |wanted: &str| connect.user_properties.is_true(wanted);
        let given = connect.keep_alive;
        let maximum = config.maximum_keep_alive;
        let server_keep_alive = is_v5 && maximum != 0 && (given == 0 || given > maximum);
        let client_id = match &connect.username {
            Some(name) if config.user_as_client_id && !name.is_empty() => name.detach(),
            Some(_) | None if connect.client_id.is_empty() => assigned.clone(),
            Some(_) | None => connect.client_id.detach(),
        };
        Self {
            version: connect.version,
            bridge: connect.bridge,
            client_id,
            assigned: connect.client_id.is_empty(),
            user_name: connect.username.as_ref().map(Utf8String::detach),
            maximum_packet_size: match connect.maximum_packet_size {
                Some(size) => usize::try_from(size.get()).unwrap_or(usize::MAX),
                None => usize::MAX,
            },
            session_expiry: match (is_v5, connect.clean_start) {
                (true, _) => connect.session_expiry.unwrap_or(0),
                (false, true) => 0,
                (false, false) => u32::MAX,
            },
            receive_maximum: connect.receive_maximum.map_or(u16::MAX, core::num::NonZeroU16::get),
            keep_alive: if server_keep_alive { maximum } else { given },
            server_keep_alive,
            topic_alias_maximum: connect.topic_alias_maximum,
            clean_start: connect.clean_start,
            problem_information: connect.request_problem_information,
            principal: Principal(Utf8String::default()),
            claimed_tenant: None,
            authentication_data: None,
            response_information: connect.request_response_information,
            is_refused_when_full: when_full
                .as_ref()
                .map_or_else(|| is_link_before_0_9(connect), |value| value.as_str() == REFUSE),
            asks_to_wait: when_full.as_ref().is_some_and(|value| value.as_str() == WAIT),
            asks_for_message_ids: asks(MESSAGE_ID),
            asks_for_keys: asks(IDEMPOTENCY_KEY),
            message_ids: None,
        }
    }

    /// Enables message ids if the client asked for them. `era` is the first part of each id, or `None` if the cluster has no ids.
    pub(crate) fn set_era(&mut self, era: Option<Era>) {
        self.message_ids = era.filter(|_| self.asks_for_message_ids).map(MessageIds::new);
    }

    /// Stores the result of authentication.
    pub(crate) fn authenticated(&mut self, principal: Principal, data: Option<Bytes>) {
        self.principal = principal;
        self.authentication_data = data;
    }

    /// Replaces the client identifier with the user name, if `user_as_client_id` is set. The authenticated name takes precedence, because a
    /// certificate or token may name another user than CONNECT does. The name in CONNECT is used only for an unauthenticated client.
    pub(crate) fn take_user_as_id(&mut self, config: &Config) -> Result<(), Error> {
        if config.user_as_client_id {
            let name = [Some(&self.principal.0), self.user_name.as_ref()]
                .into_iter()
                .flatten()
                .find(|name| !name.is_empty());
            self.client_id = name.ok_or(Error::NoUser)?.clone();
        }
        Ok(())
    }

    /// Builds the CONNACK for an accepted client. The caller adds the Authentication Method.
    pub(crate) fn connack(
        &self,
        config: &Config,
        session_present: bool,
        session_expiry: u32,
        uses_keys: bool,
    ) -> ConnAck {
        let mut connack = ConnAck::new(ReasonCode::Success);
        connack.session_present = session_present;
        connack.session_expiry = (session_expiry != self.session_expiry).then_some(session_expiry);
        connack.receive_maximum = Some(config.receive_maximum);
        connack.maximum_packet_size = core::num::NonZeroU32::new(config.maximum_packet_size);
        connack.assigned_client_identifier = self.assigned.then(|| self.client_id.clone());
        // A 0 is written too: without the property, Paho for Java keeps the maximum of its previous connection.
        connack.topic_alias_maximum = Some(self.offered_aliases(config));
        connack.server_keep_alive = self.server_keep_alive.then_some(self.keep_alive);
        connack.authentication_data = self.authentication_data.clone();
        if self.response_information {
            let text = config.response_information.as_ref();
            connack.response_information = text.and_then(|text| text.of(&self.client_id));
        }
        let granted = [
            (MESSAGE_ID, "true", self.message_ids.is_some()),
            (IDEMPOTENCY_KEY, "true", self.asks_for_keys && uses_keys),
            (WHEN_FULL, WAIT, self.asks_to_wait),
        ];
        connack.user_properties = pairs(
            granted.into_iter().filter(|(.., is_granted)| *is_granted).map(|(name, value, _)| (name, value)),
        );
        connack
    }
}

/// Whether this is the CONNECT of a link of Quartet 0.8.0 or earlier. Such a link gives up on a PUBLISH after 15 s, and may then make it a
/// dead letter, but it sends a refused one again. Its operator can choose any client id, so it is known by the values that it always sends.
fn is_link_before_0_9(connect: &Connect) -> bool {
    !connect.clean_start
        && connect.keep_alive == 30
        && connect.session_expiry == Some(u32::MAX)
        && connect.receive_maximum.is_some_and(|maximum| maximum.get() == 1024)
        && connect.maximum_packet_size.is_some()
        && connect.topic_alias_maximum == 0
        && connect.user_properties.iter().all(|(name, _)| name.as_str() == MESSAGE_ID)
}

/// Builds User Properties in which each of these names has the value `true`.
pub(crate) fn yes<'a>(names: impl IntoIterator<Item = &'a str>) -> UserProperties {
    pairs(names.into_iter().map(|name| (name, "true")))
}

fn pairs<'a>(texts: impl Iterator<Item = (&'a str, &'a str)>) -> UserProperties {
    let pairs = texts
        .filter_map(|(name, value)| Utf8String::try_from(name).ok().zip(Utf8String::try_from(value).ok()));
    UserProperties::new(pairs).unwrap_or_default()
}

impl Connection {
    /// Returns the client identifier as the replicated state stores it, with any tenant prefix. `None` before CONNECT is read.
    #[must_use]
    pub fn client_id(&self) -> Option<&Utf8String> {
        let in_tenant = self.tenant.as_ref().map(|client| &client.stored_id);
        in_tenant.or(self.client.as_ref().map(|client| &client.client_id))
    }

    /// The protocol version, once CONNECT is read.
    pub fn client_version(&self) -> Option<Version> {
        self.client.as_ref().map(|client| client.version)
    }

    /// Returns the User Name from CONNECT. It is only the client's claim, and may differ from the authenticated user.
    pub fn user_name(&self) -> Option<&Utf8String> {
        self.client.as_ref()?.user_name.as_ref()
    }

    /// Whether CONNECT had no Session Expiry Interval, or 0.
    pub(crate) fn asked_for_no_expiry(&self) -> bool {
        self.client.as_ref().is_none_or(|client| client.session_expiry == 0)
    }

    /// Whether all that waits for this client is lost when the connection ends. A resumed session may have shared subscriptions that this
    /// connection has not seen.
    pub(crate) fn messages_end_with_it(&self) -> bool {
        self.asked_for_no_expiry() && !self.has_shared && !self.is_resumed
    }

    pub(crate) fn version(&self) -> Version {
        self.client.as_ref().map_or(Version::V5, |client| client.version)
    }

    /// Whether the client speaks MQTT 5.0.
    #[must_use]
    pub fn is_v5(&self) -> bool {
        self.version().is_v5()
    }

    /// Whether acknowledgements may carry a reason string [MQTT-3.1.2-29].
    pub(crate) fn wants_problem_information(&self) -> bool {
        self.client.as_ref().is_some_and(|client| client.problem_information)
    }

    pub(crate) fn maximum_packet_size(&self) -> usize {
        self.client.as_ref().map_or(usize::MAX, |client| client.maximum_packet_size)
    }
}
