//! The migration of the settings, and how a value that a cluster has inherited is told from one that an operator has chosen.

use alloc::vec::Vec;

use crate::commands::migration::Migration;
use crate::commands::migration::changes::MigrationChange;
use crate::values::settings::table::Setting;
use crate::values::settings::{SETTINGS, Settings, WhenQueueFull};

/// The limits of queues that had a finite default before 0.4.0, with that default as a file of `quartet apply` has it.
const QUEUE_LIMITS: [(&str, &str); 4] = [
    ("maximum_queued_messages", "100000"),
    ("maximum_queued_bytes", "256 MiB"),
    ("maximum_user_queued_messages", "10000000"),
    ("maximum_user_queued_bytes", "16 GiB"),
];

const BUDGET: &str = "backlog_disk_percent";
const RULE: &str = "when_queue_full";

/// The other settings whose default 0.4.0 changed.
const OTHERS_OF_0_4: [&str; 5] = [
    "maximum_user_connections",
    "return_shared_messages_after",
    "when_link_queue_full",
    "close_revoked_connections",
    "limits_follow_machine",
];

impl Setting {
    fn is_queue_limit(&self) -> bool {
        QUEUE_LIMITS.iter().any(|(key, _)| *key == self.key)
    }

    fn is_limit(&self) -> bool {
        self.is_queue_limit() || self.key == BUDGET
    }

    fn has_old_value(&self, settings: &Settings) -> bool {
        (self.get)(settings) == (self.get)(&Settings::default())
    }
}

impl Settings {
    /// The queue limits, and the missing disk budget, that these settings have merely inherited from before 0.4.0.
    #[must_use]
    pub fn inherited_limits(&self) -> Vec<&'static Setting> {
        Vec::from_iter(self.inherited().into_iter().filter(|setting| setting.is_limit()))
    }

    /// The state does not say which release formed a cluster. But 0.4.0 changed ten defaults, and nobody types half of the old values by
    /// chance. So a lone `maximum_queued_messages = 100000` is an operator's choice.
    fn inherited(&self) -> Vec<&'static Setting> {
        let mut old = Vec::from_iter(
            SETTINGS.iter().filter(|setting| setting.is_limit() || OTHERS_OF_0_4.contains(&setting.key)),
        );
        let changed_in_0_4 = old.len();
        old.retain(|setting| setting.has_old_value(self));
        if 2 * old.len() < changed_in_0_4 { Vec::new() } else { old }
    }
}

/// The old default of a setting that the migration may change, as the annotations of `quartet apply` spell it.
pub(super) fn old_value_in_files(setting: &Setting) -> &'static str {
    let mut all = QUEUE_LIMITS.into_iter().chain([(BUDGET, "0"), (RULE, "drop")]);
    all.find(|(key, _)| *key == setting.key).map_or("", |(_, value)| value)
}

/// Whether the cluster's rule is `drop` although nobody is known to have chosen it.
pub(super) fn drops_by_default(settings: &Settings, is_declared: impl Fn(&Setting) -> bool) -> bool {
    settings.when_queue_full == WhenQueueFull::Drop
        && !SETTINGS.iter().any(|setting| setting.key == RULE && is_declared(setting))
}

pub(super) fn migrate(before: &Settings, is_declared: impl Fn(&Setting) -> bool) -> Migration {
    let mut settings = before.clone().without_retired();
    let mut changes = Vec::new();
    let new = Settings::of_new_clusters();
    for setting in before.inherited_limits() {
        if is_declared(setting) {
            continue;
        }
        let value = (setting.get)(&new);
        (setting.set)(&mut settings, value);
        changes.push(if setting.key == BUDGET {
            MigrationChange::Budget { percent: value }
        } else {
            MigrationChange::Lifted { key: setting.key }
        });
    }
    if drops_by_default(before, &is_declared) {
        let is_set = |setting: &&Setting| setting.is_queue_limit() && (setting.get)(&settings) != setting.max;
        let limits = Vec::from_iter(SETTINGS.iter().filter(is_set).map(|setting| setting.key));
        if limits.is_empty() {
            settings.when_queue_full = WhenQueueFull::Keep;
            changes.push(MigrationChange::Keeps { before: WhenQueueFull::Drop });
        } else {
            changes.push(MigrationChange::StillDrops { limits });
        }
    }
    if before.when_queue_full == WhenQueueFull::Refuse {
        changes.push(MigrationChange::Keeps { before: WhenQueueFull::Refuse });
    }
    if !before.wait_for_room {
        changes.push(MigrationChange::StoresWait);
    }
    if !before.window_follows_reader {
        changes.push(MigrationChange::WindowFollowsReader);
    }
    if !before.idempotency_keys {
        changes.push(MigrationChange::KeysAreOn);
    }
    if before.clean_start_across_users {
        changes.push(MigrationChange::SessionsAreProtected);
    }
    Migration { settings, changes }
}
