//! Finds the retained messages of a broker.
//!
//! Many brokers put all messages for a filter into the client's queue at once, and drop what does not fit: Mosquitto keeps 1,000 beyond
//! what the socket takes. So a large branch of topics is asked for again in parts: each depth alone, then each branch below it.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use quartet_packet::{Publish, QoS, Topic, TopicFilter, covers, matches};

use super::peer::Peer;
use super::{FRUITLESS_ROUNDS, PAUSE};
use crate::live_connection::ConnectionLoss;
use crate::{Error, Notify};

/// The limits of one batch, as (messages, bytes). The message count fits the queue of a broker with default settings, and the byte count
/// bounds this process's memory.
const BATCH: (usize, usize) = (500, 16 << 20);

/// The maximum number of topics in a listing. This is ten times what a cluster retains by default, and takes about 2 GB of memory.
const MAXIMUM_TOPICS: usize = 10_000_000;

/// The maximum number of passes over the whole topic tree. Another pass follows only if the previous pass found new topics.
const MAXIMUM_SEARCHES: usize = 20;

/// The hash and size of a retained message, which a listing keeps instead of the message.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stock {
    /// Hash of payload and properties.
    pub(super) content: u64,
    pub(super) size: usize,
}

pub(super) type Inventory = BTreeMap<Topic, Stock>;

impl Stock {
    /// Returns the topic of `message` with its hash and size. `None` for a reserved topic of the broker, such as `$SYS`.
    pub(super) fn of(message: &Publish) -> Option<(Topic, Self)> {
        let topic = message.topic.as_ref().filter(|topic| !topic.is_reserved())?.detach();
        let content = (&message.payload, message.properties.as_bytes());
        let size = content.0.len() + content.1.len() + topic.as_bytes().len();
        Some((
            topic,
            Self { content: BuildHasherDefault::<DefaultHasher>::default().hash_one(content), size },
        ))
    }
}

/// Splits items into batches within the limits of `BATCH`. Each item comes with its (message count, byte count).
pub(super) fn batches<T>(items: Vec<(T, (usize, usize))>) -> Vec<Vec<T>> {
    let (mut batches, mut load): (Vec<Vec<T>>, _) = (Vec::new(), (0, 0));
    for (item, (messages, bytes)) in items {
        load = (load.0 + messages, load.1 + bytes);
        match batches.last_mut() {
            Some(batch) if load.0 <= BATCH.0 && load.1 <= BATCH.1 => batch.push(item),
            Some(_) | None => {
                batches.push(vec![item]);
                load = (messages, bytes);
            }
        }
    }
    batches
}

/// Lists the retained messages with a single SUBSCRIBE. That is enough for Quartet, which sends only as fast as its client reads.
pub(super) async fn list(peer: &mut Peer, filters: &[TopicFilter]) -> Result<Inventory, Error> {
    let mut listing = Listing { peer, filters, found: Inventory::new() };
    listing.ask(filters, None).await?;
    Ok(listing.found)
}

/// Lists the retained messages, searching repeatedly until no new topic appears. If `filters` include `#`, also returns the count that the
/// broker reports under `$SYS`.
pub(super) async fn list_all(
    peer: &mut Peer,
    filters: &[TopicFilter],
    notify: &mut Notify<'_>,
) -> Result<(Inventory, Option<usize>), Error> {
    let is_whole = filters.iter().any(|filter| filter.as_str() == "#");
    let announced = if is_whole { announced(peer).await } else { None };
    let mut listing = Listing { peer, filters, found: Inventory::new() };
    listing.ask(filters, None).await?;
    for _ in 0..MAXIMUM_SEARCHES {
        let before = listing.found.len();
        // The broker's `$SYS` count is a few seconds old, so it is only trusted if it equals the number of messages found.
        if announced == Some(before) || (announced.is_none() && before < BATCH.0) {
            break;
        }
        notify(&format!("{before} found at {}; looking for more", listing.peer.address()));
        listing.search().await?;
        if listing.found.len() == before {
            break;
        }
    }
    // Close the connection, so that late messages of the listing are not mistaken for answers during the copy.
    listing.peer.close().await;
    Ok((listing.found, announced))
}

struct Listing<'a> {
    peer: &'a mut Peer,
    filters: &'a [TopicFilter],
    found: Inventory,
}

