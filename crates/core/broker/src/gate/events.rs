//! Publishes client events as JSON messages at QoS 2 on `$events/KIND/CLIENT-ID`, while
//! [`Settings::events`](crate::values::settings::Settings::events) is on.
//!
//! `apply` publishes an event in the step that causes it. So the event is published exactly once and in order with the client's messages,
//! even if the client's node has died. `refused` events are the exception: most rejected requests never reach the log, so nodes report them
//! in a separate command.

use alloc::format;
use alloc::string::String;

use quartet_packet::Utf8String;

use crate::broker::Broker;
use crate::gate::inbound::{Content, Publisher};
use crate::stores::cluster::ClusterState;
use crate::values::effect::CloseReason;
use crate::values::effect::effects::Effects;
use crate::values::json::JsonObject;
use crate::values::message::Message;
use crate::values::old_rule::OldRule;
use crate::values::receiver::SessionSlot;
use crate::values::undelivered::Undelivered;

/// The maximum number of characters of a client id in an event's topic. The payload has the full id.
const MAX_ID_CHARS_IN_TOPIC: usize = 256;

/// The maximum number of filters that an event lists. One SUBSCRIBE may have a hundred thousand.
const MAX_LISTED_FILTERS: usize = 100;

/// The reason in a `disconnected` event when the client's node has stopped, crashed or restarted.
pub(crate) const NODE_LOST: &str = "node-lost";

/// Why a session ends.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SessionEnd {
    /// The connection has ended, and the Session Expiry Interval is 0.
    WithConnection,
    Expired,
    CleanStart,
    Operator,
}

impl SessionEnd {
    /// The `reason` field of the `session-ended` event.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::WithConnection => "disconnected",
            Self::Expired => "expired",
            Self::CleanStart => "clean-start",
            Self::Operator => "operator",
        }
    }

    /// The reason under which the session's remaining messages are counted as undelivered.
    pub(crate) fn undelivered(self) -> Undelivered {
        match self {
            Self::WithConnection => Undelivered::ConnectionEnded,
            Self::Expired => Undelivered::SessionExpired,
            Self::CleanStart => Undelivered::CleanStart,
            Self::Operator => Undelivered::Removed,
        }
    }
}

impl CloseReason {
    /// The `reason` field of the `disconnected` event.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::SessionTakenOver | Self::Superseded => "taken-over",
            Self::AdministrativeAction => "operator",
            Self::NotAuthorized | Self::WillNotAuthorized => "not-authorized",
            Self::Revoked(why) => why.name(),
            Self::QuotaExceeded(_) | Self::WillsPileUp(_) => "limit",
            Self::NeverFits(_) => "never-fits",
            Self::BlocksPublishers(_) => "blocks-publishers",
            Self::JobsUnanswered => "jobs-unanswered",
            Self::Poisoned => "server-error",
            Self::ProtocolError => "protocol-error",
        }
    }
}

impl ClusterState {
    /// Whether events are published now. They are suspended while a node is short of disk, because they make the state grow.
    pub(crate) fn has_events(&self) -> bool {
        self.settings.events && !self.proposal_cursors.short_of_disk()
    }
}

impl Broker {
    /// Publishes an event about a client's session. `fields` adds the JSON fields of this kind of event. Returns the cost in work units.
    pub(crate) fn session_event(
        &mut self,
        kind: &str,
        slot: SessionSlot,
        effects: &mut Effects,
        fields: impl FnOnce(&mut JsonObject),
    ) -> u32 {
        let session = self
            .receivers
            .sessions
            .get(slot)
            .filter(|session| self.cluster.has_events() && session.kind().is_created_by_clients());
        let message = session
            .and_then(|session| self.event(kind, &session.client_id, &session.principal.0, true, fields));
        self.publish_event(message, effects)
    }

    /// Publishes a `subscribed` or `unsubscribed` event, unless `filters` is empty.
    pub(crate) fn filters_event(
        &mut self,
        kind: &str,
        slot: SessionSlot,
        filters: &[Utf8String],
        effects: &mut Effects,
    ) {
        if !filters.is_empty() {
            self.session_event(kind, slot, effects, |json| {
                json.texts("filters", filters.iter().take(MAX_LISTED_FILTERS).map(Utf8String::as_str));
                json.value("count", filters.len());
            });
        }
    }

    /// Builds the message for an event. `fields` adds JSON fields after the ones that all events have. A client that was not admitted
    /// has no tenant, whatever id it has claimed.
    pub(crate) fn event(
        &self,
        kind: &str,
        client_id: &Utf8String,
        user: &Utf8String,
        is_admitted: bool,
        fields: impl FnOnce(&mut JsonObject),
    ) -> Option<Message> {
        let mut json = JsonObject::default();
        json.text("event", kind);
        json.value("time", self.cluster.date().0);
        json.text("client_id", client_id.as_str());
        json.text("user", user.as_str());
        if let Some(tenant) = self.registry.tenants.of_client(client_id.as_str())
            && is_admitted
            && !self.cluster.replays(OldRule::BeforeTenantIsolation)
        {
            json.text("tenant", &tenant.name);
        }
        fields(&mut json);
        json.message(&format!("$events/{kind}/{}", level(client_id.as_str())))
    }

    /// Publishes the message of an event, if there is one. Returns the cost in work units.
    pub(crate) fn publish_event(&mut self, message: Option<Message>, effects: &mut Effects) -> u32 {
        let Some(message) = message else { return 0 };
        self.publish(Publisher::Event, Content::New(message), effects).unwrap_or(0)
    }
}

/// Turns a client id into one topic level. Characters that are special in topics, or that clients reject there, are percent-encoded.
pub(crate) fn level(client_id: &str) -> String {
    let mut level = String::new();
    for character in client_id.chars().take(MAX_ID_CHARS_IN_TOPIC) {
        let is_special = matches!(character, '/' | '+' | '#' | '%' | '\0'..='\x1f' | '\x7f'..='\u{9f}' | '\u{fdd0}'..='\u{fdef}');
        if is_special || u32::from(character) & 0xfffe == 0xfffe {
            level.extend(character.encode_utf8(&mut [0; 4]).bytes().map(|byte| format!("%{byte:02X}")));
        } else {
            level.push(character);
        }
    }
    level
}
