//! Repairs damaged message files with data from a peer, and supplies data for a peer's repairs.
//!
//! The peer's checkpoint may be earlier or later than this node's. Either way the peer has every message of the range that a queue still
//! needs. The readable local messages are kept too, because this node's current checkpoint may refer to some that the peer has deleted.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::NodeId;
use quartet_host::thread::{block_on, spawn_blocking};
use quartet_raft_log::MemberRecord;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::Status;

use crate::Error;
use crate::disk::backlog::block::Block;
use crate::disk::backlog::{Damage, FILE_BYTES, FilesWriter, MessageFile, MessageFiles};
use crate::disk::blocking;
use crate::formed::Formed;
use crate::peers::proto;
use crate::tick::tick;

/// How often to check for damage and try to repair it. A reader of a damaged message waits for several attempts.
const INTERVAL: Duration = Duration::from_secs(1);

/// A fetch is abandoned if the peer sends nothing for this long. The peer may have to write a checkpoint first.
const SILENCE: Duration = Duration::from_secs(20);

/// How many message blocks are buffered between the network and the disk.
const WAITING: usize = 16;

/// Repairs all damage that is found, until the replica stops.
pub(crate) async fn run(formed: Arc<Formed>) {
    let work = async {
        loop {
            tick(INTERVAL).await;
            let Some(files) = formed.checkpoints.database().map(|database| Arc::clone(&database.files))
            else {
                continue;
            };
            for damage in files.damage.all() {
                // An earlier repair in this loop may already have covered this range.
                if files.damage.within(&damage.numbers).is_some() {
                    repair(&formed, &files, &damage).await;
                }
            }
        }
    };
    formed.shutdown.stopping.run_until_cancelled(work).await;
}

async fn repair(formed: &Formed, files: &Arc<MessageFiles>, damage: &Damage) {
    let old = files.within(&damage.numbers);
    let first = old.iter().map(|file| file.name.first).fold(*damage.numbers.start(), u64::min);
    let last = old.iter().map(|file| file.name.last).fold(*damage.numbers.end(), u64::max);
    let mut refusals = Vec::new();
    for (node, member) in formed.members().into_iter().filter(|(node, _)| *node != formed.node()) {
        match fetch(formed, node, &member, files, &old, first..=last).await {
            Ok(new) => {
                if files.replace(&old, new) {
                    files.damage.forget(&(first..=last));
                    formed.counters.backlog_files_repaired.one();
                    tracing::warn!(
                        "the messages {first} to {last} of {} were repaired from {member}",
                        damage.path.display()
                    );
                    // Write a new checkpoint, because the current one may refer to messages that the peer had already deleted.
                    formed.raft.trigger().snapshot().await.ok();
                }
                return;
            }
            Err(status) => refusals.push(format!("{member}: {}", status.message())),
        }
    }
    if files.damage.set_unsupplied(damage) {
        let why = if refusals.is_empty() { "this node has none".to_owned() } else { refusals.join("; ") };
        tracing::error!(
            "no peer supplies the damaged messages of {} ({why}); this node keeps asking; if no node has them, end the sessions that \
             wait for them, or restore a backup",
            damage.path.display()
        );
    }
}

