//! Shows and changes streams.

use quartet_admin::Perform;
use quartet_admin::plan::Prepare;
use quartet_admin::streams::{
    AddStream, ChangeStream, GetStream, ListStreams, RemoveStream, Stream, StreamChange, StreamValues,
    Streams,
};
use quartet_broker::{
    Broker, CollectorKind, CollectorRules, LinkView, MessageStream, StreamRules, Timestamp,
};
use quartet_link::LinkDefinition;
use quartet_units::parse_size;
use tonic::Status;

use super::caller::Caller;
use super::clock::Clock;
use super::collectors::{collected_filter, not_found, seconds};
use super::plan::Prepared;
use super::scan::in_turn;
use super::service::{Service, refused};

const KIND: CollectorKind = CollectorKind::Stream;

/// The maximum number of topic filters of one stream. A single log entry subscribes to all of them.
const MAXIMUM_FILTERS: usize = 64;

impl Perform<ListStreams> for Service {
    async fn perform(&self, _: ListStreams) -> Result<Streams, Status> {
        let replica = self.replica().clone();
        let caller = Caller::of_request(&replica)?;
        let describe =
            move |broker: &Broker, name: String| shown(broker.receivers().stream(&name)?, broker, &caller);
        in_turn(move || Streams { streams: replica.read_each(replica.collector_names(KIND), describe) }).await
    }
}

impl Perform<GetStream> for Service {
    async fn perform(&self, GetStream { name }: GetStream) -> Result<Stream, Status> {
        let caller = Caller::of_request(self.replica())?;
        let stored_name = caller.stored_name(&name);
        let found =
            self.replica().read(|broker| shown(broker.receivers().stream(&stored_name)?, broker, &caller));
        found.ok_or_else(|| not_found(KIND, &name))
    }
}

impl Prepare<AddStream> for Service {
    async fn prepare(&self, AddStream { name, body }: AddStream) -> Prepared<'_, Stream> {
        let present_keep = self.replica().read(|broker| present_keep(broker, &name));
        Ok(self
            .add_collector(&name, of_declared(&body, present_keep)?)?
            .then(|()| self.perform(GetStream { name })))
    }
}

impl Prepare<ChangeStream> for Service {
    async fn prepare(&self, ChangeStream { name, body }: ChangeStream) -> Prepared<'_, Stream> {
        let change = |broker: &Broker| edited(find(broker, &name)?.rules.clone(), body).map(Some);
        Ok(self.change_collector(KIND, &name, change)?.then(|()| self.perform(GetStream { name })))
    }
}

/// Finds a link (a bridge to another system) that reads from a stream whose name satisfies `is_meant`.
pub(super) fn reading_link(broker: &Broker, is_meant: impl Fn(&str) -> bool) -> Option<LinkView> {
    let reads_it = |definition: LinkDefinition| definition.from_stream.as_deref().is_some_and(&is_meant);
    broker.inspect().links().find(|view| LinkDefinition::from_json(&view.link.definition).is_ok_and(reads_it))
}

impl Prepare<RemoveStream> for Service {
    async fn prepare(&self, RemoveStream { name }: RemoveStream) -> Prepared<'_, Stream> {
        let last_seen = self.perform(GetStream { name: name.clone() }).await?;
        let plan = |broker: &Broker| match reading_link(broker, |stream| stream == name) {
            Some(view) => Err(refused(format!(
                "the link {} reads this stream, and would get nothing more; remove it first",
                view.name
            ))),
            None => Ok(None),
        };
        Ok(self.change_collector(KIND, &name, plan)?.map(|()| last_seen))
    }
}

pub(super) fn find<'a>(broker: &'a Broker, name: &str) -> Result<&'a MessageStream, Status> {
    broker.receivers().stream(name).ok_or_else(|| not_found(KIND, name))
}

/// How long the stream with this name keeps its messages, in seconds. `None` if there is no such stream.
pub(super) fn present_keep(broker: &Broker, name: &str) -> Option<u32> {
    broker.receivers().stream(name).map(|stream| stream.rules.keep)
}

