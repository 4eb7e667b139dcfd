//! Deletes the messages of a stream that match a filter. The state does not know their topics, so this node reads them, and the command
//! names their positions.

mod readers;

use std::time::Instant;

use quartet_admin::plan::{Draft, Prepare};
use quartet_admin::streams::{PurgeStream, Purged};
use quartet_broker::{
    BacklogId, Broker, Capability, Cause, CollectorKind, Delivery, Intent, MAX_PURGED, Mark, MessageLoss,
    Purge, QueueName, Receiver, ReceiverKind, RefillRequest, RegistryChange, SessionSlot, matches_in_stream,
};
use quartet_packet::TopicFilter;
use quartet_replica::Replica;
use tonic::Status;

use self::readers::{Place, Readers};
use super::caller::Caller;
use super::collectors::not_found;
use super::erasure::warnings_of_copies;
use super::plan::Prepared;
use super::scan::{LONGEST, in_turn};
use super::service::{Service, refused};

/// How many items are read at once, and how many of their messages are looked up while `apply` waits.
const ITEMS: u64 = 4096;
const LOOKUPS: usize = 256;

/// One page of the search for matching messages.
struct Search {
    replica: Replica,
    name: String,
    filter: TopicFilter,
    purge: Purge,
    /// The next position to look at.
    next: u64,
}

impl Search {
    /// Returns the messages of the page, and where the next one begins. Blocks.
    fn run(mut self) -> Result<(Purge, Option<u64>), Status> {
        let began = Instant::now();
        let signatures = self.replica.read(|broker| broker.disk_reads().signature_filter(&self.filter));
        while let Some(request) = self.replica.read(|broker| self.next_items(broker, self.next)) {
            let is_full = self.purge.messages.len() + ITEMS as usize > MAX_PURGED;
            if is_full || began.elapsed() > LONGEST {
                return Ok((self.purge, Some(request.from)));
            }
            let items = self.replica.items(request).map_err(refused)?;
            if items.is_empty() {
                self.check_is_gone(request.from)?;
            }
            self.next = request.from + (items.len() as u64).max(1);
            let positions = request.from..self.next;
            let purged = self
                .replica
                .read(|broker| broker.receivers().purged_positions(request.backlog, positions.clone()));
            let mut candidates = Vec::from_iter(positions.zip(items));
            candidates.retain(|(position, item)| {
                matches!(item.mark, Mark::Topic(signature) if signatures.may_match(signature))
                    && !purged.contains(*position)
            });
            if let Some(next) = self.add_matching(&candidates, began)? {
                return Ok((self.purge, Some(next)));
            }
        }
        Ok((self.purge, None))
    }

    /// The next items of the stream from a position on. `None` at its end, or if it is removed.
    fn next_items(&self, broker: &Broker, from: u64) -> Option<RefillRequest> {
        let items = &broker
            .receivers()
            .stream(&self.name)
            .filter(|stream| stream.items.id == self.purge.stream)?
            .items;
        let run = items.runs().iter().map(|run| run.positions()).find(|run| run.end > from)?;
        let from = from.max(run.start);
        // Only a refill needs the name of the queue.
        let queue = QueueName::Session(SessionSlot(0));
        Some(RefillRequest { queue, backlog: items.id, from, count: ITEMS.min(run.end - from) })
    }

    /// Reads each candidate, since two topics can have the same signature. Returns the position at which the time ran out, if it did.
    fn add_matching(
        &mut self,
        mut candidates: &[(u64, Delivery)],
        began: Instant,
    ) -> Result<Option<u64>, Status> {
        while !candidates.is_empty() {
            let handles = Vec::from_iter(candidates.iter().take(LOOKUPS).map(|(_, item)| item.handle));
            let messages = self.replica.find_messages(&handles);
            for ((position, item), message) in candidates.iter().zip(&messages) {
                match message {
                    Some(message) if matches_in_stream(&self.filter, message.topic.as_str()) => {
                        self.purge.messages.push((*position, item.size));
                    }
                    Some(_) => {}
                    None => self.check_is_gone(*position)?,
                }
            }
            candidates = &candidates[messages.len()..];
            if began.elapsed() > LONGEST {
                return Ok(candidates.first().map(|(position, _)| *position));
            }
        }
        Ok(None)
    }

    /// Fails if the stream still has the message at a position that this node could not read.
    fn check_is_gone(&self, position: u64) -> Result<(), Status> {
        let is_there = self.replica.read(|broker| {
            self.next_items(broker, position).is_some_and(|request| request.from == position)
                && !broker
                    .receivers()
                    .purged_positions(self.purge.stream, position..position + 1)
                    .contains(position)
        });
        if is_there {
            return Err(Status::unavailable(format!(
                "this node cannot read the message at position {position}; ask another node"
            )));
        }
        Ok(())
    }
}