impl Listing<'_> {
    async fn ask(&mut self, filters: &[TopicFilter], expected: Option<usize>) -> Result<(), Error> {
        for tries in 1.. {
            let mut take = |message: Publish| {
                let stock = Stock::of(&message).filter(|_| self.found.len() <= MAXIMUM_TOPICS);
                self.found.extend(
                    stock.filter(|(topic, _)| self.filters.iter().any(|filter| matches(filter, topic))),
                );
            };
            match self.peer.replay(filters, QoS::AtMostOnce, expected, &mut take).await {
                Ok(_) => break,
                Err(loss) if tries >= FRUITLESS_ROUNDS || matches!(loss, ConnectionLoss::Permanent(_)) => {
                    return Err(self.peer.error(loss));
                }
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
        }
        if self.found.len() > MAXIMUM_TOPICS {
            let why =
                format!("it has over {MAXIMUM_TOPICS} retained messages; copy them in parts, with --filter");
            return Err(Error::Interrupted { address: self.peer.address(), why });
        }
        Ok(())
    }

    /// Walks the topic tree, and requests in parts each branch that is too large for one subscription. A part ends with PINGRESP rather
    /// than after a period of silence, because a broker that queues all messages at once answers PINGREQ after them.
    async fn search(&mut self) -> Result<(), Error> {
        self.ask(self.filters, None).await?;
        // The topic prefixes of the branches still to be split. Each prefix is empty (the root) or ends with `/`.
        let mut large = vec![String::new()];
        while !large.is_empty() {
            // Only use filters that the requested filters cover, because the user may lack permission to read anything else.
            let wanted = self.filters;
            let may_ask =
                |filter: &TopicFilter| wanted.iter().any(|wanted| covers(wanted.as_str(), filter.as_str()));
            let filter = |text: String| TopicFilter::try_from(text.as_str()).ok().filter(may_ask);
            let mut small = Vec::new();
            for branch in std::mem::take(&mut large) {
                let deepest = self.below(&branch).map(|(rest, _)| rest.split('/').count()).max().unwrap_or(0);
                let depths = (0..=deepest).map(|depth| format!("{branch}{}+", "+/".repeat(depth)));
                let depths: Vec<_> = depths.filter_map(filter).collect();
                for depth in depths {
                    self.ask(&[depth], Some(0)).await?;
                }
                for (level, load) in self.branches(&branch) {
                    small.extend(filter(format!("{branch}{level}/#")).map(|filter| (filter, load)));
                    large.extend((load.0 >= BATCH.0).then(|| format!("{branch}{level}/")));
                }
            }
            for batch in batches(small) {
                self.ask(&batch, Some(0)).await?;
            }
        }
        Ok(())
    }

    /// Iterates over the topics found so far that start with `branch`, with that prefix removed.
    fn below<'a>(&'a self, branch: &'a str) -> impl Iterator<Item = (&'a str, &'a Stock)> {
        let from = Topic::try_from(branch).map_or(std::ops::Bound::Unbounded, std::ops::Bound::Included);
        let range = self.found.range((from, std::ops::Bound::Unbounded));
        range.map_while(move |(topic, stock)| Some((topic.as_str().strip_prefix(branch)?, stock)))
    }

    /// Maps each child level of `branch` that has sublevels to the (message count, byte count) found under it so far.
    fn branches(&self, branch: &str) -> BTreeMap<String, (usize, usize)> {
        let mut branches = BTreeMap::<String, (usize, usize)>::new();
        for (rest, stock) in self.below(branch) {
            if let Some((level, _)) = rest.split_once('/') {
                let load = branches.entry(level.to_owned()).or_default();
                *load = (load.0 + 1, load.1 + stock.size);
            }
        }
        branches
    }
}

/// Reads the number of retained messages from the `$SYS` topic that Mosquitto and Quartet provide. `None` if it is unavailable.
async fn announced(peer: &mut Peer) -> Option<usize> {
    let (mut count, mut is_mosquitto) = (None, false);
    let mut take = |message: Publish| match message.topic.as_ref().map(Topic::as_str) {
        Some("$SYS/broker/retained messages/count") => {
            count = str::from_utf8(&message.payload).ok().and_then(|text| text.parse::<usize>().ok());
        }
        Some("$SYS/broker/version") => is_mosquitto = message.payload.starts_with(b"mosquitto"),
        _ => {}
    };
    let own =
        peer.replay(&[TopicFilter::try_from("$SYS/#").ok()?], QoS::AtMostOnce, None, &mut take).await.ok()?;
    // Mosquitto's count includes its retained `$SYS` topics, so subtract them.
    count?.checked_sub(if is_mosquitto { own } else { 0 })
}
