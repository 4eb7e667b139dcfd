//! `strict`: the two choices that follow the standard to the letter, and have a price. The broker makes no guess about duplicates, and a
//! denied MQTT 3.x message closes its connection. No guarantee depends on them.
//!
//! It is only a name for these values. It is not stored, and `apply` never asks for it.

use crate::values::settings::table::Setting;
use crate::values::settings::{Settings, WhenPublishDenied};

impl Settings {
    /// These settings with the choices of `strict`.
    #[must_use]
    pub fn strict(self) -> Self {
        Self {
            when_publish_denied: WhenPublishDenied::Close,
            recognise_repetitions: false,
            recognise_repetitions_without_dup: false,
            ..self
        }
    }

    /// Whether these settings have all choices of `strict`.
    #[must_use]
    pub fn is_strict(&self) -> bool {
        *self == self.clone().strict()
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