impl Prepare<PurgeStream> for Service {
    async fn prepare(
        &self,
        PurgeStream { name: seen_name, filter: seen_filter, from }: PurgeStream,
    ) -> Prepared<'_, Purged> {
        self.check_serving()?;
        self.check_capability(Capability::Erasure, "the purge of a stream")?;
        let caller = Caller::of_request(self.replica())?;
        let name = caller.stored_name(&seen_name);
        let filter = caller.stored_filter(&seen_filter)?;
        if filter.is_shared() {
            return Err(Status::invalid_argument(format!(
                "{seen_filter:?} is a shared subscription; write only its topics"
            )));
        }
        let missing = not_found(CollectorKind::Stream, &seen_name);
        let stream: BacklogId = self
            .replica()
            .read(|broker| Some(broker.receivers().stream(&name)?.items.id))
            .ok_or_else(|| missing.clone())?;
        let own = Receiver::from_suffixed_name(&CollectorKind::Stream.internal_link_name(&name));
        if let Some(place) = Place::parse(&from) {
            let subject = format!("{name} {filter}, in the queues of its readers");
            let readers = Readers { service: self, name, stream, filter };
            let found = readers.find(&place).await?;
            let older = found.items.iter().map(|(_, older)| older).sum();
            let intent = Intent {
                deletions: vec![MessageLoss {
                    is_exact: false,
                    ..MessageLoss::new(own, Cause::Deleted, older)
                }],
                ..Intent::default()
            };
            let commit = async move {
                if older > 0 {
                    self.commit(self.deed("stream purge", &subject), RegistryChange::Record).await?;
                }
                readers.purge(found, place).await.map(|page| seen_by(&caller, page))
            };
            return Ok(Draft { preview: Some(Purged::default()), ..Draft::new(Vec::new(), intent, commit) });
        }
        let next = if from.is_empty() { Ok(0) } else { from.parse() };
        let next = next.map_err(|_| Status::invalid_argument("from is `next` of the page before"))?;
        let purge = Purge { stream, messages: Vec::new() };
        let search = Search {
            replica: self.replica().clone(),
            name: name.clone(),
            filter: filter.clone(),
            purge,
            next,
        };
        let (purge, next) = in_turn(move || search.run()).await??;
        let next = next.map(|position| position.to_string());

        let warnings = self.replica().read(|broker| warnings(broker, &caller, &own, &filter));
        let loss = MessageLoss::new(own, Cause::Deleted, purge.messages.len() as u64);
        let intent = Intent { deletions: vec![loss], ..Intent::default() };
        let preview = Some(Purged { next: next.clone(), ..Purged::default() });
        let next = next.or_else(|| Some(Place::default().text()));
        let commit = async move {
            if purge.messages.is_empty() {
                return Ok(Purged { next, ..Purged::default() });
            }
            let deed = self.deed("stream purge", &format!("{name} {filter}"));
            let changed =
                self.commit(deed, RegistryChange::Purge(purge)).await?.outcome.map_err(|_| missing)?;
            Ok(Purged { removed: changed.added.into(), next, kept_by: Vec::new() })
        };
        Ok(Draft { preview, ..Draft::new(Vec::new(), intent, commit).with_warnings(warnings) })
    }
}

/// A tenant does not learn the client ids of others.
fn seen_by(caller: &Caller, mut page: Purged) -> Purged {
    for client_id in &mut page.kept_by {
        let is_own = client_id.starts_with(&caller.stored_client_id(""));
        *client_id =
            if is_own { caller.seen_client_id(client_id) } else { "(outside the tenant)" }.to_owned();
    }
    page
}

/// Names what else may hold the messages that are purged from the stream `own`.
fn warnings(broker: &Broker, caller: &Caller, own: &Receiver, filter: &TopicFilter) -> Vec<String> {
    let has_retained = !broker.inspect().retained_page(filter, "", 16).items.is_empty();
    let mut others = broker.receivers_with_copies(filter);
    others.retain(|other| other != own);
    if caller.tenant.is_some() {
        others.retain(|other| other.kind != ReceiverKind::Link);
        let names = others
            .iter()
            .filter_map(|other| Some((other.kind.name(), caller.seen_name(other.name.as_str())?)));
        let mut warnings =
            Vec::from_iter(names.map(|(kind, name)| format!("the {kind} {name} may keep copies")));
        warnings.extend(has_retained.then(|| "retained messages match too".to_owned()));
        return warnings;
    }
    let mut warnings = warnings_of_copies(&others, filter.as_str());
    if has_retained {
        warnings
            .push(format!("retained messages match too; quartet retained delete '{filter}' deletes them"));
    }
    warnings
}
