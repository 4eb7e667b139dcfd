//! Group commit for HTTP requests with one message. A user's messages that arrive while that user's previous command is being committed
//! share the next command.
//!
//! Each user has separate groups: when a limit refuses one message of a command, the command's later messages to the same topic are refused
//! too.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quartet_broker::{PublishOnce, PublishOutcome};
use quartet_packet::Utf8String;
use tokio::sync::oneshot;

use crate::admin::Service;

/// The maximum size in bytes of a message that joins a group commit. Larger ones are proposed alone, so that a command stays below a
/// megabyte.
const LARGEST: u32 = 1800;

/// When this many messages of one user wait, those whose HTTP client has disconnected are removed. It exceeds the maximum number of open
/// requests.
const MOST_WAITING: usize = 4096;

type Waiting = Vec<(PublishOnce, oneshot::Sender<PublishOutcome>)>;

/// The messages that wait for the next group commit, by user. A user has an entry while its publishing task runs. All operators share the
/// key `None`.
#[derive(Default)]
pub(in crate::admin) struct PublishGroups(Mutex<HashMap<Option<Utf8String>, Waiting>>);

impl PublishGroups {
    /// Takes the waiting messages of `user`. If there are none, removes the entry and returns `None`, which ends the user's publishing
    /// task.
    fn take(&self, user: &Option<Utf8String>) -> Option<Waiting> {
        let mut all = self.0.lock();
        let group = all.remove(user).filter(|group| !group.is_empty())?;
        all.insert(user.clone(), Vec::new());
        Some(group)
    }
}

impl Service {
    pub(super) fn fits_a_group(&self, publish: &PublishOnce) -> bool {
        publish.message.size() <= LARGEST && !self.is_wide(publish)
    }

    /// Adds a message to its user's next group commit. The returned channel yields the outcome, or closes if the outcome is unknown.
    pub(super) fn publish_in_group(
        self: &Arc<Self>,
        publish: PublishOnce,
    ) -> oneshot::Receiver<PublishOutcome> {
        let user =
            publish.login.as_ref().and(publish.message.published_by.as_ref()).map(|by| by.user.clone());
        let ((answer, answered), mut all) = (oneshot::channel(), self.publish_groups.0.lock());
        let waiting = all.entry(user).or_insert_with_key(|user| {
            tokio::spawn(Arc::clone(self).publish_groups_of(user.clone()));
            Vec::new()
        });
        if waiting.len() >= MOST_WAITING {
            waiting.retain(|(_, answer)| !answer.is_closed());
        }
        waiting.push((publish, answer));
        answered
    }

    async fn publish_groups_of(self: Arc<Self>, user: Option<Utf8String>) {
        while let Some(group) = self.publish_groups.take(&user) {
            let (pending, mut answers): (Vec<_>, Vec<_>) = group
                .into_iter()
                .enumerate()
                .map(|(place, (publish, answer))| ((place, publish), Some(answer)))
                .unzip();
            self.publish_in_rounds(pending, |place, outcome| {
                _ = answers[place].take().map(|answer| answer.send(outcome))
            })
            .await;
        }
    }
}
