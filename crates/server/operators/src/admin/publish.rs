//! Publishes messages for a program that has no MQTT client, once for each idempotency key.
//!
//! Each message is checked like an MQTT client's, and becomes a `PublishOnce` command. A request with one message can share its proposal
//! with other requests (`publish/groups.rs`). The others are proposed in rounds (`publish/rounds.rs`).

pub(super) mod groups;
pub(super) mod rounds;

use std::net::IpAddr;
use std::sync::Arc;

use bytes::BytesMut;
use quartet_acl::Subject;
use quartet_broker::{
    Boot, Broker, ClientRights, ConnectionId, Delay, KeyScope, Login, Message, NodeId, PublishKey,
    PublishOnce, PublishOutcome, PublishedBy, StoredRights, Timestamp, UNKEYED_FOR,
};
use quartet_codec::message::encode_message;
use quartet_connection::{ClientIdentity, ONCE_PREFIX, Tenancy};
use quartet_packet::{RESERVED_LEVELS, Topic};
use tonic::Status;

use super::service::Service;
use aws_lc_rs::digest::{SHA256, digest};
use quartet_clients::http_publishers::HTTP_CLIENT_ID;
use quartet_clients::internal_connection::check_message;

/// The outcome of publishing one message. `Ok(None)` if the outcome is unknown, and an error if the message is invalid.
pub(crate) type PublishResult = Result<Option<PublishOutcome>, Status>;

/// Who publishes a message through the HTTP or admin API.
pub(crate) enum HttpPublisher {
    Operator(String),
    User(ClientIdentity, IpAddr, Option<Tenancy>),
}

impl HttpPublisher {
    pub(crate) fn tenancy(&self) -> Option<&Tenancy> {
        if let Self::User(.., tenancy) = self { tenancy.as_ref() } else { None }
    }

    /// Hashes an idempotency key together with the publisher's name. Operator names contain no NUL, so a user and an operator with the same
    /// name get different hashes.
    pub(crate) fn hash_key(&self, key: &[u8]) -> [u8; 16] {
        match self {
            Self::Operator(name) => truncated_sha256(&[name.as_bytes(), b"\n", key].concat()),
            Self::User(identity, ..) => {
                truncated_sha256(&[identity.principal.0.as_bytes(), b"\0", key].concat())
            }
        }
    }

    /// Whether the publisher's JWT or login service allows the topic. The ACL is checked when the log entry is applied.
    fn is_allowed_by_login_grants(&self, topic: &Topic, cluster_version: u16) -> bool {
        let Self::User(ClientIdentity { principal, grants, .. }, ..) = self else { return true };
        let tenant = self.tenancy().map(|tenancy| &*tenancy.tenant.name);
        let subject = Subject { tenant, ..Subject::new(principal.0.as_str(), HTTP_CLIENT_ID) };
        StoredRights(ClientRights { list: grants, subject, cluster_version }).publish(topic).allowed
    }
}

impl Service {
    /// Publishes a message, unless this publisher has used the idempotency key `key` before.
    pub(crate) async fn publish(
        &self,
        publisher: &HttpPublisher,
        key: Option<&[u8]>,
        message: Message,
    ) -> PublishResult {
        self.publish_within(publisher, key, message, UNKEYED_FOR).await
    }

    /// Like `publish`, for a message that must never be published if that takes more than `seconds`.
    pub(crate) async fn publish_within(
        &self,
        publisher: &HttpPublisher,
        key: Option<&[u8]>,
        message: Message,
        seconds: u32,
    ) -> PublishResult {
        let (mut results, pending) = self.build_commands(publisher, vec![(key, message)], seconds);
        self.publish_in_rounds(pending, |place, outcome| results[place] = Ok(Some(outcome))).await;
        results.remove(0)
    }

    /// Like `publish`, for several messages in order. Returns one result per message.
    pub(crate) async fn publish_all(
        self: &Arc<Self>,
        publisher: &HttpPublisher,
        messages: Vec<(Option<&[u8]>, Message)>,
    ) -> Vec<PublishResult> {
        let (mut results, mut pending) = self.build_commands(publisher, messages, UNKEYED_FOR);
        let is_single = pending.len() == 1;
        match pending.pop_if(|(_, publish)| is_single && self.fits_a_group(publish)) {
            Some((place, publish)) => results[place] = Ok(self.publish_in_group(publish).await.ok()),
            // Box this large future, so that the task stays small for requests with a single message.
            None => {
                Box::pin(self.publish_in_rounds(pending, |place, outcome| results[place] = Ok(Some(outcome))))
                    .await
            }
        }
        results
    }

    /// Validates the messages. Returns one result per message with the local rejections filled in, and the log commands for the accepted
    /// messages, each with its index in the request.
    fn build_commands(
        &self,
        publisher: &HttpPublisher,
        messages: Vec<(Option<&[u8]>, Message)>,
        valid_for: u32,
    ) -> (Vec<PublishResult>, Vec<(usize, PublishOnce)>) {
        let mut results = vec![Ok(None); messages.len()];
        let mut pending = Vec::new();
        if !self.handle.context.serves() {
            return (results, pending);
        }
        let valid_until = self.replica().time().plus_seconds(valid_for);
        for (place, (key, message)) in messages.into_iter().enumerate() {
            match self.build_command(publisher, key, message, valid_until) {
                Ok(command)
                    if publisher.is_allowed_by_login_grants(
                        &command.message.topic,
                        self.replica().cluster_version(),
                    ) =>
                {
                    pending.push((place, command))
                }
                Ok(_) => results[place] = Ok(Some(PublishOutcome::Denied)),
                Err(invalid) => results[place] = Err(invalid),
            }
        }
        (results, pending)
    }

