//! Records the activity of HTTP publishers in the node's log, metrics, topic tree and `$events`, and for `quartet why`.

use std::net::SocketAddr;
use std::sync::Arc;

use quartet_broker::{Limit, Message, Tenant};
use quartet_connection::{ConnectionTraffic, reason_name};
use quartet_metrics::DeniedAction;
use quartet_packet::{ReasonCode, Utf8String};

use crate::client_events::{Happened, RememberedEvent};
use crate::context::ClientContext;
use crate::disconnects::{LoggedClient, RefusalDetail, RefusedRequest, log_refused};
use crate::topic_tree::sampler::Sample;

/// The client id under which the ACL and bans check a user's HTTP publish requests.
pub const HTTP_CLIENT_ID: &str = "$http";

/// The prefix of the pseudo client id, `$http/USER`, under which an HTTP publisher's events are logged and remembered. Per-client limits
/// thus apply to each user separately.
pub const HTTP_PUBLISHER: &str = "$http/";

/// Why an HTTP publish request, or one of its messages, is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum HttpRefusal {
    /// The request has no credentials.
    NoLogin,
    /// The credentials are wrong or cannot be used, for this reason.
    Login(&'static str),
    /// The sender may not publish here at all, for this reason.
    Forbidden(&'static str),
    /// The node has no capacity for the request now. The string gives the reason.
    Busy(&'static str),
    /// The node cannot serve the request now, for this reason.
    Unavailable(&'static str),
    /// The request is invalid. The value is the HTTP status of the response, whose body has the details.
    Invalid(u16),
    /// The ACL, a ban or the state of the user forbids the message.
    Denied,
    /// The user's tenant is disabled.
    TenantDisabled,
    /// The idempotency key was already used for a different message.
    KeyInUse,
    /// A limit of the cluster is reached.
    Limit(Limit),
}

impl HttpRefusal {
    /// Returns the HTTP status code for this rejection.
    #[must_use]
    pub fn status(self) -> u16 {
        match self {
            Self::NoLogin | Self::Login(_) => 401,
            Self::Forbidden(_) | Self::Denied | Self::TenantDisabled => 403,
            Self::Busy(_) | Self::Limit(_) => 429,
            Self::Unavailable(_) => 503,
            Self::Invalid(status) => status,
            Self::KeyInUse => 422,
        }
    }

    /// The nearest MQTT reason code, so that `refused` events have the same reasons for both protocols.
    fn reason_code(self) -> ReasonCode {
        match self {
            Self::NoLogin | Self::Login(_) => ReasonCode::BadUserNameOrPassword,
            Self::Forbidden(_) | Self::Denied | Self::TenantDisabled => ReasonCode::NotAuthorized,
            Self::Busy(_) | Self::Limit(_) | Self::Invalid(413) => ReasonCode::QuotaExceeded,
            Self::Unavailable(_) => ReasonCode::ServerUnavailable,
            Self::Invalid(_) | Self::KeyInUse => ReasonCode::ProtocolError,
        }
    }

    /// Returns a message that explains the rejection and what to do about it.
    #[must_use]
    pub fn text(self) -> String {
        match self {
            Self::NoLogin => "send a user's password (Basic), or its JWT or a token of quartet token add (Bearer)",
            Self::Login(why) | Self::Forbidden(why) | Self::Busy(why) | Self::Unavailable(why) => why,
            Self::Invalid(_) => "it is not valid; the body of the answer says why",
            Self::Denied => "this user may not publish to this topic, or is disabled; see quartet acl test, and quartet user show",
            Self::TenantDisabled => "the tenant of this user is disabled; an operator can enable it with quartet tenant enable",
            Self::KeyInUse => "another message was published with this key: its topic or payload differs; give each message its own key",
            Self::Limit(limit) => return format!("a limit is reached ({}); try again later with the same key", limit.name()),
        }
        .to_owned()
    }
}

/// The sender of one HTTP publish request, for logging and metrics.
pub struct HttpSender<'a> {
    context: &'a ClientContext,
    /// The authenticated user name or, if authentication has not succeeded, the claimed one.
    pub user: String,
    /// The tenant of the sender's user, if any.
    pub tenant: Option<Arc<Tenant>>,
    address: SocketAddr,
}

impl<'a> HttpSender<'a> {
    /// A sender whose user is not known yet.
    pub fn new(context: &'a ClientContext, address: SocketAddr) -> Self {
        Self { context, user: String::new(), tenant: None, address }
    }

    /// Counts a received message in the metrics like an MQTT PUBLISH and, if it was published, adds it to the topic statistics.
    pub fn note_sent(&self, message: &Message, is_published: bool) {
        let traffic = ConnectionTraffic {
            publishes_received: 1,
            payload_received: message.payload.len() as u64,
            ..ConnectionTraffic::default()
        };
        self.context.metrics.traffic.add(self.address.port().into(), traffic);
        if is_published {
            let stored =
                self.tenant.as_ref().and_then(|tenant| tenant.namespace().stored_topic(&message.topic));
            self.context.lock_topics().add(
                stored.as_ref().unwrap_or(&message.topic).as_str(),
                &message.payload,
                message.retain,
                self.tenant.as_ref().map(|tenant| tenant.id),
                Sample::of_one(self.context.instant(tokio::time::Instant::now()), message.payload.len()),
            );
        }
    }

    /// Records for `quartet why` that the sender has published this number of messages.
    pub fn note_published(&self, messages: u64) {
        if messages > 0 {
            self.remember(Happened::PublishedOverHttp, None, messages);
        }
    }

    /// Reports the refusal of the request, or of its message to `topic`.
    pub fn note_refusal(&self, refusal: HttpRefusal, topic: Option<&str>) {
        let [id, user] = [format!("{HTTP_PUBLISHER}{}", self.user), self.user.clone()]
            .map(|text| Utf8String::try_from(text).ok());
        let client = LoggedClient {
            serial: 0,
            address: self.address,
            client_id: id.as_ref(),
            user_name: user.as_ref(),
            version: None,
        };
        log_refused(RefusedRequest::Http(refusal), &client, RefusalDetail { topic, cause: None });
        self.remember(Happened::Refused(RefusedRequest::Http(refusal)), topic, 1);
        self.context.metrics.denied(
            DeniedAction::Publish,
            matches!(refusal, HttpRefusal::Denied | HttpRefusal::TenantDisabled).into(),
        );
        self.context.report_refusal(&client, "publish", reason_name(refusal.reason_code()));
    }

    fn remember(&self, happened: Happened, topic: Option<&str>, times: u64) {
        let event =
            RememberedEvent::new(happened, topic, &self.user, self.address, std::time::Instant::now());
        self.context
            .client_events
            .lock()
            .add(&format!("{HTTP_PUBLISHER}{}", self.user), RememberedEvent { times, ..event });
    }
}
