//! The leader looks through a stream for the messages that a reader wants, in short steps.
//!
//! An item has the signature of its topic, so most items are ruled out without their messages. Of the others, one message is read for
//! each topic.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;
use core::ops::Range;

use quartet_broker::{
    Broker, Delivery, History, HistoryRequest, Mark, SessionSlot, SignatureFilter, TopicSignature,
};
use quartet_codec::backlog::sift_piece;
use quartet_packet::TopicFilter;
use roaring::RoaringTreemap;

use super::AGAIN;
use super::source::{BacklogSource, items_around, piece_around};
use crate::Moment;

/// The work of one step, in items: about 10 ms. A message that is read counts as [`MESSAGE_COST`] items.
const STEP: u64 = 256 << 10;
const MESSAGE_COST: u64 = 128;

/// Searches that run at once, and those that are not applied yet. They bound the cores and the part of an entry that readers take.
const RUNNING: usize = 2;
const UNDER_WAY: usize = 8;

/// Most topics that one search remembers, and that all remember between their steps. Each takes about 30 bytes.
const TOPICS: usize = 1 << 20;
const ALL_TOPICS: usize = 4 << 20;

/// One step for one reader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    request: HistoryRequest,
    signatures: SignatureFilter,
    /// Positions without items, ascending.
    gaps: Vec<Range<u64>>,
    findings: Findings,
    /// The work that is left for this step.
    work: u64,
}

/// What earlier steps have found out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Findings {
    /// `None` for a topic that the filter does not match. Else how many of its last messages are chosen.
    topics: BTreeMap<TopicSignature, Option<u32>>,
    /// For the last ones of each topic: their positions, among so many before the end.
    chosen: RoaringTreemap,
    looked_back: u64,
}

impl Search {
    /// Takes the step.
    pub(super) fn run<S: BacklogSource>(&mut self, source: &mut S) -> Result<History, S::Error> {
        let (mut request, mut items) = (self.request.clone(), Vec::new());
        let until = request.unread.end;
        request.unread.end = match request.last {
            0 => self.look_ahead(source, &mut items)?,
            _ if self.look_back(source)? => self.take_chosen(source, &mut items)?,
            _ => request.unread.start,
        };
        Ok(History { request, until, items })
    }

    /// Returns the position at which it has stopped.
    fn look_ahead<S: BacklogSource>(
        &mut self,
        source: &mut S,
        found: &mut Vec<Delivery>,
    ) -> Result<u64, S::Error> {
        let (mut place, end) = (self.past_gaps(self.skip_earlier(source)?), self.request.unread.end);
        let count = self.request.count;
        while place < end
            && self.work > 0
            && (found.len() as u64) < count
            && let Some(piece) = piece_around(source, self.request.backlog, place)?
        {
            let places = place..end.min(piece.last + 1);
            let items = sift_piece(piece.last, piece.value, &self.signatures)?;
            for (place, item) in items.into_iter().filter(|(place, _)| places.contains(place)) {
                if found.len() as u64 == count {
                    return Ok(place);
                }
                match self.wants(&item, source)? {
                    Some(true) => found.push(Delivery { mark: Mark::Position(place), ..item }),
                    Some(false) => {}
                    None => return Ok(place),
                }
            }
            self.work = self.work.saturating_sub(places.end - places.start);
            place = self.past_gaps(places.end);
        }
        Ok(place)
    }

    /// The first position from this one on that is in no gap, or the end of the request.
    fn past_gaps(&self, position: u64) -> u64 {
        self.gaps
            .iter()
            .fold(position, |at, gap| if gap.contains(&at) { gap.end } else { at })
            .min(self.request.unread.end)
    }

    /// The end of a range without the gaps that it ends with.
    fn before_gaps(&self, end: u64) -> u64 {
        self.gaps
            .iter()
            .rfold(end, |end, gap| if gap.start < end && end <= gap.end { gap.start } else { end })
    }

