//! Events of clients as messages: JSON at QoS 2 on `$events/KIND/CLIENT-ID`, while [`Settings::events`](crate::values::settings::Settings::events) is on.
//!
//! `apply` publishes an event in the step that causes it. So it is published exactly once, in order with the client's messages, also
//! when the client's node has died. Refusals are the exception: most never reach the log, so nodes report them.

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
use crate::values::receiver::SessionSlot;
use crate::values::undelivered::Undelivered;

/// Characters of a client id in a topic. The payload has all of it.
const ID_IN_TOPIC: usize = 256;

/// Most filters that an event lists: one packet may have a hundred thousand.
const LISTED_FILTERS: usize = 100;

/// The reason in the event of a connection whose node's boot has ended.
pub(crate) const NODE_LOST: &str = "node-lost";

/// Why a session ends.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SessionEnd {
    /// The session's expiry interval is 0.
    WithConnection,
    Expired,
    CleanStart,
    Operator,
}

impl SessionEnd {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::WithConnection => "disconnected",
            Self::Expired => "expired",
            Self::CleanStart => "clean-start",
            Self::Operator => "operator",
        }
    }

    /// The reason for the messages that wait in the session.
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
    /// The reason in events.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::SessionTakenOver | Self::Superseded => "taken-over",
            Self::AdministrativeAction => "operator",
            Self::NotAuthorized | Self::WillNotAuthorized => "not-authorized",
            Self::Withdrawn(why) => why.name(),
            Self::QuotaExceeded(_) => "limit",
            Self::JobsUnanswered => "jobs-unanswered",
            Self::Poisoned => "server-error",
            Self::ProtocolError => "protocol-error",
        }
    }
}

impl ClusterState {
    /// Whether events are published now. They make the state grow, so none is while a node is short of disk.
    pub(crate) fn has_events(&self) -> bool {
        self.settings.events && !self.proposal_cursors.short_of_disk()
    }
}

impl Broker {
    /// Publishes an event of a client's session. Returns the work that this cost.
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
            .filter(|session| self.cluster.has_events() && session.kind().is_of_clients());
        let message =
            session.and_then(|session| self.event(kind, &session.client_id, &session.principal.0, fields));
        self.publish_event(message, effects)
    }

    /// Publishes that a session has got or lost filters, if there are any.
    pub(crate) fn filters_event(
        &mut self,
        kind: &str,
        slot: SessionSlot,
        filters: &[Utf8String],
        effects: &mut Effects,
    ) {
        if !filters.is_empty() {
            self.session_event(kind, slot, effects, |json| {
                json.texts("filters", filters.iter().take(LISTED_FILTERS).map(Utf8String::as_str));
                json.value("count", filters.len());
            });
        }
    }

    pub(crate) fn event(
        &self,
        kind: &str,
        client_id: &Utf8String,
        user: &Utf8String,
        fields: impl FnOnce(&mut JsonObject),
    ) -> Option<Message> {
        let mut json = JsonObject::default();
        json.text("event", kind);
        json.value("time", self.cluster.date().0);
        json.text("client_id", client_id.as_str());
        json.text("user", user.as_str());
        fields(&mut json);
        json.message(&format!("$events/{kind}/{}", level(client_id.as_str())))
    }

    pub(crate) fn publish_event(&mut self, message: Option<Message>, effects: &mut Effects) -> u32 {
        let Some(message) = message else { return 0 };
        self.publish(Publisher::Event, Content::New(message), effects).unwrap_or(0)
    }
}

/// A client id as one topic level. Characters that have a meaning in topics, or that clients reject there, are written with `%`.
pub(crate) fn level(client_id: &str) -> String {
    let mut level = String::new();
    for character in client_id.chars().take(ID_IN_TOPIC) {
        let is_special = matches!(character, '/' | '+' | '#' | '%' | '\0'..='\x1f' | '\x7f'..='\u{9f}' | '\u{fdd0}'..='\u{fdef}');
        if is_special || u32::from(character) & 0xfffe == 0xfffe {
            level.extend(character.encode_utf8(&mut [0; 4]).bytes().map(|byte| format!("%{byte:02X}")));
        } else {
            level.push(character);
        }
    }
    level
}
