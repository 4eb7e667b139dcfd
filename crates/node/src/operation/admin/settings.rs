//! The settings of the cluster, read and changed by the keys of the configuration's section `[settings]`.
//!
//! The leader makes one change at a time, since each begins with the result of the one before. It answers once the change is applied here:
//! from then on the change applies to every command that any node proposes.

use std::time::Duration;

use quartet_broker::{Broker, ClusterCommand, Configure, Settings};
use quartet_replica::{Replica, Role};
use tokio::time::{Instant, timeout};

use super::refused::refused;
use super::wire::{Setting, SettingsReply};
use crate::configuration::settings;

/// The time after which a change is proposed again: it may be lost with the leader that took it.
const PROPOSE_AGAIN: Duration = Duration::from_secs(1);

/// Longest time for a change to be applied: it outlasts some elections.
const MAXIMUM_WAIT: Duration = Duration::from_secs(10);

/// How often the applied settings are compared with the wanted ones.
const POLL: Duration = Duration::from_millis(10);

/// The settings as they are, and as they were before a change.
pub(super) fn reply(now: &Settings, before: &Settings) -> SettingsReply {
    // All three have the same keys in the same order.
    let (before, default) = (settings::keys(before), settings::keys(&Settings::of_new_clusters()));
    let toml = |value: Option<(String, _)>| value.map(|(toml, _)| toml);
    let settings =
        settings::keys(now).into_iter().zip(before).zip(default).map(|((key, before), default)| {
            let (value, before) = (toml(key.value), toml(before.value));
            let changed = value != before;
            Setting {
                key: key.name.to_owned(),
                text: key.text.to_owned(),
                default: toml(default.value),
                before: before.filter(|_| changed),
                value,
                changed,
            }
        });
    SettingsReply { settings: settings.collect(), ..SettingsReply::default() }
}

/// The settings in force.
pub(super) async fn read(replica: &Replica) -> Settings {
    replica.inspect(|broker| broker.settings().clone()).await
}

/// Changes settings, and returns the new and the old ones. `alone` is locked meanwhile.
///
/// # Errors
/// ABORTED if this node does not lead, FAILED_PRECONDITION with the faults of the request, one a line.
pub(super) async fn change(
    replica: &Replica,
    alone: &tokio::sync::Mutex<()>,
    assignments: &[String],
) -> Result<(Settings, Settings), tonic::Status> {
    let _alone = alone.lock().await;
    if replica.status().role != Role::Leader {
        return Err(tonic::Status::aborted("this node does not lead"));
    }
    let before = read(replica).await;
    let wanted = settings::changed(&before, assignments).map_err(refused)?;
    settings::check_known(&wanted, replica.inspect(Broker::behaviour).await).map_err(refused)?;
    if timeout(MAXIMUM_WAIT, propose(replica, &wanted)).await.is_err() {
        return Err(refused(format!(
            "the change was not committed within {} s and may still come: see quartet cluster status, then quartet \
             settings",
            MAXIMUM_WAIT.as_secs()
        )));
    }
    for setting in reply(&wanted, &before).settings.into_iter().filter(|setting| setting.changed) {
        tracing::info!("settings: {} = {}", setting.key, setting.value.as_deref().unwrap_or("never"));
    }
    Ok((wanted, before))
}

/// Proposes the settings until they are applied here.
async fn propose(replica: &Replica, wanted: &Settings) {
    let mut proposed: Option<Instant> = None;
    while read(replica).await != *wanted {
        if proposed.is_none_or(|at| at.elapsed() >= PROPOSE_AGAIN) {
            let command = Configure::new(wanted.clone(), replica.inspect(Broker::behaviour).await);
            replica.propose_cluster(&ClusterCommand::Configure(command));
            proposed = Some(Instant::now());
        }
        tokio::time::sleep(POLL).await;
    }
}
