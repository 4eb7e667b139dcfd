//! The choices that cluster version 9 has retired: the settings `wait_for_room` and `when_link_queue_full`, and the rule `refuse`.
//!
//! Old logs and stored states contain them, so their fields and numbers stay. From that version on, each way into the state gives them
//! one fixed value. Code that reads them therefore need not ask for the cluster version.

use crate::values::capability::Capability;
use crate::values::settings::table::Setting;
use crate::values::settings::{Settings, WhenLinkQueueFull, WhenQueueFull};

impl Setting {
    /// Whether users can no longer see or choose this setting.
    #[must_use]
    pub fn is_retired(&self) -> bool {
        matches!(self.key, "wait_for_room" | "when_link_queue_full")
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
        Self {
            when_queue_full: self.when_queue_full.without_retired(),
            when_link_queue_full: WhenLinkQueueFull::Keep,
            wait_for_room: true,
            ..self
        }
    }

    /// The defaults that a new cluster got from the release that introduced `cluster_version`.
    #[must_use]
    pub fn defaults_at(cluster_version: u16) -> Self {
        let mut defaults = Self::of_new_clusters();
        if !Capability::KeepsByDefault.is_in(cluster_version) {
            defaults.when_queue_full = WhenQueueFull::Drop;
            defaults.wait_for_room = false;
        }
        defaults.for_formation(cluster_version)
    }
}