    /// A position before which all messages are too early. Times ascend, so it halves the range.
    fn skip_earlier<S: BacklogSource>(&self, source: &mut S) -> Result<u64, S::Error> {
        let HistoryRequest { backlog, since, ref unread, .. } = self.request;
        let (mut low, mut high, mut probe) = (unread.start, unread.end, self.past_gaps(unread.start));
        while since.0 > 0
            && low < high
            && let Some((first, items)) = items_around(source, backlog, probe)?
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

    /// Chooses the last ones of each topic, from the end. Returns whether that is complete.
    fn look_back<S: BacklogSource>(&mut self, source: &mut S) -> Result<bool, S::Error> {
        let HistoryRequest { backlog, last, unread, .. } = self.request.clone();
        while let end = self.before_gaps(unread.end - self.findings.looked_back)
            && end > unread.start
        {
            let Some((first, items)) = items_around(source, backlog, end - 1)? else { return Ok(false) };
            for place in (first.max(unread.start)..end).rev() {
                let item = &items[(place - first) as usize];
                let Some(is_wanted) = self.wants(item, source)? else { return Ok(false) };
                let count = if let Mark::Topic(signature) = item.mark
                    && is_wanted
                {
                    self.findings.topics.get_mut(&signature)
                } else {
                    None
                };
                // A topic that is not remembered gives all of its messages.
                if is_wanted
                    && count
                        .and_then(Option::as_mut)
                        .is_none_or(|count| mem::replace(count, last.min(count.saturating_add(1))) < last)
                {
                    self.findings.chosen.insert(place);
                }
                self.findings.looked_back = unread.end - place;
            }
        }
        Ok(true)
    }

    fn take_chosen<S: BacklogSource>(
        &mut self,
        source: &mut S,
        found: &mut Vec<Delivery>,
    ) -> Result<u64, S::Error> {
        self.findings.chosen.remove_range(..self.request.unread.start);
        let (mut first, mut items, mut work) = (0, Vec::new(), STEP);
        for place in &self.findings.chosen {
            if found.len() as u64 == self.request.count || work == 0 {
                return Ok(place);
            }
            if place >= first + items.len() as u64 {
                let Some(next) = items_around(source, self.request.backlog, place)? else { return Ok(place) };
                (first, items) = next;
                work = work.saturating_sub(items.len() as u64);
            }
            found.push(Delivery { mark: Mark::Position(place), ..items[(place - first) as usize].clone() });
        }
        Ok(self.request.unread.end)
    }

    /// `None` if this step cannot tell: its work is used up, or the message cannot be read now.
    fn wants<S: BacklogSource>(&mut self, item: &Delivery, source: &mut S) -> Result<Option<bool>, S::Error> {
        let Some(work) = self.work.checked_sub(1) else { return Ok(None) };
        self.work = work;
        let Mark::Topic(signature) = item.mark else { return Ok(Some(false)) };
        if item.link_time < self.request.since || !self.signatures.may_match(signature) {
            return Ok(Some(false));
        }
        if let Some(known) = self.findings.topics.get(&signature) {
            return Ok(Some(known.is_some()));
        }
        let mut is_wanted = self.request.filter.as_str() == "#";
        if !is_wanted {
            let Some(message) = source.message(item.handle)? else { return Ok(None) };
            // It says nothing about its topic.
            if message.is_lost() {
                return Ok(Some(true));
            }
            is_wanted = matches_levels(&self.request.filter, message.topic.as_str());
            self.work = work.saturating_sub(MESSAGE_COST);
        }
        if self.findings.topics.len() < TOPICS {
            self.findings.topics.insert(signature, is_wanted.then_some(0));
        }
        Ok(Some(is_wanted))
    }

    /// Whether a step with the same request would get further.
    fn is_unfinished(&self) -> bool {
        self.work == 0
    }
}

/// As for live messages, a wildcard also stands for a first level with `$`: in the reader's filter it is not the first.
fn matches_levels(filter: &TopicFilter, topic: &str) -> bool {
    let mut levels = topic.split('/');
    for wanted in filter.levels() {
        match levels.next() {
            _ if wanted == "#" => return true,
            Some(level) if wanted == "+" || wanted == level => {}
            _ => return false,
        }
    }
    levels.next().is_none()
}

/// The searches of a leader.
#[derive(Debug, Default)]
pub(super) struct Searches {
    /// With the time of its proposal; `None` while it runs.
    asked: BTreeMap<SessionSlot, (HistoryRequest, Option<Moment>)>,
    /// The last step of each reader that had found something out.
    done: BTreeMap<SessionSlot, Box<Search>>,
    /// The next turn begins behind this reader, so that none starves.
    last: Option<SessionSlot>,
}

impl Searches {
    /// What has to be searched after an entry.
    pub(super) fn follow(&mut self, now: Moment, broker: &Broker) -> Vec<Search> {
        let is_open = |asked: &HistoryRequest| {
            broker.disk_reads().history_request(asked.session).is_some_and(|wanted| wanted == *asked)
        };
        self.asked.retain(|_, (asked, at)| at.is_none_or(|at| now - at < AGAIN && is_open(asked)));
        let running = self.asked.values().filter(|(_, at)| at.is_none()).count();
        let room = RUNNING.saturating_sub(running).min(UNDER_WAY.saturating_sub(self.asked.len()));
        let wanted = broker
            .disk_reads()
            .history_requests(self.last)
            .filter(|request| !self.asked.contains_key(&request.session));
        let wanted = Vec::from_iter(wanted.take(room));
        let search = |mut request: HistoryRequest| {
            self.last = Some(request.session);
            self.asked.insert(request.session, (request.clone(), None));
            request.count =
                request.count.min(broker.disk_reads().ration().of_history(request.session).unwrap_or(1));
            let before =
                self.done.remove(&request.session).filter(|before| request.continues(&before.request));
            let findings = before.map(|before| before.findings).unwrap_or_default();
            Search {
                signatures: broker.disk_reads().signature_filter(&request.filter),
                gaps: broker.disk_reads().stream_gaps(request.backlog).to_vec(),
                request,
                findings,
                work: STEP,
            }
        };
        wanted.into_iter().map(search).collect()
    }

    /// A step has ended, and its history is proposed.
    pub(super) fn ended(&mut self, now: Moment, search: Box<Search>, history: &History) {
        let session = search.request.session;
        if search.is_unfinished() && history.request.unread.is_empty() {
            self.asked.remove(&session);
        } else if let Some((_, at)) = self.asked.get_mut(&session) {
            *at = Some(now);
        }
        if history.request.unread.end < history.until {
            // Readers that have left are forgotten in the same way.
            let cost = |search: &Search| {
                search.findings.topics.len() + search.findings.chosen.len() as usize / 16 + ALL_TOPICS / 1024
            };
            let mut all = self.done.values().map(|other| cost(other)).sum::<usize>() + cost(&search);
            while all > ALL_TOPICS
                && let Some((_, other)) = self.done.pop_last()
            {
                all -= cost(&other);
            }
            self.done.insert(session, search);
        }
    }
}

#[cfg(test)]
mod tests;
