//! The leader searches a stream for the stored messages that a reader has asked for. A search runs in short steps.
//!
//! Each item of a stream carries a signature (a short hash) of its topic, so most items are ruled out without reading their messages. For
//! the remaining items, the search reads one message per topic to check the topic against the reader's filter. An index of topics
//! would cost every publisher a write.

mod signature_map;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;
use core::ops::Range;

use quartet_broker::{
    AccessState, Broker, Delivery, History, HistoryRequest, LinkTenants, Mark, PurgedPositions, SessionSlot,
    SignatureFilter, matches_in_stream,
};
use quartet_codec::backlog::sift_piece;
use roaring::RoaringTreemap;

use super::RETRY_INTERVAL;
use super::source::{BacklogSource, decode_piece_containing, piece_containing};
use crate::Moment;
use signature_map::SignatureMap;

/// The number of stream items that one search step may examine, which takes about 10 ms. Reading a message counts as [`MESSAGE_COST`]
/// items.
const STEP_BUDGET: u64 = 256 << 10;
const MESSAGE_COST: u64 = 128;

/// Limits on searches through stream history. The first caps those that run at once, to bound the CPU that stream readers use. The second
/// also counts those whose result is not applied yet, to bound their share of a log entry.
const MAX_RUNNING: usize = 2;
const MAX_IN_FLIGHT: usize = 8;

/// A stream search caches which topics match the reader's filter, at about 30 bytes per topic. These limit the cached topics of one search,
/// and of all searches that wait for their next step.
const MAX_TOPICS: usize = 1 << 20;
const MAX_TOTAL_TOPICS: usize = 4 << 20;

/// A search through a stream's stored messages for those that one subscriber has asked to replay. Each call of `run` does a bounded part of
/// the work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    request: HistoryRequest,
    signatures: SignatureFilter,
    /// The ranges of stream positions that were skipped, for example by a restore, and hold no messages. In ascending order.
    gaps: Vec<Range<u64>>,
    purged: PurgedPositions,
    /// For a link that may not reach all tenants: those that it may, and the ACL, which knows the rest. A client's node checks each
    /// message itself.
    link: Option<(LinkTenants, AccessState)>,
    findings: Findings,
    /// How many more items the current step may examine.
    budget: u64,
}

/// The results that a search carries from one step to the next.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Findings {
    /// Caches whether each topic matches the reader's filter, so that only one message per topic is read from disk. `None` means no match.
    /// `Some(n)` is a match, with `n` messages picked so far for a request for the last N per topic.
    topics: SignatureMap<Option<u32>>,
    /// The positions picked so far for a reader that wants the last N messages of each topic. The scan runs backwards, and has covered
    /// `looked_back` positions from the end.
    chosen: RoaringTreemap,
    looked_back: u64,
}

impl Search {
    /// Runs one step of the search. Returns the messages found, and the range of positions that the step has covered.
    pub(super) fn run<S: BacklogSource>(&mut self, source: &mut S) -> Result<History, S::Error> {
        let (mut request, mut items) = (self.request.clone(), Vec::new());
        let until = request.unread.end;
        request.unread.end = match request.last {
            0 => self.scan_forwards(source, &mut items)?,
            _ if self.scan_backwards(source)? => self.take_chosen(source, &mut items)?,
            _ => request.unread.start,
        };
        Ok(History { request, until, items })
    }

    /// Scans the stream forwards, and adds matching items to `found`. Returns the position at which the next step continues.
    fn scan_forwards<S: BacklogSource>(
        &mut self,
        source: &mut S,
        found: &mut Vec<Delivery>,
    ) -> Result<u64, S::Error> {
        let (mut position, end) = (self.past_gaps(self.skip_earlier(source)?), self.request.unread.end);
        let count = self.request.count;
        while position < end
            && self.budget > 0
            && (found.len() as u64) < count
            && let Some(piece) = piece_containing(source, self.request.backlog, position)?
        {
            let positions = position..end.min(piece.last + 1);
            let items = sift_piece(piece.last, piece.value, &self.signatures)?;
            for (position, item) in items.into_iter().filter(|(position, _)| positions.contains(position)) {
                if found.len() as u64 == count {
                    return Ok(position);
                }
                match self.try_match(position, &item, source)? {
                    Some(true) => found.push(Delivery { mark: Mark::Position(position), ..item }),
                    Some(false) => {}
                    None => return Ok(position),
                }
            }
            self.budget = self.budget.saturating_sub(positions.end - positions.start);
            position = self.past_gaps(positions.end);
        }
        Ok(position)
    }

    /// Moves `position` forward over any range of stream positions that holds no messages, but not beyond the end of the requested range.
    fn past_gaps(&self, position: u64) -> u64 {
        self.gaps
            .iter()
            .fold(position, |at, gap| if gap.contains(&at) { gap.end } else { at })
            .min(self.request.unread.end)
    }

