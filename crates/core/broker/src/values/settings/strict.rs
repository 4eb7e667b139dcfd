//! `strict`: the settings under which an acknowledged message is lost only if somebody explicitly chooses that.
//!
//! It is only a name for these values. It is not stored, and `apply` never asks for it.

use crate::values::settings::table::Setting;
use crate::values::settings::{SETTINGS, Settings, WhenLinkQueueFull, WhenPublishDenied, WhenQueueFull};

impl Settings {
    /// These settings with all protections of `strict` turned on.
    #[must_use]
    pub fn strict(self) -> Self {
        Self {
            when_queue_full: WhenQueueFull::Keep,
            // These two can have other values only until a cluster reaches version 9.
            when_link_queue_full: WhenLinkQueueFull::Keep,
            wait_for_room: true,
            when_publish_denied: WhenPublishDenied::Close,
            recognise_repetitions: false,
            recognise_repetitions_without_dup: false,
            // A publisher has to send a refused message again, so it must not take an accepted one for that.
            confirm_repeated_pubrel: true,
            clean_start_across_users: false,
            offer_topic_aliases: false,
            losses_need_force: true,
            acl_binds_operators: true,
            hide_denied_payloads: true,
            ..self
        }
    }

    /// Whether every protection of `strict` is on.
    #[must_use]
    pub fn is_strict(&self) -> bool {
        self.missing_protections().next().is_none()
    }

    /// The settings that `strict` would change.
    pub fn missing_protections(&self) -> impl Iterator<Item = &'static Setting> {
        let strict = self.clone().strict();
        SETTINGS.iter().filter(move |setting| (setting.get)(self) != (setting.get)(&strict))
    }
}

impl Setting {
    /// Whether `strict` gives this setting a value.
    #[must_use]
    pub fn is_of_strict(&self) -> bool {
        [0, self.max].into_iter().any(|value| {
            let mut settings = Settings::default();
            (self.set)(&mut settings, value);
            (self.get)(&settings.strict()) != value
        })
    }
}