/// Writes new files from the peer's messages and from what can be read of the `old` files.
async fn fetch(
    formed: &Formed,
    node: NodeId,
    member: &MemberRecord,
    files: &Arc<MessageFiles>,
    old: &[Arc<MessageFile>],
    numbers: RangeInclusive<u64>,
) -> Result<Vec<Arc<MessageFile>>, Status> {
    let silent = |_| Status::deadline_exceeded("it does not answer");
    let mut client = formed.peers.channels(node, member)?.snapshot.clone();
    let request = formed
        .peers
        .request(node, proto::FetchBacklogRequest { first: *numbers.start(), last: *numbers.end() });
    let mut answers =
        formed.peers.answer(node, timeout(SILENCE, client.fetch_backlog(request)).await.map_err(silent)?)?;
    let (blocks, mut received) = mpsc::channel(WAITING);
    let (writer, old) = (FilesWriter::new(files, FILE_BYTES), old.to_vec());
    let written = blocking(move || merge(writer, &old, std::iter::from_fn(|| block_on(received.recv()))));
    let receive = async move {
        loop {
            let answer = timeout(SILENCE, answers.message()).await.map_err(silent)??;
            let bytes = answer.ok_or_else(|| Status::data_loss("its answer ends early"))?.messages;
            if bytes.is_empty() {
                return Ok(());
            }
            let block = Block::parse(bytes).map_err(Status::data_loss)?;
            if !numbers.contains(block.numbers().start()) || !numbers.contains(block.numbers().end()) {
                return Err(Status::data_loss("it sends other messages than those asked for"));
            }
            // Sending fails only if the writer has failed, and its error is reported below.
            blocks.send(block).await.ok();
        }
    };
    let (written, received) = tokio::join!(written, receive);
    // On an error the writer is dropped, which removes its new files.
    received?;
    let finished = async {
        let writer = written??;
        blocking(move || writer.finish()).await?
    };
    finished.await.map_err(|error: Error| Status::internal(error.to_string()))
}

/// Merges the readable messages of the `own` files with those `supplied` by a peer, writing each once and in order. Blocks the thread.
fn merge(
    mut writer: FilesWriter,
    own: &[Arc<MessageFile>],
    supplied: impl Iterator<Item = Block>,
) -> Result<FilesWriter, Error> {
    let messages =
        |block: Block| block.messages().map(|(number, bytes)| (number, bytes.to_vec())).collect::<Vec<_>>();
    let mut own = own.iter().flat_map(|file| file.blocks(0)).flatten().flat_map(messages).peekable();
    for block in supplied {
        for (number, message) in block.messages() {
            while let Some((before, message)) = own.next_if(|(own, _)| *own <= number) {
                if before < number {
                    writer.push(before, &message)?;
                }
            }
            writer.push(number, message)?;
        }
    }
    own.try_for_each(|(number, message)| writer.push(number, &message))?;
    Ok(writer)
}

/// Streams the blocks with the messages in `numbers` to a peer that is repairing its files.
pub(crate) async fn supply(
    formed: &Formed,
    numbers: RangeInclusive<u64>,
) -> Result<mpsc::Receiver<Result<proto::BacklogBlock, Status>>, Status> {
    let unavailable = |error: Error| Status::unavailable(error.to_string());
    let last = *numbers.end();
    if formed.applier.lock().broker.next_message().0 <= last {
        return Err(Status::unavailable("it has not applied these messages yet"));
    }
    let covering = async || {
        let Some(database) = formed.checkpoints.database() else { return Ok(None) };
        blocking(
            move || Ok((database.snapshot().next_message()? > last).then(|| Arc::clone(&database.files))),
        )
        .await?
    };
    let mut files = covering().await.map_err(unavailable)?;
    if files.is_none() {
        formed.checkpoint().await.map_err(unavailable)?;
        files = covering().await.map_err(unavailable)?;
    }
    // Before its first sweep a node does not know whether it has lost a file itself.
    let files = files.filter(|files| files.is_checked());
    let files = files.ok_or_else(|| Status::unavailable("it has not checked its own files yet"))?;
    if let Some(damage) = files.damage.within(&numbers) {
        return Err(Status::data_loss(damage.to_string()));
    }
    let (blocks, sent) = mpsc::channel(WAITING);
    let held = files.within(&numbers);
    spawn_blocking(move || {
        let give = |messages| block_on(blocks.send(Ok(proto::BacklogBlock { messages }))).is_ok();
        for file in &held {
            for block in file.blocks(*numbers.start()) {
                match block.map(|block| block.part(&numbers)) {
                    Ok(Some((_, bytes))) if !give(bytes.clone()) => return,
                    Ok(_) => {}
                    Err(damage) => {
                        let status = Status::data_loss(files.found(file, damage).to_string());
                        return drop(block_on(blocks.send(Err(status))));
                    }
                }
            }
        }
        give(bytes::Bytes::new());
    });
    Ok(sent)
}
