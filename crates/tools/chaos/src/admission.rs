//! Checks before a run that the targets admit its clients. A wrong password would otherwise be tried hundreds of times. And under an ACL
//! that denies the topics, MQTT 3.1.1 messages are acknowledged and dropped, which the checker would report as lost.

use std::time::Duration;

use quartet_client::{Connection, ConnectionError, OpenError, Target};
use quartet_packet::{Packet, PacketId, Publish, QoS, ReasonCode, Version};
use tokio::time::timeout;

use crate::Error;
use crate::run_state::RunState;

/// A target that does not answer in this time may still be starting. The run's clients wait for it.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Fails only for a refusal that another try cannot change.
pub(crate) async fn check(run: &RunState) -> Result<(), Error> {
    let Some(target) = run.dialer.targets.first() else { return Ok(()) };
    match timeout(ANSWER_TIMEOUT, refusal(run, target)).await {
        Ok(Some(why)) => Err(Error::Usage(format!("{}: {why}", target.name))),
        Ok(None) | Err(_) => Ok(()),
    }
}

async fn refusal(run: &RunState, Target { url, transport, .. }: &Target) -> Option<String> {
    // Only MQTT 5.0 has a code for a denied message. A broker without it refuses the version, which is ignored here.
    let mut connection = match Connection::open_over(transport, &url.host, url.port, Version::V5).await {
        Ok(connection) => connection,
        Err(OpenError::Tls(why)) => return Some(why),
        Err(OpenError::Io(_) | OpenError::WebSocket { .. }) => return None,
    };
    match connection
        .login(run.dialer.connect_packet(Version::V5, &run.name.probe(0)))
        .await
        .map(|connack| connack.reason)
    {
        Ok(ReasonCode::Success) => {}
        Ok(ReasonCode::BadUserNameOrPassword | ReasonCode::NotAuthorized | ReasonCode::Banned) => {
            return Some("the login is refused; check -u and -P, --cert and --id-prefix".to_owned());
        }
        Err(error @ (ConnectionError::Tls | ConnectionError::Http)) => {
            return Some(format!("{error}; write the target with mqtts://, ws:// or wss://"));
        }
        Ok(_) | Err(_) => return None,
    }
    // A stream or a work queue would keep this message, and hand it to the run's subscribers.
    let is_denied = run.load.passage.is_none()
        && probe_for_denial(&mut connection, &format!("{}-check/0/0", run.name.prefix())).await?;
    let _left = connection.disconnect().await;
    is_denied.then(|| {
        format!(
            "the ACL denies publishing below {}; allow that, or name an allowed topic with --topic-prefix",
            run.name.below_prefix("chaos/")
        )
    })
}

async fn probe_for_denial(connection: &mut Connection, topic: &str) -> Option<bool> {
    let empty = Publish::new(topic.try_into().ok()?, bytes::Bytes::new());
    connection
        .send(&[Packet::Publish(Publish { qos: QoS::AtLeastOnce, packet_id: Some(PacketId::MIN), ..empty })])
        .await
        .ok()?;
    Some(
        matches!(connection.receive().await.ok()?, Packet::PubAck(answer) if answer.reason == ReasonCode::NotAuthorized),
    )
}
