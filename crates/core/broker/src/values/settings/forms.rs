//! Settings as numbers: for the log, the stored state and the digest.
//!
//! | cluster version | form |
//! | --- | --- |
//! | 1, 2 | twenty values in a row |
//! | 3 | the same, and five words for six policies, unless all have their old values |
//! | 4 and later | number and value of each setting that does not have its old value |

use crate::values::capability::Capability;
use crate::values::cluster_version::FIRST_CLUSTER_VERSION;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::settings::table::Setting;
use crate::values::settings::{SETTINGS, Settings, WhenQueueFull};

fn brought_by(cluster_version: u16) -> impl Iterator<Item = &'static Setting> {
    SETTINGS.iter().filter(move |setting| setting.since == cluster_version)
}

impl Setting {
    /// The twenty settings that cluster versions 1 to 3 store in a row.
    pub fn in_a_row() -> impl Iterator<Item = &'static Self> {
        brought_by(FIRST_CLUSTER_VERSION)
    }
}

impl Settings {
    /// The settings that do not have their old value, each with its value.
    pub fn changed(&self) -> impl Iterator<Item = (&'static Setting, u64)> {
        let old = Self::default();
        let values = SETTINGS.iter().map(|setting| (setting, (setting.get)(self)));
        values.filter(move |(setting, value)| *value != (setting.get)(&old))
    }

    /// Returns the settings, with the old value for each that a cluster of this cluster version does not have.
    #[must_use]
    pub fn known_to(mut self, cluster_version: u16) -> Self {
        let old = Self::default();
        for setting in SETTINGS.iter().filter(|setting| setting.since > cluster_version) {
            (setting.set)(&mut self, (setting.get)(&old));
        }
        if !Capability::Backlogs.is_in(cluster_version) {
            self.when_queue_full = match self.when_queue_full {
                WhenQueueFull::Drop | WhenQueueFull::DropOldest => WhenQueueFull::Drop,
                WhenQueueFull::Refuse | WhenQueueFull::Keep => WhenQueueFull::Refuse,
            };
        }
        self
    }

    /// Returns the settings for a cluster that is formed at this cluster version. Before backlogs, limits that are lifted get their old
    /// values.
    #[must_use]
    pub fn to_form(mut self, cluster_version: u16) -> Self {
        let old = Self::default();
        let is_lifted = |key: &str| key.contains("_queued_") || key == "maximum_user_connections";
        for limit in SETTINGS
            .iter()
            .filter(|limit| !Capability::Backlogs.is_in(cluster_version) && is_lifted(limit.key))
        {
            if (limit.get)(&self) == limit.most {
                (limit.set)(&mut self, (limit.get)(&old));
            }
        }
        self.known_to(cluster_version)
    }

    /// Whether all policies have their old values. Cluster version 3 leaves them out then, since older releases cannot read them.
    #[must_use]
    pub fn has_old_policies(&self) -> bool {
        self.packed_policies() == Self::default().packed_policies()
    }

    /// The policies as cluster version 3 stores them.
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

    /// The inverse of [`packed_policies`](Self::packed_policies); `None` if a word has no meaning.
    pub fn unpack_policies(&mut self, [first, second, third, fourth, flags]: [u64; 5]) -> Option<()> {
        let values = [first, second, third, fourth, flags & 1, flags >> 1];
        brought_by(Capability::Policies.since())
            .zip(values)
            .try_for_each(|(setting, value)| (setting.set)(self, value))
    }

    /// The hash of the settings in the digest: the form of cluster version 3, then number and value of later settings. So older releases
    /// get the same hash.
    pub(crate) fn element(&self) -> u64 {
        let row = Setting::in_a_row().map(|setting| (setting.get)(self));
        let policies = (!self.has_old_policies()).then(|| self.packed_policies());
        let later =
            self.changed().filter(|(setting, _)| setting.since >= Capability::NumberedSettings.since());
        let later = later.flat_map(|(setting, value)| [setting.number.into(), value]);
        let words = row.chain(policies.into_iter().flatten()).chain(later);
        words.fold(DigestHasher::new(DigestKind::Settings), DigestHasher::word).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// This also holds the old values, which stored states do not contain.
    #[test]
    fn hashes_are_those_of_0_3_0() {
        assert_eq!(Settings::default().element(), 0x6b54_0efc_0ba7_2c97);
        let formed = Settings::of_new_clusters().to_form(Capability::Policies.since());
        assert_eq!(formed.element(), 0x91f4_51ba_69e3_443a);
        assert_eq!(Settings { events: true, ..Settings::default() }.element(), 0x05e4_112b_d01c_ec3f);
    }

    #[test]
    fn each_setting_is_in_the_digest_and_waits_for_its_cluster_version() {
        let old = Settings::default();
        for setting in SETTINGS {
            let (mut one, value) = (old.clone(), u64::from((setting.get)(&old) == 0));
            (setting.set)(&mut one, value);
            assert!(one.changed().map(|(changed, value)| (changed.key, value)).eq([(setting.key, value)]));
            assert_ne!(one.element(), old.element(), "{}", setting.key);
            assert_eq!(one.clone().known_to(setting.since), one);
            assert_eq!(one.known_to(setting.since - 1), old);
        }
    }
}
