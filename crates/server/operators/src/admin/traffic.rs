//! Reports the traffic per topic branch, merged from all nodes, and the message rates of the last hour.

use std::collections::BTreeMap;

use quartet_admin::Perform;
use quartet_admin::traffic::LastValue;
use quartet_admin::traffic::{
    BRANCHES, Branch, GetRates, ListTopics, RateSample, Rates, RatesHere, Topics, TopicsHere,
};
use quartet_replica::Replica;
use tonic::Status;

use super::Service;
use super::scan::in_turn;
use super::status::milliseconds;
use super::viewer::Viewer;

/// A topic branch counts as busy if it carries more than `1 / BUSY` of all messages.
const BUSY: f64 = 20.0;

pub(super) fn check_prefix(prefix: &str) -> Result<(), Status> {
    if !prefix.is_empty() && !prefix.ends_with('/') {
        return Err(Status::invalid_argument("a prefix ends with a slash, as plant/hall-2/"));
    }
    Ok(())
}

/// A node records a message before the cluster retains it, and by its own clock. Within this many milliseconds their order is unknown.
const ORDER_UNKNOWN: u64 = 1000;

/// Whether the last value that a node has seen on a topic may be shown. A retained one may have been deleted. And a newer retained message
/// outdates it: a will, a link's message, or one that a stopped node has forgotten.
pub(super) fn is_current(replica: &Replica, topic: &str, last: &LastValue) -> bool {
    match replica.read(|broker| Some(broker.retained(&topic.try_into().ok()?)?.date())) {
        Some(set_at) => set_at
            .is_none_or(|at| last.milliseconds_ago <= replica.date().0.saturating_sub(at.0) + ORDER_UNKNOWN),
        None => !last.retain || last.payload_bytes == 0 || last.not_published.is_some(),
    }
}

impl Perform<ListTopics> for Service {
    async fn perform(&self, ListTopics { prefix }: ListTopics) -> Result<Topics, Status> {
        check_prefix(&prefix)?;
        let answers = self.ask_all(TopicsHere { prefix }).await?.into_iter();
        let mut topics = joined(answers.map(|(name, answer)| answer.ok_or(name)));
        let viewer = Viewer::of_request(self.replica());
        for Branch { path, last, .. } in topics.branches.iter_mut().chain(&mut topics.busiest) {
            last.take_if(|last| last.retain && !is_current(self.replica(), path, last));
            if let Some(last) = last.as_mut().filter(|_| !viewer.may_receive(path) || !viewer.may_see(path)) {
                last.text = None;
            }
        }
        Ok(topics)
    }
}

impl Perform<TopicsHere> for Service {
    async fn perform(&self, TopicsHere { prefix }: TopicsHere) -> Result<Topics, Status> {
        let context = self.handle.context.clone();
        in_turn(move || context.topic_tree().level(&prefix, context.instant(tokio::time::Instant::now())))
            .await
    }
}

/// Merges the nodes' topic trees into one. An `Err` holds the name of a node that did not answer.
fn joined(answers: impl Iterator<Item = Result<Topics, String>>) -> Topics {
    let mut all = Topics::default();
    for answer in answers {
        match answer {
            Ok(topics) => {
                all.messages_per_second += topics.messages_per_second;
                all.has_more |= topics.has_more;
                all.branches.extend(topics.branches);
                all.busiest.extend(topics.busiest);
            }
            Err(name) => all.silent_nodes.push(name),
        }
    }
    let mut branches = summed(all.branches);
    let has_more = all.has_more || branches.len() > BRANCHES;
    branches.truncate(BRANCHES);
    let mut busy = summed(all.busiest);
    busy.retain(|branch| branch.messages_per_second * BUSY > all.messages_per_second);
    let is_above = |one: &Branch, other: &Branch| {
        other.path.strip_prefix(&one.path).is_some_and(|rest| rest.starts_with('/'))
    };
    let busiest = busy.iter().filter(|one| !busy.iter().any(|other| is_above(one, other))).cloned().collect();
    Topics { branches, has_more, busiest, ..all }
}

/// Adds up the branches that have the same path, and sorts the busiest first.
pub(super) fn summed(branches: Vec<Branch>) -> Vec<Branch> {
    let mut by_path = BTreeMap::<String, Branch>::new();
    for branch in branches {
        let sum = by_path
            .entry(branch.path.clone())
            .or_insert_with(|| Branch { path: branch.path, ..Branch::default() });
        sum.messages_per_second += branch.messages_per_second;
        sum.bytes_per_second += branch.bytes_per_second;
        sum.has_branches |= branch.has_branches;
        sum.last = sum.last.take().into_iter().chain(branch.last).min_by_key(|last| last.milliseconds_ago);
    }
    let mut sums = Vec::from_iter(by_path.into_values());
    sums.sort_by(|one, other| other.messages_per_second.total_cmp(&one.messages_per_second));
    sums
}

impl Perform<GetRates> for Service {
    async fn perform(&self, _: GetRates) -> Result<Rates, Status> {
        let answers = self.ask_all(RatesHere {}).await?.into_iter().filter_map(|(_, answer)| answer);
        // All nodes record the same cluster-wide rates, so use the node with the longest history.
        Ok(answers.max_by_key(|rates| rates.samples.len()).unwrap_or_default())
    }
}

impl Perform<RatesHere> for Service {
    async fn perform(&self, _: RatesHere) -> Result<Rates, Status> {
        let samples = self.handle.rates.samples().into_iter();
        let samples = samples.map(|(at, [received, sent])| RateSample {
            milliseconds_ago: milliseconds(at.elapsed()),
            received,
            sent,
        });
        Ok(Rates { samples: samples.collect() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busiest_list_has_the_deepest_branches_that_are_busy_summed_over_nodes() {
        let node = |total, rates: &[(&str, f64)]| {
            let branch = |&(path, rate): &(&str, f64)| Branch {
                path: path.to_owned(),
                messages_per_second: rate,
                ..Branch::default()
            };
            Ok(Topics {
                messages_per_second: total,
                busiest: rates.iter().map(branch).collect(),
                ..Topics::default()
            })
        };
        let one = node(90.0, &[("a", 60.0), ("a/x", 4.0), ("ab", 30.0), ("ab/y", 2.0)]);
        let all = joined([one, node(10.0, &[("a", 10.0), ("a/x", 4.0)]), Err("down".to_owned())].into_iter());
        let busiest = Vec::from_iter(
            all.busiest.iter().map(|branch| (branch.path.as_str(), branch.messages_per_second)),
        );
        assert_eq!((busiest, all.silent_nodes), (vec![("ab", 30.0), ("a/x", 8.0)], vec!["down".to_owned()]));
    }
}
