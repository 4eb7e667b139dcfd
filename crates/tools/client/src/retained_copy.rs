//! Copies retained messages from one broker to another, by MQTT alone.
//!
//! ```text
//!   list the source ─► list the target ─► topics that it lacks ─► in batches: subscribe at the source, publish at the target
//!                            ▲                                                          │
//!                            └───────────────── until none is left ◄────────────────────┘
//! ```
//! The report is based on the last listing of the target's retained messages. So a lost connection only costs another round, and running
//! the copy again publishes nothing.

mod listing;
mod peer;

use std::time::Duration;

use quartet_packet::{Publish, Topic, TopicFilter};

use crate::live_connection::ConnectionLoss;
use crate::{Error, Notify, Options};
use listing::{Inventory, Stock};
use peer::Peer;

/// The copy gives up after this many rounds in a row that copy nothing. That leaves time for an election at the target broker.
const FRUITLESS_ROUNDS: u32 = 5;

/// The wait after a lost connection.
const PAUSE: Duration = Duration::from_secs(1);

/// Options for copying retained messages.
#[derive(Clone, Debug)]
pub struct CopyOptions {
    /// The filters that select the topics to copy.
    pub filters: Vec<TopicFilter>,
    /// Whether to overwrite a different retained message that the target broker already has for a topic.
    pub replace: bool,
    /// After this long without a retained message, a broker is assumed to have sent them all. MQTT does not mark the last retained message.
    pub quiet: Duration,
}

/// The message counts of a finished copy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopyReport {
    /// The total number of retained messages that the source broker reports under `$SYS`, if known.
    pub announced: Option<usize>,
    /// The number of messages copied to the target.
    pub copied: usize,
    /// The number of messages that the target already had.
    pub present: usize,
    /// The number of messages not copied because the target has a different message for the topic.
    pub differing: usize,
    /// The number of messages that the target still lacks after the copy.
    pub missing: usize,
    /// The topic of one missing message, with the reason why it is missing.
    pub first_missing: Option<String>,
}

impl CopyReport {
    /// The number of messages found at the source, excluding any that disappeared before they could be copied.
    pub fn found(&self) -> usize {
        self.copied + self.present + self.differing + self.missing
    }
}

/// Copies retained messages from `source` to `target`. `notify` receives progress lines for the user. `reached` is told how many
/// messages are copied, and how many are to be.
///
/// # Errors
/// A broker cannot be reached, or refuses the connection or a subscription.
pub async fn run(
    source: &Options,
    target: &Options,
    copy: &CopyOptions,
    notify: &mut Notify<'_>,
    mut reached: impl FnMut(usize, usize),
) -> Result<CopyReport, Error> {
    let (mut source, mut target) = (Peer::new(source, copy.quiet), Peer::new(target, copy.quiet));
    // Connect to both brokers first, so that a wrong address or password fails before any work is done.
    source.connect().await?;
    target.connect().await?;
    let (mut wanted, announced) = listing::list_all(&mut source, &copy.filters, notify).await?;
    let mut report = CopyReport { announced, ..CopyReport::default() };
    let (mut is_first, mut fruitless, mut refusal) = (true, 0, None);
    loop {
        let held = listing::list(&mut target, &copy.filters).await?;
        let before = wanted.len();
        wanted.retain(|topic, stock| match held.get(topic) {
            Some(held) if held.content == stock.content => {
                *(if is_first { &mut report.present } else { &mut report.copied }) += 1;
                false
            }
            Some(_) if !copy.replace => {
                report.differing += 1;
                false
            }
            Some(_) | None => true,
        });
        fruitless = if is_first || wanted.len() < before { 0 } else { fruitless + 1 };
        // After a rejected message, one round without progress is enough to stop: the message would only be rejected again.
        if wanted.is_empty() || fruitless >= FRUITLESS_ROUNDS || (fruitless > 0 && refusal.is_some()) {
            break;
        }
        is_first = false;
        notify(&format!("copying {} to {}", wanted.len(), target.address()));
        let all = report.copied + wanted.len();
        reached(report.copied, all);
        let accepted = |count| reached(report.copied + count, all);
        match copy_all(&mut source, &mut target, &mut wanted, accepted).await {
            Ok(refused) => refusal = refused,
            Err(ConnectionLoss::Permanent(error)) => return Err(error),
            Err(loss) => {
                notify(&format!("connection lost: {}", peer::why(loss)));
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
    source.close().await;
    target.close().await;
    let unexplained = wanted.keys().next().map(|topic| {
        format!("{:?}: it is not there after it was published; this user must be allowed to publish and to receive it", topic.as_str())
    });
    report.missing = wanted.len();
    report.first_missing = unexplained.map(|unexplained| refusal.unwrap_or(unexplained));
    Ok(report)
}

/// Publishes each wanted message once, and updates `wanted` to what the source has now. Returns the first refusal. Until then,
/// `accepted` is told how many the target has taken.
async fn copy_all(
    source: &mut Peer,
    target: &mut Peer,
    wanted: &mut Inventory,
    mut accepted: impl FnMut(usize),
) -> Result<Option<String>, ConnectionLoss> {
    let mut count = 0;
    let mut refusal = None;
    let all = wanted.iter().map(|(topic, stock)| (topic.clone(), (1, stock.size)));
    for batch in listing::batches(all.collect()) {
        let messages = fetch(source, &batch).await?;
        for topic in &batch {
            wanted.remove(topic);
        }
        wanted.extend(messages.iter().filter_map(Stock::of));
        count += messages.len();
        let refused = target.publish(messages).await?;
        refusal = refusal.or(refused);
        if refusal.is_none() {
            accepted(count);
        }
    }
    Ok(refusal)
}

/// Fetches the retained messages of `topics`, each at its own QoS. A message that does not arrive was deleted or has expired.
async fn fetch(source: &mut Peer, topics: &[Topic]) -> Result<Vec<Publish>, ConnectionLoss> {
    let mut messages = std::collections::BTreeMap::new();
    // A broker with a short queue drops some messages. So request the missing topics again, until a request brings nothing new.
    loop {
        let rest = topics.iter().filter(|topic| !messages.contains_key(*topic));
        let filters: Vec<_> = rest.filter_map(|topic| TopicFilter::try_from(topic.as_str()).ok()).collect();
        let before = messages.len();
        if !filters.is_empty() {
            let mut take = |message: Publish| messages.extend(message.topic.clone().zip(Some(message)));
            source.replay(&filters, quartet_packet::QoS::ExactlyOnce, Some(filters.len()), &mut take).await?;
        }
        if messages.len() == before {
            return Ok(messages.into_values().collect());
        }
    }
}
