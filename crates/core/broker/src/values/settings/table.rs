//! The macros that expand the table in `settings.rs` into the `Settings` struct, its defaults, and numeric accessors for each field.

use crate::values::settings::Settings;

/// Describes one replicated setting, and gives access to its value as a number. [`SETTINGS`](crate::values::settings::SETTINGS) lists them
/// all.
#[derive(Debug)]
pub struct Setting {
    /// The setting's number in the log and on disk.
    pub number: u16,
    /// The name of the field in `Settings`, which is also the configuration key.
    pub key: &'static str,
    /// The description that users read.
    pub text: &'static str,
    /// The unit and range of the accepted values.
    pub kind: SettingKind,
    /// The highest number that the setting's field holds.
    pub max: u64,
    /// The first cluster version that has the setting.
    pub since: u16,
    /// The setting's value as a number.
    pub get: fn(&Settings) -> u64,
    /// Sets the value from a number. Returns `None` if the number is out of range.
    pub set: fn(&mut Settings, u64) -> Option<()>,
}

/// The unit and range of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingKind {
    /// A `bool`.
    Flag,
    /// A whole number.
    Count,
    /// A whole number, at least 1.
    CountAboveZero,
    /// A size in bytes, as `u64`.
    Bytes,
    /// A size in bytes, at least 1.
    BytesAboveZero,
    /// A duration in seconds, at least 1. `u32::MAX` means never.
    Expiry,
    /// A choice among the listed names. Each name is paired with its stored number.
    Choice(&'static [(&'static str, u64)]),
}

/// The type of a setting's field.
pub(super) trait SettingValue: Sized {
    const MAX_NUMBER: u64;

    fn from_number(number: u64) -> Option<Self>;
}

macro_rules! integers {
    ($($type:ty),+) => {$(
        impl SettingValue for $type {
            const MAX_NUMBER: u64 = u64::MAX >> (u64::BITS - Self::BITS);

            fn from_number(number: u64) -> Option<Self> {
                number.try_into().ok()
            }
        }
    )+};
}

integers!(u16, u32, u64);

impl SettingValue for bool {
    const MAX_NUMBER: u64 = 1;

    fn from_number(number: u64) -> Option<Self> {
        (number <= 1).then_some(number == 1)
    }
}

/// Defines an enum for a setting. Each variant has its stored number, counted from 0, and the names that users may write. The first name is
/// used for display.
macro_rules! choice {
    ($(#[$doc:meta])+ $type:ident { $($(#[$variant_doc:meta])+ $number:literal $variant:ident $($name:literal)+,)+ }) => {
        $(#[$doc])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum $type {
            $($(#[$variant_doc])+ $variant,)+
        }

        impl $type {
            const NAMES: &[(&str, u64)] = &[$($(($name, $number)),+),+];
        }

        impl From<$type> for u64 {
            fn from(value: $type) -> Self {
                match value { $($type::$variant => $number,)+ }
            }
        }

        impl SettingValue for $type {
            #[expect(clippy::as_conversions, reason = "`try_from` is not const")]
            const MAX_NUMBER: u64 = [$($number),+].len() as u64 - 1;

            fn from_number(number: u64) -> Option<Self> {
                [$(Self::$variant),+].into_iter().find(|value| u64::from(*value) == number)
            }
        }
    };
}

macro_rules! settings {
    ($(
        $(#[doc = $text:literal])+
        $number:literal $key:ident: $type:ty = $old:expr $(=> $new:expr)?, $kind:ident $(($names:expr))?, since $since:literal;
    )+) => {
        /// The replicated settings, which are set when the cluster is formed and changed by [`Configure`](crate::Configure).
        ///
        /// `Default` gives the behaviour from before each setting existed. New clusters start from `of_new_clusters` instead.
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        pub struct Settings {
            $($(#[doc = $text])+ pub $key: $type,)+
        }

        impl Default for Settings {
            fn default() -> Self {
                Self { $($key: $old,)+ }
            }
        }

        impl Settings {
            /// The settings of a new cluster, unless its configuration says otherwise.
            #[must_use]
            pub fn of_new_clusters() -> Self {
                Self { $($($key: $new,)?)+ ..Self::default() }
            }
        }

        /// All settings, ascending by number.
        pub const SETTINGS: &[Setting] = &[$(Setting {
            number: $number,
            key: stringify!($key),
            text: concat!($($text),+).trim_ascii_start(),
            kind: SettingKind::$kind $(($names))?,
            max: <$type>::MAX_NUMBER,
            since: $since,
            get: |settings| settings.$key.into(),
            set: |settings, number| <$type>::from_number(number).map(|value| settings.$key = value),
        },)+];
    };
}

pub(super) use {choice, settings};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::cluster_version::NEWEST_CLUSTER_VERSION;
    use crate::values::settings::SETTINGS;

    /// Only the settings' numbers need this test. Their names are struct fields, so the compiler rejects duplicates.
    #[test]
    fn setting_numbers_are_unique_and_ordered_by_cluster_version() {
        for [one, next] in SETTINGS.array_windows() {
            assert!(one.number < next.number && one.since <= next.since, "{} before {}", one.key, next.key);
            assert!(next.since <= NEWEST_CLUSTER_VERSION, "no release can set {}", next.key);
        }
    }

    #[test]
    fn declared_unit_and_range_of_each_setting_fit_the_type_of_its_field() {
        for Setting { key, kind, max, get, set, .. } in SETTINGS {
            let fits = match kind {
                SettingKind::Flag => *max == 1,
                SettingKind::Count | SettingKind::CountAboveZero => *max >= u16::MAX.into(),
                SettingKind::Bytes | SettingKind::BytesAboveZero => *max == u64::MAX,
                SettingKind::Expiry => *max == u64::from(u32::MAX),
                SettingKind::Choice(names) => (0..=*max).all(|n| names.iter().any(|name| name.1 == n)),
            };
            assert!(fits, "{key} is no {kind:?}");
            let mut settings = Settings::default();
            assert_eq!((set(&mut settings, *max), get(&settings)), (Some(()), *max), "{key}");
            assert!(max.checked_add(1).is_none_or(|beyond| set(&mut settings, beyond).is_none()), "{key}");
        }
    }
}
