//! Publishes a message for a program that has no MQTT client, once for each idempotency key.

use std::net::IpAddr;

use bytes::BytesMut;
use quartet_acl::Subject;
use quartet_broker::{
    Capability, ClientRights, ClusterCommand, Delay, KeyScope, Login, Message, PublishKey, PublishOnce,
    PublishOutcome, PublishedBy, ServerPacket, UNKEYED_FOR,
};
use quartet_codec::message::encode_message;
use quartet_connection::{ClientIdentity, ONCE_PREFIX};
use quartet_packet::{RESERVED_LEVELS, Topic};
use tonic::Status;

use super::service::Service;
use super::service::check_cluster_version;
use aws_lc_rs::digest::{SHA256, digest};
use quartet_clients::internal_connection::{InternalConnection, check_message};

/// The client id of users' requests, as the ACL and bans see it.
pub(crate) const HTTP_CLIENT_ID: &str = "$http";

/// Who asks.
pub(crate) enum HttpPublisher {
    Operator(String),
    User(ClientIdentity, IpAddr),
    /// A message of a lost site, with the user who had sent it over HTTP.
    Saved(Option<String>),
}

impl HttpPublisher {
    /// No operator's name has a NUL, so a user and an operator of one name have different keys.
    pub(super) fn key(&self, key: &[u8]) -> [u8; 16] {
        match self {
            Self::Operator(name) => hash(&[name.as_bytes(), b"\n", key].concat()),
            Self::Saved(_) => hash(&[b"\0\0", key].concat()),
            Self::User(identity, _) => hash(&[identity.principal.0.as_bytes(), b"\0", key].concat()),
        }
    }

    /// Whether the publisher's JWT or login service allows the topic. The ACL is checked when the log entry is applied.
    fn is_granted(&self, topic: &Topic, cluster_version: u16) -> bool {
        let Self::User(ClientIdentity { principal, grants, .. }, _) = self else { return true };
        ClientRights {
            list: grants,
            subject: Subject::new(principal.0.as_str(), HTTP_CLIENT_ID),
            cluster_version,
        }
        .publish(topic)
        .allowed
    }
}

impl Service {
    /// Publishes a message, unless this publisher has used the key before. Returns `None` if the result is unknown.
    ///
    /// # Errors
    /// Why the message is not allowed.
    pub(crate) async fn publish(
        &self,
        publisher: &HttpPublisher,
        key: Option<&[u8]>,
        message: Message,
    ) -> Result<Option<PublishOutcome>, Status> {
        let key = match key {
            Some(key) => (PublishKey(publisher.key(key)), KeyScope::Http),
            // It still needs a key, since it may be proposed several times.
            None => (PublishKey(rand::random()), KeyScope::Unkeyed),
        };
        self.publish_once(publisher, key, message).await
    }

    /// The same for a key that has its hash and its scope.
    async fn publish_once(
        &self,
        publisher: &HttpPublisher,
        (key, scope): (PublishKey, KeyScope),
        mut message: Message,
    ) -> Result<Option<PublishOutcome>, Status> {
        let context = &self.handle.context;
        if !context.serves() {
            return Ok(None);
        }
        check_cluster_version(&context.replica, Capability::Links.since(), "messages over HTTP")?;
        self.check(&message).map_err(Status::invalid_argument)?;
        if !publisher.is_granted(&message.topic, context.replica.cluster_version()) {
            return Ok(Some(PublishOutcome::Denied));
        }
        let (mut connection, mut encoded) = (InternalConnection::new(context), BytesMut::new());
        encode_message(&message, &mut encoded);
        let login = self.sign(publisher, &mut message)?;
        let command = ClusterCommand::PublishOnce(PublishOnce {
            requester: connection.id,
            key,
            scope: if Capability::KeyTable.is_in(context.replica.cluster_version()) {
                scope
            } else {
                KeyScope::Earlier
            },
            content: u64::from_be_bytes(hash(&encoded)),
            valid_until: context.replica.time().plus_seconds(UNKEYED_FOR),
            message,
            login,
        });
        Ok(match connection.ask(&command).await {
            Some(ServerPacket::Published(outcome)) => Some(outcome),
            _ => None,
        })
    }

    /// Names the publisher in the message, and returns the login of a user.
    fn sign(&self, publisher: &HttpPublisher, message: &mut Message) -> Result<Option<Box<Login>>, Status> {
        let by = |client_id: &str, user: &str| {
            Some(
                PublishedBy {
                    client_id: client_id.try_into().ok()?,
                    user: user.try_into().ok()?,
                    is_republished: false,
                    saved_at: None,
                }
                .into(),
            )
        };
        let replica = self.replica();
        Ok(match publisher {
            HttpPublisher::Operator(name) => {
                message.published_by = by("", name).filter(|_| {
                    Capability::Relay.is_in(replica.cluster_version()) && *replica.has_links().borrow()
                });
                None
            }
            HttpPublisher::Saved(None) => None,
            HttpPublisher::Saved(Some(user)) => {
                message.published_by = Some(
                    by(HTTP_CLIENT_ID, user)
                        .ok_or_else(|| Status::invalid_argument("http_user is no user name"))?,
                );
                Some(Box::default())
            }
            HttpPublisher::User(identity, address) => {
                check_cluster_version(
                    replica,
                    Capability::UsersPublish.since(),
                    "messages of users over HTTP",
                )?;
                message.published_by = by(HTTP_CLIENT_ID, identity.principal.0.as_str());
                Some(Box::new(Login { address: Some(*address), secret: identity.secret }))
            }
        })
    }

    /// The rules that a client's message has to keep.
    pub(super) fn check(&self, message: &Message) -> Result<(), String> {
        let is_delayed = Delay::of(&message.topic).is_some()
            && Capability::Collectors.is_in(self.replica().cluster_version());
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
    }
}

/// The first bytes of SHA-256.
fn hash<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let hash = digest(&SHA256, bytes);
    std::array::from_fn(|place| hash.as_ref()[place])
}
