//! The settings of the cluster, read and changed by the keys of the configuration's section `[settings]`.
//!
//! The leader makes one change at a time, since each begins with the result of the one before. It answers once the change is applied here:
//! from then on the change applies to every command that any node proposes.

use std::time::Duration;

use quartet_admin::Perform;
use quartet_admin::plan::{Draft, Prepare};
use quartet_admin::settings::{self as answers, ChangeSettings, GetSettings, Setting};
use quartet_broker::Intent;
use quartet_broker::{Broker, ClusterCommand, Configure, SETTINGS, SettingKind, Settings};
use quartet_replica::{Replica, Role};
use tokio::time::{Instant, timeout};
use tonic::Status;

use super::plan::Prepared;
use super::service::{Service, refused};
use super::sparkplug::remove_certificates;

use quartet_configuration::settings;

/// The time after which a settings change is proposed again, because a proposal can be lost when the leader changes.
const PROPOSE_AGAIN: Duration = Duration::from_secs(1);

/// How long a request waits for a settings change to be applied: enough for several elections.
const MAXIMUM_WAIT: Duration = Duration::from_secs(10);

/// How often the applied settings are compared with the wanted ones.
const POLL: Duration = Duration::from_millis(10);

impl Perform<GetSettings> for Service {
    async fn perform(&self, _: GetSettings) -> Result<answers::Settings, Status> {
        let now = read(self.replica()).await;
        Ok(answers::Settings { cluster_id: self.cluster_id(), settings: listed(&now, &now) })
    }
}

impl Prepare<ChangeSettings> for Service {
    async fn prepare(&self, request: ChangeSettings) -> Prepared<'_, answers::Settings> {
        let (alone, replica) = (self.changes.lock().await, self.replica());
        if replica.status().role != Role::Leader {
            return Err(Status::aborted("this node does not lead"));
        }
        let before = read(replica).await;
        let wanted = settings::changed(&before, &edited(request.assignments, &before)).map_err(refused)?;
        settings::check_known(&wanted, replica.inspect(Broker::cluster_version).await).map_err(refused)?;
        let settings = listed(&wanted, &before);
        let lines = settings.iter().filter(|setting| setting.changed).map(|setting| {
            let [before, after] =
                [&setting.before, &setting.value].map(|value| value.as_deref().unwrap_or("never"));
            format!("~ {}: {before} -> {after}", setting.key)
        });
        Ok(Draft::new(
            lines.collect(),
            Intent { settings: Some(wanted.clone()), ..Intent::default() },
            async move {
                let _alone = alone;
                change(replica, &before, &wanted, commit(replica, &before, &wanted)).await?;
                Ok(answers::Settings { cluster_id: self.cluster_id(), settings })
            },
        ))
    }
}

/// If the assignments name all settings, they are a list that was read and sent back. Then only its edits count, or the values that
/// `strict` stands for would undo a change of `strict`.
fn edited(mut assignments: Vec<String>, now: &Settings) -> Vec<String> {
    let all = listed(now, now);
    let is_named = |setting: &Setting| {
        assignments.iter().any(|one| one.split_once('=').is_some_and(|(key, _)| key == setting.key))
    };
    if all.iter().all(is_named) {
        let as_read = |setting: &Setting| {
            format!("{}={}", setting.key, setting.value.as_deref().unwrap_or("never").trim_matches('"'))
        };
        let unchanged = Vec::from_iter(all.iter().map(as_read));
        assignments.retain(|one| !unchanged.contains(one));
    }
    assignments
}

/// Lists each setting with its value in `now` and its default, and with its value in `before` if that differs.
fn listed(now: &Settings, before: &Settings) -> Vec<Setting> {
    let retired = retired_changes(now, before);
    // The current, previous and default settings have the same keys in the same order, so they can be zipped.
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
    settings.chain(retired).collect()
}

/// The retired switches that a change gives their fixed value. Before cluster version 9, that changes what clients see.
fn retired_changes(now: &Settings, before: &Settings) -> Vec<Setting> {
    let mut listed = Vec::new();
    for setting in SETTINGS.iter().filter(|setting| setting.is_retired() && setting.kind == SettingKind::Flag)
    {
        let [value, before] = [now, before].map(|settings| Some(((setting.get)(settings) != 0).to_string()));
        if value != before {
            let key = setting.key.to_owned();
            let text = "This setting is retired.".to_owned();
            listed.push(Setting { key, text, default: value.clone(), before, value, changed: true });
        }
    }
    listed
}

/// The settings in force.
async fn read(replica: &Replica) -> Settings {
    replica.inspect(|broker| broker.settings().clone()).await
}

/// Runs `commit`, which changes the settings from `before` to `wanted`, with the work that a node does around such a change.
pub(super) async fn change(
    replica: &Replica,
    before: &Settings,
    wanted: &Settings,
    commit: impl Future<Output = Result<(), Status>>,
) -> Result<(), Status> {
    // Remove stale Sparkplug certificates (retained copies of birth messages), which an earlier release or an interrupted change may have
    // left.
    if wanted.sparkplug_aware && !before.sparkplug_aware {
        remove_certificates(replica).await?;
    }
    commit.await?;
    for setting in listed(wanted, before).into_iter().filter(|setting| setting.changed) {
        tracing::info!("settings: {} = {}", setting.key, setting.value.as_deref().unwrap_or("never"));
    }
    if before.sparkplug_aware && !wanted.sparkplug_aware {
        remove_certificates(replica).await?;
    }
    Ok(())
}

async fn commit(replica: &Replica, before: &Settings, wanted: &Settings) -> Result<(), Status> {
    timeout(MAXIMUM_WAIT, propose(replica, before, wanted)).await.map_err(|_| {
        refused(format!(
            "the change was not committed within {} s and may still come: see quartet cluster status, then quartet settings",
            MAXIMUM_WAIT.as_secs()
        ))
    })?
}

/// Proposes the settings until they are applied here. Fails if others are applied, which this change would overwrite.
async fn propose(replica: &Replica, before: &Settings, wanted: &Settings) -> Result<(), Status> {
    let mut proposed: Option<Instant> = None;
    loop {
        let now = read(replica).await;
        if now == *wanted {
            return Ok(());
        }
        if now != *before {
            return Err(refused(
                "another operator or an upgrade has changed the settings at the same time; look at them, and try again",
            ));
        }
        if proposed.is_none_or(|at| at.elapsed() >= PROPOSE_AGAIN) {
            let command = Configure::new(wanted.clone(), replica.inspect(Broker::cluster_version).await);
            replica.propose_cluster(&ClusterCommand::Configure(command));
            proposed = Some(Instant::now());
        }
        tokio::time::sleep(POLL).await;
    }
}