/// Builds a stream's rules from `values`. No default deletes a message: without `keep`, a new stream has no age limit, and one that
/// exists has its `present_keep`.
pub(super) fn of_declared(
    values: &StreamValues,
    present_keep: Option<u32>,
) -> Result<CollectorRules, Status> {
    let keep = present_keep.unwrap_or(u32::MAX);
    let rules = changed(StreamRules { filters: Vec::new(), keep, maximum: u64::MAX }, values)?;
    if present_keep.is_none() && values.keep.is_none() && values.maximum.is_none() {
        return Err(Status::invalid_argument(
            "a new stream needs keep or maximum, which say when it deletes its oldest messages, read or not; write for example \
             --keep 7d, --keep forever or --maximum 50GiB",
        ));
    }
    Ok(rules)
}

/// Like [`changed`], after single filters are removed and added.
fn edited(mut rules: StreamRules, change: StreamChange) -> Result<CollectorRules, Status> {
    let StreamChange { mut values, add, remove } = change;
    let present = Vec::from_iter(rules.filters.drain(..).map(|filter| filter.as_str().to_owned()));
    if values.filters.is_empty() {
        values.filters = present;
    }
    let removed = remove.map_or_else(Vec::new, |items| items.filters);
    if let Some(unknown) = removed.iter().find(|filter| !values.filters.contains(filter)) {
        return Err(Status::invalid_argument(format!(
            "filters has no {unknown:?} to remove; it has {:?}",
            values.filters
        )));
    }
    values.filters.retain(|filter| !removed.contains(filter));
    for filter in add.into_iter().flat_map(|items| items.filters) {
        if !values.filters.contains(&filter) {
            values.filters.push(filter);
        }
    }
    changed(rules, &values)
}

/// Returns `rules` with the values that the request specifies replaced. The others are unchanged.
fn changed(
    mut rules: StreamRules,
    StreamValues { filters, keep, maximum }: &StreamValues,
) -> Result<CollectorRules, Status> {
    if !filters.is_empty() {
        rules.filters = filters.iter().map(|text| collected_filter(text)).collect::<Result<_, _>>()?;
    }
    if !(1..=MAXIMUM_FILTERS).contains(&rules.filters.len()) {
        return Err(Status::invalid_argument(format!(
            "a stream has 1 to {MAXIMUM_FILTERS} filters; name its topics with --filter"
        )));
    }
    if let Some(text) = keep {
        rules.keep = seconds("keep", text, 1, Some("forever"))?;
    }
    if let Some(text) = maximum {
        let size = parse_size(text)
            .ok()
            .map(|size| size.0)
            .filter(|size| *size > 0)
            .or((text == "unlimited").then_some(u64::MAX));
        let wrong = || {
            Status::invalid_argument(format!(
                "maximum: {text:?} is not possible; write a size such as 50GiB, or unlimited"
            ))
        };
        rules.maximum = size.ok_or_else(wrong)?;
    }
    Ok(CollectorRules::Stream(rules))
}

/// `None` if the stream is not the caller's.
fn shown(stream: &MessageStream, broker: &Broker, caller: &Caller) -> Option<Stream> {
    let date =
        |time: Option<Timestamp>| Clock::of(broker).end(time.map(|time| broker.calendar().date_of(time)));
    let rules = &stream.rules;
    let positions = stream.positions();
    Some(Stream {
        name: caller.seen_name(&stream.name)?.to_owned(),
        filters: rules.filters.iter().map(|filter| caller.seen_filter(filter.as_str())).collect(),
        keep_seconds: Some(rules.keep).filter(|keep| *keep < u32::MAX),
        maximum_bytes: Some(rules.maximum).filter(|most| *most < u64::MAX),
        messages: broker.receivers().messages_in(stream),
        bytes: stream.bytes(),
        first_position: positions.start,
        next_position: positions.end,
        first_time: date(stream.first_time()),
        last_time: date((!positions.is_empty()).then_some(stream.last_time)),
        given_way: stream.evicted,
    })
}
