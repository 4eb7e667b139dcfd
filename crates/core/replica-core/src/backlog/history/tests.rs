//! Compares the stepwise search of a stream with a simple linear scan.

use alloc::vec;

use std::sync::Arc;

use proptest::prelude::*;
use quartet_broker::{BacklogId, Message, MessageHandle, Timestamp};
use quartet_codec::Malformed;
use quartet_codec::backlog::PieceWriter;
use quartet_packet::{QoS, Topic, TopicFilter, matches};

use quartet_broker::TopicSignature;

use super::*;
use crate::backlog::Piece;

/// A stream whose message `n` has the position `n + 1` and the time `n / 2 + 1`.
struct Stream {
    topics: Vec<Topic>,
    piece: usize,
    /// The stream positions that hold no messages, as after the restore of a backup. The range starts between two database rows.
    gap: Range<u64>,
    pieces_read: usize,
    messages_read: usize,
}

impl BacklogSource for Stream {
    type Error = Malformed;

    fn piece_in_memory(&mut self, _: BacklogId, _: u64) -> Option<Piece> {
        None
    }

    fn piece_on_disk(&mut self, _: BacklogId, position: u64) -> Result<Option<Piece>, Malformed> {
        assert!(!self.gap.contains(&position), "{position} is in the gap");
        let left_out = self.left_out_before(position);
        let position = position - left_out;
        let (first, mut writer) = ((position as usize - 1) / self.piece * self.piece, PieceWriter::default());
        for (number, topic) in (0..).zip(&self.topics).skip(first).take(self.piece) {
            let item = Delivery::new(MessageHandle(number), QoS::AtLeastOnce, 1);
            writer.push(&Delivery {
                link_time: Timestamp(number / 2 + 1),
                mark: Mark::Topic(TopicSignature::of(1, topic)),
                ..item
            });
        }
        self.pieces_read += 1;
        Ok(Some(Piece { last: (first + writer.count() as usize) as u64 + left_out, value: writer.value() }))
    }

    fn message(&mut self, handle: MessageHandle) -> Result<Option<Arc<Message>>, Malformed> {
        self.messages_read += 1;
        let (topic, (retain, message_expiry, properties, payload, published_by)) =
            (self.topics[handle.number() as usize].clone(), Default::default());
        Ok(Some(Arc::new(Message {
            topic,
            qos: QoS::AtLeastOnce,
            retain,
            message_expiry,
            properties,
            payload,
            published_by,
            id: None,
        })))
    }
}

impl Stream {
    fn new(topics: impl IntoIterator<Item = String>, piece: usize) -> Self {
        Self {
            topics: topics.into_iter().map(|text| text.as_str().try_into().expect("valid")).collect(),
            piece,
            gap: 1..1,
            pieces_read: 0,
            messages_read: 0,
        }
    }

    fn left_out_before(&self, position: u64) -> u64 {
        if position < self.gap.start { 0 } else { self.gap.end - self.gap.start }
    }

    /// Runs a search to its end, and returns the positions found, numbered as if the stream had skipped none. After step `failover` the
    /// search loses its cached results, as it does when the leader changes.
    fn read(
        &mut self,
        filter: &str,
        since: u64,
        last: u32,
        count: u64,
        budget: u64,
        failover: usize,
    ) -> Vec<u64> {
        let (filter, unread) = (
            TopicFilter::try_from(filter).expect("valid"),
            1..self.topics.len() as u64 + 1 + self.left_out_before(u64::MAX),
        );
        let signatures = SignatureFilter::new(1, &filter);
        let request = HistoryRequest {
            session: SessionSlot(0),
            backlog: BacklogId(1),
            unread,
            since: Timestamp(since),
            last,
            filter,
            count,
        };
        let (mut search, mut found) = (
            Search {
                request,
                signatures,
                gaps: vec![self.gap.clone()],
                purged: PurgedPositions::default(),
                link: None,
                findings: Findings::default(),
                budget,
            },
            Vec::new(),
        );
        for step in 0..10_000 {
            let history = search.run(self).expect("valid");
            assert!(history.items.len() as u64 <= count);
            found.extend(history.items.iter().map(|item| {
                if let Mark::Position(position) = item.mark {
                    position - self.left_out_before(position)
                } else {
                    0
                }
            }));
            if history.request.unread.end == history.until {
                return found;
            }
            (search.request.unread.start, search.budget) = (history.request.unread.end, budget);
            if step == failover {
                search.findings = Findings::default();
            }
        }
        panic!("the search is stuck at {:?}", search.request);
    }
}

proptest! {
    #[test]
    fn stream_search_matches_a_linear_scan_for_any_step_size(
        topics in proptest::collection::vec("[ab](/[ab]){0,2}|(a/){9}[ab]", 1..60),
        filter in "#|[ab+](/[ab+]){0,1}(/#)?|(a/){9}a",
        (since, last) in prop_oneof![(0_u64..35, Just(0)), (Just(0), 1_u32..3)],
        (count, budget) in (1_u64..9, 1_u64..300),
        (piece, failover) in (1_usize..9, 0_usize..9),
        (pieces_before_gap, gap) in (0_usize..12, prop_oneof![Just(0), 1_u64..1000]),
    ) {
        let mut stream = Stream::new(topics, piece);
        let gap_start = (pieces_before_gap * piece).min(stream.topics.len()) as u64 + 1;
        stream.gap = gap_start..gap_start + gap;
        let (all, pattern) = (stream.topics.clone(), TopicFilter::try_from(filter.as_str()).expect("valid"));
        let is_last = |at: usize| last == 0 || all[at..].iter().filter(|other| **other == all[at]).count() <= last as usize;
        let wanted = (0..all.len()).filter(|at| matches(&pattern, &all[*at]) && *at as u64 / 2 + 1 >= since && is_last(*at));
        prop_assert_eq!(stream.read(&filter, since, last, count, budget, failover), Vec::from_iter(wanted.map(|at| at as u64 + 1)));
    }
}

#[test]
fn search_by_topic_and_time_reads_one_message_and_little_of_the_stream() {
    let mut stream = Stream::new((0..20_000).map(|number| format!("plant/press-{}/heat", number % 100)), 100);
    assert_eq!(stream.read("plant/press-7/#", 9_901, 0, 4096, STEP_BUDGET, 0), [19_808, 19_908]);
    assert!(
        stream.messages_read == 1 && stream.pieces_read <= 12,
        "{} and {}",
        stream.messages_read,
        stream.pieces_read
    );
}
