//! Reads the items of a session's queue, from memory and from disk.

use quartet_broker::Delivery;
use quartet_replica::Replica;
use tonic::Status;

use super::service::refused;

/// Items of a queue, each with its position.
pub(super) struct QueueItems {
    pub(super) items: Vec<(u64, Delivery)>,
    /// The position of the next item; `None` at the end of the queue.
    pub(super) next: Option<u64>,
}

/// Up to `most` items from the position `from` on. A session that does not exist has none.
pub(super) async fn read(
    replica: &Replica,
    client_id: &str,
    from: u64,
    most: usize,
) -> Result<QueueItems, Status> {
    let mut all = QueueItems { items: Vec::new(), next: Some(from) };
    while all.items.len() < most
        && let Some(from) = all.next.take()
        && let Some(page) =
            replica.read(|broker| broker.inspect().queue_page(client_id, from, most - all.items.len()))
    {
        all.items.extend(page.in_memory);
        all.next = page.next;
        if let Some(request) = page.on_disk {
            let found = replica.read_items(request).await.map_err(refused)?;
            if found.is_empty() && is_on_disk(replica, client_id, request.from) {
                let why =
                    format!("this node cannot read position {} of the queue; ask another node", request.from);
                return Err(Status::unavailable(why));
            }
            // A read may end early. It finds nothing if the items have just been loaded into memory, or have left the queue.
            if (found.len() as u64) < request.count {
                all.next = Some(request.from + found.len() as u64);
            }
            all.items.extend((request.from..).zip(found));
        }
    }
    Ok(all)
}

fn is_on_disk(replica: &Replica, client_id: &str, position: u64) -> bool {
    let page = replica.read(|broker| broker.inspect().queue_page(client_id, position, 1));
    page.and_then(|page| page.on_disk).is_some_and(|request| request.from == position)
}
