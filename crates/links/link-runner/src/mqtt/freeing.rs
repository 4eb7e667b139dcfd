//! Frees the link's packet identifiers at the other broker after a restore.
//!
//! With `--client-id`, a restored link resumes the session of the lost cluster. That may have open QoS 2 handshakes of which the backup
//! knows nothing, and the broker would take a new message with such an identifier for a duplicate. So one connection only sends a PUBREL
//! for each identifier. What the broker sends meanwhile stays unacknowledged, and comes again.

use quartet_broker::RelaySource;
use quartet_link::{note, read_note};
use quartet_packet::{ConnAck, Packet, PacketId, PubRel, QoS};

use super::SILENCE;
use super::packets::{PacketReader, PacketWriter};
use crate::error::{Failure, MqttError};
use crate::timeouts::within;
use crate::{LinkSession, Runner, losses};

/// The key of the note with the link's identity at its last connection. A restore changes the identity.
const NOTE: &str = "identity";

/// How many PUBRELs are unanswered at once. Their answers fit into the buffers of a socket.
const AT_ONCE: usize = 1024;

/// Returns whether this connection was used to free identifiers. The link then needs a new one.
pub(super) async fn free_ids_if_restored(
    runner: &Runner,
    session: &mut dyn LinkSession,
    connack: &ConnAck,
    (reader, writer): (&mut PacketReader, &mut PacketWriter),
) -> Result<bool, Failure> {
    if runner.plan.definition.client_id.is_none() {
        return Ok(false);
    }
    let is_restored = read_note::<String>(&session.note(NOTE)).is_some_and(|noted| noted != runner.stream);
    let has_qos2 =
        connack.maximum_qos == QoS::ExactlyOnce && runner.plan.definition.maximum_qos.unwrap_or(2) == 2;
    let must_free = is_restored && connack.session_present && has_qos2 && !runner.plan.filters.is_empty();
    if must_free {
        // A runner that has lost its link without knowing it must not release the handshakes of its successor.
        session.take(0).await?;
        let view = session.view()?;
        // The last identifiers before the free one are those of the handshakes that the backup knows. They go on as they are.
        let count = usize::from(u16::MAX).saturating_sub(view.inflight as usize);
        let all = (view.free_packet_id.get()..=u16::MAX).chain(1..).take(count);
        for ids in Vec::from_iter(all.filter_map(PacketId::new)).chunks(AT_ONCE) {
            let released = within(SILENCE, release(ids, reader, writer)).await;
            released.map_err(|why| MqttError::NotFreed { why: why.into() })?;
        }
    }
    losses::commit(runner, session, None, vec![RelaySource::Note(note(NOTE, &runner.stream))]).await?;
    Ok(must_free)
}

async fn release(
    ids: &[PacketId],
    reader: &mut PacketReader,
    writer: &mut PacketWriter,
) -> Result<(), Failure> {
    ids.iter().try_for_each(|id| writer.put(&Packet::PubRel(PubRel::new(*id))))?;
    let mut open = ids.len();
    while open > 0 {
        match reader.decode()? {
            Some(packet) => open -= usize::from(matches!(packet, Packet::PubComp(_))),
            None => tokio::select! {
                written = writer.write(), if writer.is_due => written?,
                read = reader.read() => read.map(drop)?,
            },
        }
    }
    Ok(())
}
