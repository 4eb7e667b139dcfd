//! The choices that cluster version 9 has retired: the settings in `RETIRED`, and the rule `refuse`.
//!
//! Old logs and stored states contain them, so their fields and numbers stay. From that version on, each way into the state gives them
//! one fixed value. Code that reads them therefore need not ask for the cluster version.

use crate::values::capability::Capability;
use crate::values::settings::table::Setting;
use crate::values::settings::{SETTINGS, Settings, WhenQueueFull};

/// The fixed value of each is its default in new clusters.
const RETIRED: [&str; 14] = [
    "clean_start_across_users",
    "when_link_queue_full",
    "close_revoked_connections",
    "limits_follow_machine",
    "window_follows_reader",
    "confirm_repeated_pubrel",
    "idempotency_keys",
    "group_commit",
    "losses_need_force",
    "hide_denied_payloads",
    "tenant_quotas_are_notices",
    "offer_topic_aliases",
    "acl_binds_operators",
    "wait_for_room",
];

impl Setting {
    /// Whether users can no longer see or choose this setting.
    #[must_use]
    pub fn is_retired(&self) -> bool {
        RETIRED.contains(&self.key)
    }
}

impl WhenQueueFull {
    /// This rule, or `keep` in place of `refuse`.
    pub(crate) fn without_retired(self) -> Self {
        if self == Self::Refuse { Self::Keep } else { self }
    }
}

impl Settings {
    /// These settings with the fixed value in place of each retired choice.
    pub(crate) fn without_retired(self) -> Self {
        let when_queue_full = self.when_queue_full.without_retired();
        Self { when_queue_full, ..self }.with_retired_of(&Self::of_new_clusters())
    }

    /// These settings, with the values that `other` has for the retired ones.
    #[must_use]
    pub fn with_retired_of(mut self, other: &Self) -> Self {
        for setting in SETTINGS.iter().filter(|setting| setting.is_retired()) {
            (setting.set)(&mut self, (setting.get)(other));
        }
        self
    }

    /// The defaults that a new cluster got from the release that introduced `cluster_version`.
    #[must_use]
    pub fn defaults_at(cluster_version: u16) -> Self {
        let mut defaults = Self::of_new_clusters();
        if !Capability::KeepsByDefault.is_in(cluster_version) {
            defaults.when_queue_full = WhenQueueFull::Drop;
            defaults.wait_for_room = false;
            defaults.losses_need_force = false;
            defaults.hide_denied_payloads = false;
            defaults.tenant_quotas_are_notices = false;
            defaults.offer_topic_aliases = true;
            defaults.acl_binds_operators = false;
        }
        defaults.for_formation(cluster_version)
    }
}