    /// Moves the exclusive `end` of a range back over any stream positions that hold no messages.
    fn before_gaps(&self, end: u64) -> u64 {
        self.gaps
            .iter()
            .rfold(end, |end, gap| if gap.start < end && end <= gap.end { gap.start } else { end })
    }

    /// Skips the messages that are older than the reader's start time, and returns the position from which to scan. Times ascend, so this
    /// is a binary search.
    fn skip_earlier<S: BacklogSource>(&self, source: &mut S) -> Result<u64, S::Error> {
        let HistoryRequest { backlog, since, ref unread, .. } = self.request;
        let (mut low, mut high, mut probe) = (unread.start, unread.end, self.past_gaps(unread.start));
        while since.0 > 0
            && low < high
            && let Some((first, items)) = decode_piece_containing(source, backlog, probe)?
        {
            match items.last().is_some_and(|last| last.link_time < since) {
                true => low = high.min(first + items.len() as u64),
                false => high = first,
            }
            (low, high) = (self.past_gaps(low), self.before_gaps(high));
            probe = self.past_gaps(low.midpoint(high));
        }
        Ok(low)
    }

    /// Scans the stream backwards to choose the last N messages of each topic. Returns whether the scan is complete.
    fn scan_backwards<S: BacklogSource>(&mut self, source: &mut S) -> Result<bool, S::Error> {
        let HistoryRequest { backlog, last, unread, .. } = self.request.clone();
        while let end = self.before_gaps(unread.end - self.findings.looked_back)
            && end > unread.start
        {
            let Some((first, items)) = decode_piece_containing(source, backlog, end - 1)? else {
                return Ok(false);
            };
            for position in (first.max(unread.start)..end).rev() {
                let item = &items[(position - first) as usize];
                if self.budget > 0 && self.has_enough_of_topic(item) {
                    self.budget -= 1;
                    self.findings.looked_back = unread.end - position;
                    continue;
                }
                let Some(is_wanted) = self.try_match(position, item, source)? else { return Ok(false) };
                let count = if let Mark::Topic(signature) = item.mark
                    && is_wanted
                {
                    self.findings.topics.get_mut(&signature)
                } else {
                    None
                };
                // Pick the message unless its topic already has the requested number. A topic that did not fit into the cache cannot be
                // counted, so all of its messages are picked.
                if is_wanted
                    && count
                        .and_then(Option::as_mut)
                        .is_none_or(|count| mem::replace(count, last.min(count.saturating_add(1))) < last)
                {
                    self.findings.chosen.insert(position);
                }
                self.findings.looked_back = unread.end - position;
            }
        }
        Ok(true)
    }

    /// Whether the item's topic is known not to match, or has its last messages already. That is true of nearly all items of a long stream.
    fn has_enough_of_topic(&self, item: &Delivery) -> bool {
        let Mark::Topic(signature) = item.mark else { return false };
        self.findings
            .topics
            .get(&signature)
            .is_some_and(|count| count.is_none_or(|count| count >= self.request.last))
    }

    fn take_chosen<S: BacklogSource>(
        &mut self,
        source: &mut S,
        found: &mut Vec<Delivery>,
    ) -> Result<u64, S::Error> {
        self.findings.chosen.remove_range(..self.request.unread.start);
        let (mut first, mut items, mut budget) = (0, Vec::new(), STEP_BUDGET);
        for position in &self.findings.chosen {
            if found.len() as u64 == self.request.count || budget == 0 {
                return Ok(position);
            }
            if position >= first + items.len() as u64 {
                let Some(next) = decode_piece_containing(source, self.request.backlog, position)? else {
                    return Ok(position);
                };
                (first, items) = next;
                budget = budget.saturating_sub(items.len() as u64);
            }
            found.push(Delivery {
                mark: Mark::Position(position),
                ..items[(position - first) as usize].clone()
            });
        }
        Ok(self.request.unread.end)
    }

