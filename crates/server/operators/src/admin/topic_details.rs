//! What the topic tree shows on request: the number of topics below each branch, and the last message of one topic.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use base64::prelude::{BASE64_STANDARD, Engine};
use quartet_admin::Perform;
use quartet_admin::traffic::{
    CountTopics, GetLastMessage, LastMessage, LastMessageHere, TopicCount, TopicCounts, TopicNames,
    TopicNamesHere,
};
use quartet_replica::Replica;
use tonic::Status;

use super::scan::{LONGEST, in_turn};
use super::service::{Service, topic_name};
use super::traffic::{check_prefix, is_current};
use super::viewer::Viewer;

/// The most retained topics that one count reads, and the most bytes of their names. An open page repeats its counts.
const MOST_RETAINED: usize = 20_000;
const MOST_NAME_BYTES: usize = 4 << 20;

/// The retained topics that are copied at once. Log entries cannot be applied meanwhile.
const BATCH: usize = 512;

/// The most branches of an answer. The console shows no more rows of a level.
const MOST_BRANCHES: usize = 1000;

impl Perform<CountTopics> for Service {
    async fn perform(&self, CountTopics { prefix }: CountTopics) -> Result<TopicCounts, Status> {
        check_prefix(&prefix)?;
        let viewer = Viewer::of_request(self.replica());
        let answers = self.ask_all(TopicNamesHere { prefix: prefix.clone() }).await?;
        in_turn(move || {
            let began = Instant::now();
            // Several nodes may know one topic, so their counts cannot be added up.
            let (mut topics, mut is_partial) = retained_below(&viewer.replica, &prefix);
            for (_, answer) in answers {
                is_partial |= answer.as_ref().is_none_or(|names| names.is_partial);
                topics.extend(answer.into_iter().flat_map(|names| names.topics));
            }
            let (mut counts, mut has_denied) = (BTreeMap::<&str, u64>::new(), false);
            for topic in &topics {
                if began.elapsed() > LONGEST {
                    is_partial = true;
                    break;
                }
                if !viewer.may_see(topic) {
                    has_denied |= !topic.starts_with('$');
                } else if let Some(end) = topic.strip_prefix(&prefix).and_then(|rest| rest.find('/')) {
                    *counts.entry(&topic[..prefix.len() + end]).or_default() += 1;
                }
            }
            let count = |(path, topics): (&str, u64)| TopicCount { path: path.to_owned(), topics };
            let branches = counts.into_iter().take(MOST_BRANCHES).map(count).collect();
            TopicCounts { branches, is_partial, has_denied }
        })
        .await
    }
}

/// The first retained topics below `prefix`, and whether there may be more.
fn retained_below(replica: &Replica, prefix: &str) -> (BTreeSet<String>, bool) {
    let (mut topics, mut from, mut bytes) = (BTreeSet::new(), prefix.to_owned(), 0);
    while topics.len() < MOST_RETAINED && bytes < MOST_NAME_BYTES {
        let mut batch = replica.read(|broker| broker.inspect().retained_topics(&from, BATCH));
        batch.retain(|topic| topic.starts_with(prefix));
        let next = batch.get(BATCH - 1).map(|last| format!("{last}/"));
        bytes += batch.iter().map(String::len).sum::<usize>();
        topics.extend(batch);
        let Some(next) = next else { return (topics, false) };
        from = next;
    }
    (topics, true)
}

impl Perform<TopicNamesHere> for Service {
    async fn perform(&self, TopicNamesHere { prefix }: TopicNamesHere) -> Result<TopicNames, Status> {
        let context = self.handle.context.clone();
        in_turn(move || {
            let now = context.instant(tokio::time::Instant::now());
            let (branches, is_partial) = context.topic_tree().below(&prefix, now);
            let published = branches.into_iter().filter(|branch| branch.last.is_some());
            TopicNames { topics: published.map(|branch| branch.path).collect(), is_partial }
        })
        .await
    }
}

impl Perform<GetLastMessage> for Service {
    async fn perform(&self, GetLastMessage { topic }: GetLastMessage) -> Result<LastMessage, Status> {
        topic_name(&topic)?;
        let missing =
            || Status::not_found(format!("no node knows a last message on {topic:?} that you may see"));
        let viewer = Viewer::of_request(self.replica());
        if !viewer.may_see(&topic) {
            return Err(missing());
        }
        let (mut found, mut silent_nodes) = (Vec::new(), Vec::new());
        for (name, answer) in self.ask_all(LastMessageHere { topic: topic.clone() }).await? {
            match answer {
                Some(message) => found.extend(message),
                None => silent_nodes.push(name),
            }
        }
        let newest = found.into_iter().min_by_key(|message| message.last.milliseconds_ago);
        let newest = newest.filter(|message| is_current(self.replica(), &topic, &message.last));
        Ok(LastMessage { silent_nodes, ..newest.ok_or_else(missing)? })
    }
}

impl Perform<LastMessageHere> for Service {
    async fn perform(
        &self,
        LastMessageHere { topic }: LastMessageHere,
    ) -> Result<Option<LastMessage>, Status> {
        let context = self.handle.context.clone();
        in_turn(move || {
            let tree = context.topic_tree();
            let (last, start) = tree.value(&topic, context.instant(tokio::time::Instant::now()))?;
            Some(LastMessage { last, start_base64: BASE64_STANDARD.encode(start), silent_nodes: Vec::new() })
        })
        .await
    }
}
