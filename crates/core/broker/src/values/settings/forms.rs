//! How each cluster version encodes the settings as numbers, for the log, the stored state and the digest.
//!
//! A setting's *old value* describes the behaviour from before the setting existed. `Settings::default` returns the old values.
//!
//! | cluster version | form |
//! | --- | --- |
//! | 1, 2 | a fixed sequence of twenty values |
//! | 3 | the same, and five words for six policies, unless all have their old values |
//! | 4 and later | number and value of each setting that does not have its old value |

use crate::values::cluster_version::FIRST_CLUSTER_VERSION;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::old_rule::OldRule;
use crate::values::settings::table::Setting;
use crate::values::settings::{SETTINGS, Settings, WhenQueueFull};

fn introduced_in(cluster_version: u16) -> impl Iterator<Item = &'static Setting> {
    SETTINGS.iter().filter(move |setting| setting.since == cluster_version)
}

impl Setting {
    /// The twenty original settings, which cluster versions 1 to 3 store as a fixed sequence of values.
    pub fn in_fixed_layout() -> impl Iterator<Item = &'static Self> {
        introduced_in(FIRST_CLUSTER_VERSION)
    }
}

impl Settings {
    /// Iterates over the settings that differ from `Settings::default`, each with its value.
    pub fn changed(&self) -> impl Iterator<Item = (&'static Setting, u64)> {
        let old = Self::default();
        let values = SETTINGS.iter().map(|setting| (setting, (setting.get)(self)));
        values.filter(move |(setting, value)| *value != (setting.get)(&old))
    }

    /// Reduces the settings to what a cluster at `cluster_version` supports. Newer settings are reset, and newer `when_queue_full` policies
    /// become their closest older ones.
    #[must_use]
    pub fn known_to(mut self, cluster_version: u16) -> Self {
        let old = Self::default();
        for setting in SETTINGS.iter().filter(|setting| setting.since > cluster_version) {
            (setting.set)(&mut self, (setting.get)(&old));
        }
        if OldRule::BeforeBacklogs.holds_at(cluster_version) {
            self.when_queue_full = match self.when_queue_full {
                WhenQueueFull::Drop | WhenQueueFull::DropOldest => WhenQueueFull::Drop,
                WhenQueueFull::Refuse | WhenQueueFull::Keep => WhenQueueFull::Refuse,
            };
        }
        self
    }

    /// Adapts the settings for forming a new cluster at `cluster_version`. In versions without on-disk queues, unlimited queue sizes and
    /// unlimited connections per user fall back to their old, finite defaults.
    #[must_use]
    pub fn for_formation(mut self, cluster_version: u16) -> Self {
        let old = Self::default();
        let is_lifted = |key: &str| key.contains("_queued_") || key == "maximum_user_connections";
        for limit in SETTINGS
            .iter()
            .filter(|limit| OldRule::BeforeBacklogs.holds_at(cluster_version) && is_lifted(limit.key))
        {
            if (limit.get)(&self) == limit.max {
                (limit.set)(&mut self, (limit.get)(&old));
            }
        }
        self.known_to(cluster_version)
    }

    /// Whether the six settings that cluster version 3 added, such as `when_queue_full`, all equal `Settings::default`. That version then
    /// does not store them, so that older releases can still read the data.
    #[must_use]
    pub fn has_old_policies(&self) -> bool {
        self.packed_policies() == Self::default().packed_policies()
    }

    /// Encodes the six settings that cluster version 3 added in that version's stored format: five integers, of which the last holds two
    /// flags.
    #[must_use]
    pub fn packed_policies(&self) -> [u64; 5] {
        [
            self.recognise_repetitions.into(),
            self.copy_for_each_identifier.into(),
            self.when_queue_full.into(),
            self.when_publish_denied.into(),
            u64::from(self.control_characters_in_properties) | u64::from(self.events) << 1,
        ]
    }

    /// Decodes the six settings that cluster version 3 added from their stored form ([`packed_policies`](Self::packed_policies)). Returns
    /// `None` if a value is invalid.
    pub fn unpack_policies(&mut self, [first, second, third, fourth, flags]: [u64; 5]) -> Option<()> {
        let values = [first, second, third, fourth, flags & 1, flags >> 1];
        introduced_in(OldRule::BeforePolicies.ended_at())
            .zip(values)
            .try_for_each(|(setting, value)| (setting.set)(self, value))
    }

    /// The settings' contribution to the hash by which replicas compare their states. A setting newer than cluster version 3 is included
    /// only if it was changed, so that older releases compute the same hash.
    pub(crate) fn digest_part(&self) -> u64 {
        let row = Setting::in_fixed_layout().map(|setting| (setting.get)(self));
        let policies = (!self.has_old_policies()).then(|| self.packed_policies());
        let later =
            self.changed().filter(|(setting, _)| setting.since >= OldRule::BeforeNumberedSettings.ended_at());
        let later = later.flat_map(|(setting, value)| [setting.number.into(), value]);
        let words = row.chain(policies.into_iter().flatten()).chain(later);
        words.fold(DigestHasher::new(DigestKind::Settings), DigestHasher::word).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// This test also guards the values of `Settings::default`. They must not change, because stored states omit settings with those
    /// values.
    #[test]
    fn settings_hashes_match_release_0_3_0() {
        assert_eq!(Settings::default().digest_part(), 0x6b54_0efc_0ba7_2c97);
        let formed = Settings::defaults_at(OldRule::BeforePolicies.ended_at());
        assert_eq!(formed.digest_part(), 0x91f4_51ba_69e3_443a);
        assert_eq!(Settings { events: true, ..Settings::default() }.digest_part(), 0x05e4_112b_d01c_ec3f);
    }

    #[test]
    fn each_setting_changes_the_state_hash_and_is_reset_in_versions_that_lack_it() {
        let old = Settings::default();
        for setting in SETTINGS {
            let (mut one, value) = (old.clone(), u64::from((setting.get)(&old) == 0));
            (setting.set)(&mut one, value);
            assert!(one.changed().map(|(changed, value)| (changed.key, value)).eq([(setting.key, value)]));
            assert_ne!(one.digest_part(), old.digest_part(), "{}", setting.key);
            assert_eq!(one.clone().known_to(setting.since), one);
            assert_eq!(one.known_to(setting.since - 1), old);
        }
    }
}
