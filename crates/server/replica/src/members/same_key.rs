//! Holds back the upgrade to cluster version 9 until every member has proved the leader's shared key. From then on a member with another key
//! would be cut off, so nothing forces this.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use quartet_replica_core::Member;

use crate::formed::Formed;
use crate::peers::hello::ask;
use crate::peers::proto::HelloResponse;
use crate::shared_key::NodeKey;
use crate::tick::tick;

/// How often the leader asks the members while the upgrade is ahead.
const LOOK: Duration = Duration::from_secs(2);

/// What an operator does after the copy.
pub(crate) const REMEDY: &str =
    "the node's user must be able to read the file, and other accounts must not; no restart is needed";

/// Says which of the members that have answered lack the leader's key, and where to copy it. The status then says the same.
pub(crate) fn look<'a>(formed: &Formed, answers: impl Iterator<Item = &'a HelloResponse>) -> Option<String> {
    let found = describe(&formed.config.name, formed.config.shared_key.as_deref()?, answers);
    formed.missing_keys.lock().clone_from(&found);
    found
}

fn describe<'a>(
    leader: &str,
    key: &NodeKey,
    answers: impl Iterator<Item = &'a HelloResponse>,
) -> Option<String> {
    let unproved = Vec::from_iter(answers.filter(|answer| !answer.missing_key.is_empty()));
    if unproved.is_empty() {
        return None;
    }
    let mut text = "the members have different shared keys: ".to_owned();
    // Writing to a string does not fail.
    let _written = match key.file() {
        Some(file) => write!(text, "copy {} from {leader}", file.display()),
        None => write!(
            text,
            "run (umask 027; openssl rand -hex 32 > {}) on {leader}, and copy that file",
            key.place_for_a_copy().display()
        ),
    };
    let places = unproved.iter().map(|answer| format!("to {} on {}", answer.missing_key, answer.name));
    Some(format!("{text} {}", Vec::from_iter(places).join(", and ")))
}

/// Why the upgrade waits as of the last look, and what to do.
pub(crate) fn advice(formed: &Formed) -> Option<String> {
    formed.missing_keys.lock().as_ref().map(|found| format!("{found}; {REMEDY}"))
}

/// Keeps the status up to date while this node leads towards the upgrade, so that an operator learns of it before the upgrade is due.
pub(crate) async fn watch(formed: Arc<Formed>) {
    let Some(key) = &formed.config.shared_key else { return };
    while key.admits_unproved() && formed.shutdown.stopping.run_until_cancelled(tick(LOOK)).await.is_some() {
        let mut others = Vec::new();
        if formed.member.read(Member::upgrade_due).is_some() {
            let stored = formed.applier.read(|applier| applier.membership.clone());
            let members = stored.membership().nodes().filter(|(node, _)| **node != formed.identity.node_id);
            others.extend(members.map(|(_, member)| member.clone()));
        }
        let asked = others.iter().map(|member| ask(&formed.config, &member.name, &member.peer_address));
        let Some(answers) = formed.shutdown.stopping.run_until_cancelled(join_all(asked)).await else {
            return;
        };
        look(&formed, answers.iter().flatten());
    }
    formed.missing_keys.lock().take();
}
