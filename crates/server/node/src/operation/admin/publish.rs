//! Publishes a message for a program that has no MQTT client, once for each idempotency key.

use bytes::BytesMut;
use quartet_broker::{
    Broker, COLLECTORS_SINCE, ClusterCommand, Delay, Message, PublishKey, PublishOnce, PublishOutcome,
    PublishedBy, ServerPacket,
};
use quartet_codec::message::encode_message;
use quartet_packet::RESERVED_LEVELS;
use tonic::Status;

use super::service::Service;
use super::service::check_behaviour;
use crate::clients::internal_connection::{InternalConnection, check_message};
use aws_lc_rs::digest::{SHA256, digest};

/// Seconds for which a proposal counts: longer than a request waits, and far shorter than a key is remembered.
const VALID_FOR: u32 = 60;

impl Service {
    /// Publishes a message, unless this operator has used the key before. Returns `None` if the result is unknown.
    ///
    /// # Errors
    /// Why the message is not allowed.
    pub(crate) async fn publish(
        &self,
        operator: &str,
        key: Option<&[u8]>,
        mut message: Message,
    ) -> Result<Option<PublishOutcome>, Status> {
        let context = &self.handle.context;
        if !context.serves() {
            return Ok(None);
        }
        check_behaviour(&context.replica, quartet_broker::LINKS_SINCE, "messages over HTTP")?;
        self.check(&message).map_err(Status::invalid_argument)?;
        let (mut connection, mut encoded) = (InternalConnection::new(context), BytesMut::new());
        encode_message(&message, &mut encoded);
        if context.replica.behaviour() >= quartet_broker::RELAY_SINCE && *context.replica.has_links().borrow()
        {
            message.published_by =
                operator.try_into().ok().map(|user| PublishedBy { user, ..PublishedBy::default() }.into());
        }
        let command = ClusterCommand::PublishOnce(PublishOnce {
            requester: connection.id,
            // Without a key it still needs one, since it may be proposed several times.
            key: PublishKey(
                key.map_or_else(rand::random, |key| hash(&[operator.as_bytes(), b"\n", key].concat())),
            ),
            content: u64::from_be_bytes(hash(&encoded)),
            valid_until: context.replica.read(Broker::time).plus_seconds(VALID_FOR),
            message,
        });
        Ok(match connection.ask(&command).await {
            Some(ServerPacket::Published(outcome)) => Some(outcome),
            _ => None,
        })
    }

    /// The rules that a client's message has to keep.
    fn check(&self, message: &Message) -> Result<(), String> {
        let is_delayed =
            Delay::of(&message.topic).is_some() && self.replica().behaviour() >= COLLECTORS_SINCE;
        if message.topic.is_reserved() && !is_delayed {
            return Err(format!("topics that begin with {RESERVED_LEVELS} belong to the cluster"));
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
