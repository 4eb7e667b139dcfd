//! What the other broker grants in CONNACK and SUBACK, and where that is less than the link's definition asks for.

use std::fmt;

use quartet_broker::MESSAGE_ID;
use quartet_connection::{WAIT, WHEN_FULL};
use quartet_packet::{ConnAck, Packet, QoS, TopicFilter, Version, encoded_len};

use super::MqttPlan;

/// Maximum number of messages in flight before MQTT 5.0, where a broker cannot announce its limit. This is Mosquitto's default.
pub(super) const WINDOW_BEFORE_V5: u16 = 20;

/// The link's session may have this many of the broker's windows in flight. It frees a place only after a commit, in which a near broker
/// answers many windows.
const WINDOWS_IN_SESSION: u16 = 64;

/// The terms of one connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Terms {
    version: Version,
    /// The highest QoS that the broker takes.
    pub(super) qos_out: QoS,
    /// The lowest QoS that a SUBACK has granted.
    pub(super) qos_in: Option<QoS>,
    pub(super) retains: bool,
    /// The seconds for which the broker keeps the session, if it has named a limit.
    session_expiry: Option<u32>,
    /// How many handshakes may be open.
    pub(super) window: u16,
    packet_size: Option<u32>,
    has_wildcards: bool,
    has_shares: bool,
    /// Whether the broker has Subscription Identifiers.
    pub has_identifiers: bool,
    /// Whether the broker gives each message an id, as Quartet does on request.
    pub(super) has_ids: bool,
    /// Whether the broker has said that it holds a message for which it has no room, as Quartet does. Others may have discarded it.
    pub(super) holds_messages: bool,
}

impl Terms {
    /// The terms of a CONNACK.
    #[must_use]
    pub fn new(version: Version, connack: &ConnAck) -> Self {
        let property = |wanted: &str| {
            connack.user_properties.iter().find(|(name, _)| name.as_str() == wanted).map(|(_, value)| value)
        };
        let usual_window = if version.is_v5() { u16::MAX } else { WINDOW_BEFORE_V5 };
        Self {
            version,
            qos_out: connack.maximum_qos,
            qos_in: None,
            retains: connack.retain_available,
            session_expiry: connack.session_expiry.filter(|seconds| *seconds < u32::MAX),
            window: connack.receive_maximum.map_or(usual_window, Into::into),
            packet_size: connack.maximum_packet_size.map(Into::into),
            has_wildcards: connack.wildcard_subscription_available,
            has_shares: connack.shared_subscription_available,
            has_identifiers: version.is_v5() && connack.subscription_identifiers_available,
            has_ids: property(MESSAGE_ID).is_some(),
            holds_messages: property(WHEN_FULL).is_some_and(|value| value.as_str() == WAIT),
        }
    }

    /// The most messages that the link's session should have in flight.
    #[must_use]
    pub fn session_window(&self) -> u16 {
        self.window.saturating_mul(WINDOWS_IN_SESSION)
    }

    /// The highest QoS whose guarantee holds across a broken connection. QoS 2 needs the session for that.
    pub(super) fn guarantee(&self) -> QoS {
        if self.session_expiry == Some(0) { self.qos_out.min(QoS::AtLeastOnce) } else { self.qos_out }
    }

    pub(super) fn fits(&self, packet: &Packet) -> bool {
        encoded_len(packet, self.version)
            .is_ok_and(|size| self.packet_size.is_none_or(|most| size <= most as usize))
    }

    /// What the broker lacks for this filter. Sent all the same, it would end the connection (MQTT 5.0, 3.2.2.3.11).
    pub(super) fn lack_for(&self, filter: &TopicFilter) -> Option<&'static str> {
        if !self.has_shares && filter.as_str().starts_with("$share/") {
            Some("it has no shared subscriptions; change --remote-filter")
        } else if !self.has_wildcards && filter.as_str().contains(['+', '#']) {
            Some("it has no wildcards; name each topic with --remote-filter")
        } else {
            None
        }
    }

    /// Why outgoing messages have less than their QoS, and how an operator accepts that.
    pub(super) fn lower_guarantee(&self) -> String {
        let qos = self.guarantee().value();
        let cause = if self.guarantee() < self.qos_out { "keeps no session, and so gives" } else { "takes" };
        format!(
            "the other broker {cause} at most QoS {qos}; raise that there, or accept it with --maximum-qos {qos}"
        )
    }

    /// Why incoming messages have less than the QoS that the link has asked for.
    pub(super) fn lower_grant(&self, plan: &MqttPlan) -> Option<String> {
        let granted = self.qos_in?;
        let asked = plan.maximum_qos.min(self.qos_out);
        let qos = if asked > self.guarantee() { granted.min(self.guarantee()) } else { granted };
        (qos < asked).then(|| {
            format!(
                "incoming messages have at most QoS {0}; raise that at the other broker, or accept it with --maximum-qos {0}",
                qos.value()
            )
        })
    }

    /// What would fall short of this plan, if the link had such messages.
    #[must_use]
    pub fn risks(&self, plan: &MqttPlan) -> Vec<String> {
        let mut risks = Vec::from_iter((self.guarantee() < plan.maximum_qos).then(|| self.lower_guarantee()));
        risks.extend((plan.retains && !self.retains).then(|| NO_RETAIN.to_owned()));
        risks
    }
}

pub(super) const NO_RETAIN: &str =
    "the other broker retains no messages, so they lose their RETAIN flag; accept that with --no-retain";

impl fmt::Display for Terms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // An older broker says nothing of itself.
        let is_known = self.version.is_v5() || self.qos_out < QoS::ExactlyOnce;
        let mut terms = vec![if is_known {
            format!("up to QoS {}", self.qos_out.value())
        } else {
            "MQTT 3.1.1".to_owned()
        }];
        terms.extend(self.qos_in.map(|qos| format!("QoS {} for the link's subscriptions", qos.value())));
        terms.extend((!self.retains).then(|| "without RETAIN".to_owned()));
        terms.extend(self.session_expiry.map(|seconds| format!("a session for {seconds} s")));
        let assumed = if self.version.is_v5() { "" } else { " (assumed)" };
        terms
            .extend((self.window < u16::MAX).then(|| format!("{} messages in flight{assumed}", self.window)));
        terms.extend(self.packet_size.map(|bytes| format!("packets of {bytes} bytes")));
        f.write_str(&terms.join(", "))
    }
}