    /// Returns the key in an `Idempotency-Key` header, without the quotes that the IETF draft puts around it. A release before 0.6.0 stored
    /// keys with their quotes, and the state has those for up to a day.
    pub(crate) fn unquoted_key<'a>(&self, publisher: &HttpPublisher, header: &'a [u8]) -> &'a [u8] {
        let is_earlier = |broker: &Broker| broker.has_earlier_key(PublishKey(publisher.hash_key(header)));
        match header {
            [b'"', key @ .., b'"'] if !self.replica().read(is_earlier) => key,
            _ => header,
        }
    }

    fn build_command(
        &self,
        publisher: &HttpPublisher,
        key: Option<&[u8]>,
        mut message: Message,
        valid_until: Timestamp,
    ) -> Result<PublishOnce, Status> {
        self.check_like_mqtt(&message).map_err(Status::invalid_argument)?;
        if let Some(tenancy) = publisher.tenancy() {
            let stored = tenancy.tenant.namespace().stored_topic(&message.topic);
            message.topic = stored
                .ok_or_else(|| Status::invalid_argument("the topic is too long, or has too many levels"))?;
        }
        let mut encoded = BytesMut::with_capacity(message.size() as usize + 32);
        encode_message(&message, &mut encoded);
        Ok(PublishOnce {
            // A placeholder: the real requester is filled in when the command is proposed.
            requester: ConnectionId { node: NodeId(0), boot: Boot(0), serial: 0 },
            // A message without an idempotency key gets a random one, because its command may be proposed several times.
            key: PublishKey(key.map_or_else(rand::random, |key| publisher.hash_key(key))),
            scope: if key.is_some() { KeyScope::Http } else { KeyScope::Unkeyed },
            content: u64::from_be_bytes(truncated_sha256(&encoded)),
            valid_until,
            login: self.stamp_publisher_and_build_login(publisher, &mut message),
            message,
        })
    }

    fn note_use_of_open_tenants(&self, user: &str, topic: &Topic) {
        if self.replica().access().borrow().list.has_open_tenants() {
            self.replica().read(|broker| {
                let subject =
                    Subject::new(user, HTTP_CLIENT_ID).in_groups(broker.registry().users().groups_of(user));
                self.handle.context.open_tenant_publishers.note(&broker.access().list, subject, topic);
            });
        }
    }

    /// Records the publisher in `message.published_by`. Returns the login details if the publisher is a user.
    fn stamp_publisher_and_build_login(
        &self,
        publisher: &HttpPublisher,
        message: &mut Message,
    ) -> Option<Box<Login>> {
        let by = |client_id: &str, user: &str| {
            Some(
                PublishedBy {
                    client_id: client_id.try_into().ok()?,
                    user: user.try_into().ok()?,
                    is_republished: false,
                    saved_at: None,
                    key: None,
                }
                .into(),
            )
        };
        match publisher {
            HttpPublisher::Operator(name) => {
                let is_recorded = message.retain || *self.replica().watch_for_links().borrow();
                message.published_by = if is_recorded { by("", name) } else { None };
                None
            }
            HttpPublisher::User(identity, address, tenancy) => {
                let tenant = tenancy.as_ref().map(|tenancy| &tenancy.tenant);
                if tenant.is_none() {
                    self.note_use_of_open_tenants(identity.principal.0.as_str(), &message.topic);
                }
                let in_tenant = tenant.and_then(|tenant| tenant.namespace().stored_client_id(HTTP_CLIENT_ID));
                message.published_by =
                    by(in_tenant.as_deref().unwrap_or(HTTP_CLIENT_ID), identity.principal.0.as_str());
                Some(Box::new(Login {
                    address: Some(*address),
                    secret: identity.secret,
                    tenant: tenant.map(|tenant| tenant.id),
                }))
            }
        }
    }

    /// Checks a message's topic, size and properties by the rules that apply to MQTT clients.
    pub(super) fn check_like_mqtt(&self, message: &Message) -> Result<(), String> {
        let is_delayed = Delay::of(&message.topic).is_some();
        if message.topic.as_str().starts_with("$delayed/") && !is_delayed {
            return Err("this is no delay; write $delayed/SECONDS/TOPIC".to_owned());
        }
        if message.topic.is_reserved() && !is_delayed {
            return Err(format!("topics that begin with {RESERVED_LEVELS} belong to the cluster"));
        }
        if message.topic.as_str().starts_with(ONCE_PREFIX) && self.replica().uses_keys() {
            return Err(format!(
                "{ONCE_PREFIX} is for MQTT clients; name the real topic, and the key in the header Idempotency-Key"
            ));
        }
        let largest = self.handle.context.reloadable().any_connection().maximum_packet_size;
        if message.size() > largest {
            return Err(format!("the message has more than {largest} bytes (limits.maximum_packet_size)"));
        }
        check_message(&self.handle.context, &message.topic, &message.properties)
            .map_err(|why| why.to_string())
    }
}

/// The first `N` bytes of the SHA-256 hash of `bytes`.
pub(super) fn truncated_sha256<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let hash = digest(&SHA256, bytes);
    std::array::from_fn(|place| hash.as_ref()[place])
}
