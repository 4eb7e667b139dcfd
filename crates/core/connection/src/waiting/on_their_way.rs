//! The QoS 1 and 2 messages of a publisher that are proposed, and have neither been answered nor come back. They arrive in order.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;

use quartet_broker::Publish;
use quartet_packet::Topic;

use super::account::HeldAccount;
use super::messages::MESSAGE_OVERHEAD;

/// Counts the messages on their way, also for the node's account, and knows which of them a retained QoS 0 message has followed.
#[derive(Debug, Default)]
pub struct OnTheirWay {
    count: u32,
    /// The memory that they would take if they came back. An answer does not tell its message's size, so each is taken to have the average.
    bytes: u64,
    /// The whole size of the next message, of which only a part has been read.
    pub(super) partial_bytes: u32,
    /// What the account knows of these two. It hears of many messages at once, since all threads share it.
    reported: u64,
    pub(super) account: Option<Arc<HeldAccount>>,
    /// Boxed, since few publishers mix the two.
    followers: Option<Box<Followers>>,
}

/// Retained QoS 0 messages that are on their way too, which bounds them. They never wait, so they overtake a message that comes back.
#[derive(Debug, Default)]
struct Followers {
    arrived: u64,
    /// The topic of each, with the value that `arrived` has when all messages before it have arrived.
    topics: VecDeque<(u64, Topic)>,
}

impl OnTheirWay {
    /// Begins to count for a publisher whose messages would wait in this account.
    #[must_use]
    pub fn new(account: Arc<HeldAccount>) -> Self {
        Self { count: 0, bytes: 0, partial_bytes: 0, reported: 0, account: Some(account), followers: None }
    }

    /// Brings the account up to date. Call this after each batch of messages or answers.
    #[inline]
    pub fn report_bytes(&mut self) {
        let bytes = self.bytes + u64::from(self.partial_bytes);
        if self.reported != bytes
            && let Some(account) = &self.account
        {
            account.change_on_their_way(self.reported, bytes);
            self.reported = bytes;
        }
    }

    /// How many there are.
    #[must_use]
    pub fn count(&self) -> u32 {
        self.count
    }

    /// Whether all have arrived.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Call this for each message that is proposed.
    pub fn add_message(&mut self, size: u32) {
        self.count += 1;
        self.bytes += u64::from(size) + MESSAGE_OVERHEAD;
    }

    /// Call this for each retained QoS 0 message that is proposed.
    pub fn note_retained_qos0(&mut self, topic: &Topic) {
        if self.count > 0 {
            let followers = self.followers.get_or_insert_default();
            followers.topics.push_back((followers.arrived + u64::from(self.count), topic.detach()));
        }
    }

    /// Keeps the message that has just come back from replacing a newer retained value. Call this before `note_arrival`.
    pub fn outdate_if_overtaken(&self, publish: &mut Publish) {
        if publish.message.retain
            && let Some(followers) = &self.followers
        {
            publish.marks.is_outdated |=
                followers.topics.iter().any(|(_, topic)| *topic == publish.message.topic);
        }
    }

    /// Call this when the oldest message has been answered or has come back.
    #[inline]
    pub fn note_arrival(&mut self) {
        self.bytes -= self.bytes / u64::from(self.count.max(1));
        self.count = self.count.saturating_sub(1);
        let Some(followers) = &mut self.followers else { return };
        followers.arrived += 1;
        while followers.topics.front().is_some_and(|(last, _)| *last <= followers.arrived) {
            followers.topics.pop_front();
        }
        if followers.topics.is_empty() {
            self.followers = None;
        }
    }
}

impl Drop for OnTheirWay {
    fn drop(&mut self) {
        self.bytes = 0;
        self.partial_bytes = 0;
        self.report_bytes();
    }
}
