//! Publishes the messages that were saved from the log of a lost site, after another site has taken over.

use quartet_admin::Perform;
use quartet_admin::sites::{self, OriginalKey, PublishSaved, SavedPublished};
use quartet_broker::{
    ClusterCommand, KeyScope, MessageId, PublishKey, PublishedBy, SavedMessage, SavedOutcome, ServerPacket,
    Timestamp, UNKEYED_FOR,
};
use quartet_clients::http_publishers::HTTP_CLIENT_ID;
use quartet_clients::internal_connection::InternalConnection;
use quartet_link::message_json::MessageJson;
use quartet_replica::sites::Lineage;
use tonic::Status;

use super::publish::truncated_sha256;
use super::service::{Service, refused};

/// The maximum number of messages in one command. Applying that many takes a few milliseconds.
const AT_ONCE: usize = 512;

impl Perform<PublishSaved> for Service {
    async fn perform(&self, request: PublishSaved) -> Result<SavedPublished, Status> {
        let (mut counts, lineage, mut lines) =
            (SavedPublished::default(), self.replica().status().lineage, Vec::new());
        for line in request.messages {
            if is_inherited(&line.key, &lineage) {
                counts.repeated += 1;
                continue;
            }
            let key = line.key.clone();
            let mut saved = self.read_saved(line).map_err(|why| failed(&key, &why))?;
            saved.message.retain &= request.keeps_retain;
            lines.push((key, saved));
        }
        let (mut rest, mut most) = (&lines[..], AT_ONCE);
        while let Some((key, _)) = rest.first() {
            let outcomes =
                self.publish_saved(rest.iter().take(most).map(|(_, saved)| saved.clone()).collect()).await;
            let outcomes = outcomes.ok_or_else(|| failed(key, "the cluster has not confirmed it"))?;
            for ((key, saved), outcome) in rest.iter().zip(&outcomes) {
                count(*outcome, &mut counts)
                    .map_err(|why| failed(&format!("{key} to {:?}", saved.message.topic.as_str()), &why))?;
            }
            // Limit the next batch to twice what this one got done. Messages with many receivers use up an entry's capacity early, and the
            // rest of the command was then replicated in vain.
            (rest, most) = (&rest[outcomes.len()..], AT_ONCE.min(2 * outcomes.len()));
        }
        Ok(counts)
    }
}

impl Service {
    fn read_saved(&self, line: sites::SavedMessage) -> Result<SavedMessage, String> {
        let sites::SavedMessage {
            key,
            client_id,
            http_user,
            user,
            message_id,
            date,
            original_key,
            message,
            time: _,
        } = line;
        let mut message = serde_json::from_value::<MessageJson>(message)
            .map_err(|error| error.to_string())?
            .into_message()
            .map_err(|why| why.to_string())?;
        self.check_like_mqtt(&message)?;
        let (client_id, user) =
            (http_user.as_ref().map(|_| HTTP_CLIENT_ID.to_owned()).or(client_id), http_user.or(user));
        let (is_judged, name) = (user.is_some(), |name: Option<String>| {
            name.unwrap_or_default().try_into().map_err(|_| "its publisher has no valid name")
        });
        let saved_at = Some(date.map_or_else(|| self.replica().date(), Timestamp));
        message.published_by = Some(
            PublishedBy {
                client_id: name(client_id)?,
                user: name(user)?,
                is_republished: false,
                saved_at,
                key: None,
            }
            .into(),
        );
        message.id =
            message_id.map(|id| MessageId::parse(&id).ok_or("its message_id is not valid")).transpose()?;
        let place = parse_key_hash(&key)
            .unwrap_or_else(|| PublishKey(truncated_sha256(&[b"\0\0", key.as_bytes()].concat())));
        let key = original_key.map(|key| scoped(key).ok_or("its original_key is not valid")).transpose()?;
        Ok(SavedMessage { position_hash: place, key, has_known_user: is_judged, message })
    }

    async fn publish_saved(&self, messages: Vec<SavedMessage>) -> Option<Vec<SavedOutcome>> {
        let mut connection =
            self.handle.context.serves().then(|| InternalConnection::new(&self.handle.context))?;
        let command = quartet_broker::PublishSaved {
            requester: connection.id,
            valid_until: self.replica().time().plus_seconds(UNKEYED_FOR),
            messages,
        };
        match connection.ask(&ClusterCommand::PublishSaved(command)).await? {
            ServerPacket::SavedPublished(outcomes) => Some(outcomes),
            _ => None,
        }
    }
}

fn count(outcome: SavedOutcome, counts: &mut SavedPublished) -> Result<(), String> {
    match outcome {
        SavedOutcome::Published => counts.published += 1,
        SavedOutcome::Repeated => counts.repeated += 1,
        SavedOutcome::Denied => counts.denied += 1,
        SavedOutcome::Outdated => counts.outdated += 1,
        SavedOutcome::Waits(Some(limit)) => return Err(format!("a limit is reached ({})", limit.name())),
        SavedOutcome::Waits(None) => {
            return Err("the idempotency keys of the last 10 minutes fill their room; run this again later"
                .to_owned());
        }
    }
    Ok(())
}

/// Whether this cluster's history already contains the log entry that a saved message's `key` names. That happens if the messages were
/// saved for a site promotion that was later reverted.
fn is_inherited(key: &str, lineage: &Lineage) -> bool {
    let mut parts = key.split('-');
    let mut place = || {
        Some((
            u128::from_str_radix(parts.next()?, 16).ok()?,
            parts.next()?.parse().ok()?,
            parts.next()?.parse().ok()?,
        ))
    };
    place().is_some_and(|(cluster_id, term, index)| {
        cluster_id == lineage.cluster_id
            || lineage.fork_point(cluster_id).is_some_and(|cut| !cut.lacks(term, index))
    })
}

fn failed(key: &str, why: &str) -> Status {
    refused(format!("the message {key}: {why}"))
}

fn parse_key_hash(text: &str) -> Option<PublishKey> {
    u128::from_str_radix(text, 16)
        .ok()
        .filter(|_| text.len() == 32)
        .map(|hash| PublishKey(hash.to_be_bytes()))
}

fn scoped(key: OriginalKey) -> Option<(PublishKey, KeyScope)> {
    Some(match key {
        OriginalKey::Mqtt { user, key } => {
            (PublishKey([0; 16]), KeyScope::Mqtt { user: user.try_into().ok()?, key: key.try_into().ok()? })
        }
        OriginalKey::Http(hash) => (parse_key_hash(&hash)?, KeyScope::Http),
    })
}