    /// Whether a stream item matches the reader's topic filter and start time. Returns `None` if the search must pause: this step has
    /// reached its work limit, or the message cannot be read now.
    fn try_match<S: BacklogSource>(
        &mut self,
        position: u64,
        item: &Delivery,
        source: &mut S,
    ) -> Result<Option<bool>, S::Error> {
        let Some(budget) = self.budget.checked_sub(1) else { return Ok(None) };
        self.budget = budget;
        let Mark::Topic(signature) = item.mark else { return Ok(Some(false)) };
        if item.link_time < self.request.since || !self.signatures.may_match(signature) {
            return Ok(Some(false));
        }
        if self.purged.contains(position) {
            return Ok(Some(false));
        }
        if let Some(known) = self.findings.topics.get(&signature) {
            return Ok(Some(known.is_some()));
        }
        let mut is_wanted = self.request.filter.as_str() == "#" && self.link.is_none();
        if !is_wanted {
            let Some(message) = source.message(item.handle)? else { return Ok(None) };
            // A message that a recovery could not read was replaced by a placeholder, which lacks the original topic. Treat it as a match,
            // and do not cache the result.
            if message.is_lost() {
                return Ok(Some(true));
            }
            let topic = message.topic.as_str();
            is_wanted = matches_in_stream(&self.request.filter, topic)
                && self.link.as_ref().is_none_or(|(tenants, access)| tenants.may_reach(&access.list, topic));
            self.budget = budget.saturating_sub(MESSAGE_COST);
        }
        if self.findings.topics.len() < MAX_TOPICS {
            self.findings.topics.insert(signature, is_wanted.then_some(0));
        }
        Ok(Some(is_wanted))
    }

    /// Whether the search's last step stopped at its work limit, so that another step would make progress.
    fn is_unfinished(&self) -> bool {
        self.budget == 0
    }
}

/// Schedules the leader's searches through stream history, so that all subscribers who replay a stream get their turn.
#[derive(Debug, Default)]
pub(super) struct Searches {
    /// The request in progress for each reader, with the time at which its result was proposed. The time is `None` while the search runs.
    pending: BTreeMap<SessionSlot, (HistoryRequest, Option<Moment>)>,
    /// Each reader's unfinished search, kept between steps so that its topic cache and its scan progress are not lost.
    paused: BTreeMap<SessionSlot, Box<Search>>,
    /// The reader that was served last. The next round starts after this reader, so that no reader starves.
    last: Option<SessionSlot>,
}

impl Searches {
    /// Returns the search steps to start now. Called after each applied entry.
    pub(super) fn next_reads(&mut self, now: Moment, broker: &Broker) -> Vec<Search> {
        let is_open = |pending: &HistoryRequest| {
            broker.disk_reads().history_request(pending.session).is_some_and(|wanted| wanted == *pending)
        };
        self.pending
            .retain(|_, (pending, at)| at.is_none_or(|at| now - at < RETRY_INTERVAL && is_open(pending)));
        let running = self.pending.values().filter(|(_, at)| at.is_none()).count();
        let free_slots =
            MAX_RUNNING.saturating_sub(running).min(MAX_IN_FLIGHT.saturating_sub(self.pending.len()));
        let wanted = broker
            .disk_reads()
            .history_requests(self.last)
            .filter(|request| !self.pending.contains_key(&request.session));
        let wanted = Vec::from_iter(wanted.take(free_slots));
        let search = |mut request: HistoryRequest| {
            self.last = Some(request.session);
            self.pending.insert(request.session, (request.clone(), None));
            request.count =
                request.count.min(broker.disk_reads().ration().of_history(request.session).unwrap_or(1));
            let before =
                self.paused.remove(&request.session).filter(|before| request.continues(&before.request));
            let findings = before.map(|before| before.findings).unwrap_or_default();
            Search {
                signatures: broker.disk_reads().signature_filter(&request.filter),
                gaps: broker.disk_reads().stream_gaps(request.backlog).to_vec(),
                purged: broker.receivers().purged_positions(request.backlog, request.unread.clone()),
                link: match broker.tenants_of_link(request.session) {
                    Some(tenants) if !tenants.all && broker.access().list.guards_tenants() => {
                        Some((tenants.clone(), broker.access().clone()))
                    }
                    Some(_) | None => None,
                },
                request,
                findings,
                budget: STEP_BUDGET,
            }
        };
        wanted.into_iter().map(search).collect()
    }

    /// Records that a search step has finished, and that its result `history` is being proposed.
    pub(super) fn finish_step(&mut self, now: Moment, search: Box<Search>, history: &History) {
        let session = search.request.session;
        if search.is_unfinished() && history.request.unread.is_empty() {
            self.pending.remove(&session);
        } else if let Some((_, at)) = self.pending.get_mut(&session) {
            *at = Some(now);
        }
        if history.request.unread.end < history.until {
            // Save the unfinished search for its next step, and evict other saved searches to bound their memory. This is also how the
            // searches of departed readers are removed.
            let cost = |search: &Search| {
                search.findings.topics.len()
                    + search.findings.chosen.len() as usize / 16
                    + MAX_TOTAL_TOPICS / 1024
            };
            let mut all = self.paused.values().map(|other| cost(other)).sum::<usize>() + cost(&search);
            while all > MAX_TOTAL_TOPICS
                && let Some((_, other)) = self.paused.pop_last()
            {
                all -= cost(&other);
            }
            self.paused.insert(session, search);
        }
    }
}

#[cfg(test)]
mod tests;
