//! Lists the topic tree, sorted by name. It merges the retained topics with the topics that each node has seen published.

mod walk;

use std::collections::BTreeMap;
use std::time::Instant;

use quartet_admin::Perform;
use quartet_admin::sessions::page_size;
use quartet_admin::traffic::{Branch, ListTopicTree, TopicTree, TopicTreeHere, TreeEntry};
use quartet_packet::Topic;
use tonic::Status;

use super::retained::{Detail, summary};
use super::scan::{LONGEST, in_turn};
use super::service::{Service, topic_filter};
use super::sessions::check_search;
use super::traffic::{check_prefix, is_current, summed};
use super::viewer::Viewer;
use walk::{sort_key, walk};

impl Perform<ListTopicTree> for Service {
    async fn perform(&self, request: ListTopicTree) -> Result<TopicTree, Status> {
        check_prefix(&request.prefix)?;
        check_search(&request.search)?;
        // No topic contains a wildcard, so such a search is meant as a filter.
        if request.search.contains(['+', '#']) {
            topic_filter(&request.search)?;
        }
        let viewer = Viewer::of_request(self.replica());
        let answers =
            self.ask_all(TopicTreeHere { request: request.clone(), viewer: viewer.login.clone() }).await?;
        in_turn(move || {
            let retained_from =
                |from: &str, most| viewer.replica.read(|broker| broker.inspect().retained_topics(from, most));
            let retained =
                walk(&request, Instant::now() + LONGEST, retained_from, |topic| viewer.may_see(topic));
            let (mut tree, mut ends) = (TopicTree::default(), Vec::from_iter(retained.next));
            let branch = |(path, has_branches)| Branch { path, has_branches, ..Branch::default() };
            let mut branches = Vec::from_iter(retained.paths.into_iter().map(branch));
            for (name, answer) in answers {
                let Some(page) = answer else {
                    tree.silent_nodes.push(name);
                    continue;
                };
                tree.is_partial |= page.is_partial;
                ends.extend(page.next);
                branches.extend(page.entries.into_iter().map(|entry| entry.branch));
            }
            let mut branches = summed(branches);
            branches.sort_by_cached_key(|branch| sort_key(&branch.path));
            // End the merged page at the earliest path where a source (a node, or the retained topics) stopped, so that no topic is
            // skipped.
            ends.extend(branches.get(page_size(request.limit)).map(|branch| branch.path.clone()));
            tree.next = ends.into_iter().min_by_key(|end| sort_key(end));
            branches.retain(|branch| {
                tree.next.as_ref().is_none_or(|next| sort_key(&branch.path) < sort_key(next))
            });
            TopicTree { entries: branches.into_iter().map(|branch| entry(branch, &viewer)).collect(), ..tree }
        })
        .await
    }
}

/// Builds one entry of the tree. A topic that the viewer may not see can be listed as the parent of visible ones, but without its messages.
fn entry(branch: Branch, viewer: &Viewer) -> TreeEntry {
    match Topic::try_from(branch.path.as_str()).ok().filter(|_| viewer.may_see(&branch.path)) {
        Some(topic) => {
            let last = branch.last.filter(|last| is_current(&viewer.replica, &branch.path, last));
            TreeEntry { branch: Branch { last, ..branch }, retained: summary(viewer, &topic, Detail::Value) }
        }
        None => TreeEntry { branch: Branch { last: None, ..branch }, retained: None },
    }
}

impl Perform<TopicTreeHere> for Service {
    async fn perform(&self, TopicTreeHere { request, viewer }: TopicTreeHere) -> Result<TopicTree, Status> {
        let (context, viewer) =
            (self.handle.context.clone(), Viewer { replica: self.replica().clone(), login: viewer });
        in_turn(move || {
            let now = context.instant(tokio::time::Instant::now());
            let (branches, is_partial) = context.topic_tree().below(&request.prefix, now);
            let mut branches =
                BTreeMap::from_iter(branches.into_iter().map(|branch| (sort_key(&branch.path), branch)));
            let topics_from = |from: &str, most| {
                let later = branches.range(sort_key(from)..).map(|(_, branch)| branch);
                later
                    .filter(|branch| branch.last.is_some())
                    .take(most)
                    .map(|branch| branch.path.clone())
                    .collect()
            };
            let found = walk(&request, Instant::now() + LONGEST, topics_from, |topic| viewer.may_see(topic));
            let entries = found.paths.into_iter().filter_map(|(path, has_branches)| {
                Some(TreeEntry {
                    branch: Branch { has_branches, ..branches.remove(&sort_key(&path))? },
                    retained: None,
                })
            });
            TopicTree { entries: entries.collect(), next: found.next, is_partial, silent_nodes: Vec::new() }
        })
        .await
    }
}
