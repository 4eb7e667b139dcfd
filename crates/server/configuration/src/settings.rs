//! `[settings]`: the replicated settings that a cluster is formed with, and their form in `quartet settings`.
//!
//! The `[settings]` section is used only once, when the cluster is formed. After that the settings in force are those in the Raft log, the
//! same on every node. `quartet settings` reads and changes them with this module too, so keys, units and rules match those of the file.

pub mod retired;

use quartet_broker::{SETTINGS, Setting, SettingKind, Settings, WhenQueueFull, release_with};
use quartet_units::{ByteSize, Span};

use super::amount::{Amount, Limit};
use super::field::{self, Field, FieldError};
use super::key::Applies::Formation;
use super::key::Key;
use super::layers::{Layers, Origin, Value};
use super::problem::{Error, Problem};
use super::reader::ConfigReader;
use super::section::KeyReader;

/// The section's name.
const SECTION: &str = "settings";

/// The value in `KEY=VALUE` that resets a setting to its default.
const DEFAULT: &str = "default";

/// The value of an expiry setting that turns expiry off.
const NEVER: &str = "never";

/// The key that stands for a set of settings. It is true while all of them have their strict values.
pub const STRICT: &str = "strict";

/// What a generated configuration ends with, so that its cluster forms as a strict one.
pub const STRICT_SECTION: &str = "
# What a new cluster begins with. Later, `quartet settings` shows and changes those in force.
[settings]
strict = true
";

const STRICT_TEXT: &str = "Strict mode: the cluster makes no guess about duplicates, and closes the connection of an MQTT 3.x client whose \
                           message is denied. This key is shorthand for the settings that docs/strict.md lists. If you also set one of \
                           those explicitly, your value wins.";

/// Returns the key and the value of each setting that `strict = true` stands for.
pub fn strict_values() -> Vec<(&'static str, String)> {
    let mut all = written(&Settings::of_new_clusters().strict());
    all.retain(|(key, _)| SETTINGS.iter().any(|setting| setting.key == *key && setting.is_of_strict()));
    all
}

/// Each setting with its value in the form of a `--set` flag, which has no quotes.
fn written(settings: &Settings) -> Vec<(&'static str, String)> {
    let text = |key: &Key| key.value.as_ref().map_or(NEVER, |(toml, _)| toml.trim_matches('"')).to_owned();
    keys(settings).iter().filter(|key| key.name != STRICT).map(|key| (key.name, text(key))).collect()
}

/// Returns the keys of `[settings]` with their values in `settings`. An expiry of "never" is returned as a key without a value.
pub fn keys(settings: &Settings) -> Vec<Key> {
    let mut reader = ConfigReader::default();
    read_over(&mut reader, settings);
    reader.finish().0
}

/// Returns `settings` with the `KEY=VALUE` assignments applied. The value `default` resets a setting to its default.
///
/// # Errors
/// Lists all invalid assignments, in the same words as for a configuration file.
pub fn changed(settings: &Settings, assignments: &[String]) -> Result<Settings, Error> {
    let is_switch = |assignment: &&String| name_and_value(assignment).0 == STRICT;
    let mut kept = written(settings);
    // No text names the retired choices. A cluster before version 9 keeps them, unless it is asked for what replaces them.
    let mut unnamed = Settings::of_new_clusters().with_retired_of(settings);
    if let Some(switch) = assignments.iter().rfind(is_switch) {
        let is_on =
            name_and_value(switch).1 != DEFAULT && read_flags(&unnamed, [switch.clone()])?.is_strict();
        let strict = strict_values();
        if is_on != settings.is_strict() {
            kept.retain(|(key, _)| strict.iter().all(|(own, _)| own != key));
        }
        if is_on {
            kept.extend(strict);
        }
    }
    let mut wanted = Vec::new();
    for assignment in assignments.iter().filter(|assignment| !is_switch(assignment)) {
        let (name, value) = name_and_value(assignment);
        let setting = SETTINGS.iter().find(|setting| setting.key == name);
        if let Some(setting) = setting
            && retired::is_fixed_value(setting, value)
        {
            (setting.set)(&mut unnamed, (setting.get)(&Settings::of_new_clusters()));
        } else if let Some(advice) = retired::advice(name, value.trim_matches('"')) {
            return Err(Error::Wrong(vec![Problem::new(Origin::Default, advice.to_owned())]));
        } else if value == DEFAULT && setting.is_some() {
            kept.retain(|(key, _)| *key != name);
        } else {
            wanted.push(assignment.clone());
        }
    }
    if kept.extract_if(.., |(key, value)| *key == retired::RULE && value == retired::REFUSE).count() > 0 {
        unnamed.when_queue_full = WhenQueueFull::Refuse;
    }
    read_flags(&unnamed, kept.into_iter().map(|(name, value)| format!("{name}={value}")).chain(wanted))
}

fn name_and_value(assignment: &str) -> (&str, &str) {
    let (name, value) = assignment.split_once('=').unwrap_or((assignment, ""));
    (name.trim(), value.trim())
}

/// `defaults` with these assignments. Of two for one key, the later one counts.
fn read_flags(defaults: &Settings, assignments: impl IntoIterator<Item = String>) -> Result<Settings, Error> {
    let mut layers = Layers::default();
    for assignment in assignments {
        layers.flag(&format!("{SECTION}.{assignment}"));
    }
    let mut reader = ConfigReader::new(layers, "");
    let settings = read_over(&mut reader, defaults);
    let (_, problems) = reader.finish();
    if problems.is_empty() {
        return Ok(settings);
    }
    // Drop each problem's origin: it would name a `--set` flag that the user never wrote.
    let problems = problems.into_iter().map(|problem| Problem::new(Origin::Default, problem.text));
    Err(Error::Wrong(problems.collect()))
}

/// Checks that `cluster_version` supports `settings`. A setting that a later version introduced must keep the value that older clusters
/// imply.
///
/// # Errors
/// Names the unsupported setting, and the release that it needs.
pub fn check_known(settings: &Settings, cluster_version: u16) -> Result<(), String> {
    let Some((Setting { key, since, .. }, _)) =
        settings.changed().find(|(setting, _)| setting.since > cluster_version)
    else {
        return Ok(());
    };
    let release = release_with(*since).unwrap_or("the newest release");
    Err(format!(
        "not all nodes know {key} yet: it needs {release} on every member; then quartet cluster upgrade, or wait"
    ))
}

/// Reads the `[settings]` section. Keys that are not set get their values from `defaults`.
pub(super) fn read_over(reader: &mut ConfigReader, defaults: &Settings) -> Settings {
    let mut section = reader.section(SECTION);
    let mut settings = defaults.clone();
    if section.key(STRICT, Formation, STRICT_TEXT).or(defaults.is_strict()) {
        settings = settings.strict();
    }
    for setting in SETTINGS.iter().filter(|setting| !setting.is_retired()) {
        let value =
            read(section.key(setting.key, Formation, setting.text), setting, (setting.get)(&settings));
        // The value always fits the field, because it was parsed with the field's type.
        (setting.set)(&mut settings, value);
    }
    settings
}

/// Reads one setting according to its kind, and returns its value as a number.
fn read(key: KeyReader<'_>, setting: &Setting, default: u64) -> u64 {
    let may_be_zero = setting.kind == SettingKind::Count;
    // A limit accepts the value "unlimited" only if that is its default in new clusters.
    let may_be_unlimited = (setting.get)(&Settings::of_new_clusters()) == setting.max;
    match setting.kind {
        SettingKind::CountAboveZero if may_be_unlimited && setting.max == u64::from(u32::MAX) => {
            amount(key, default as u32, 0).into()
        }
        SettingKind::CountAboveZero if may_be_unlimited => amount(key, default, 0),
        SettingKind::Bytes | SettingKind::BytesAboveZero if may_be_unlimited => {
            amount(key, ByteSize(default), ByteSize(0)).0
        }
        SettingKind::Count if setting.key.ends_with("_percent") => key.or(Percent(default)).0,
        SettingKind::Flag => key.or(default != 0).into(),
        SettingKind::Count | SettingKind::CountAboveZero => match setting.max {
            0xffff => count(key, default as u16, may_be_zero),
            0xffff_ffff => count(key, default as u32, may_be_zero),
            _ => count(key, default, may_be_zero),
        },
        SettingKind::Bytes => key.or(ByteSize(default)).0,
        SettingKind::BytesAboveZero => key.or_if(ByteSize(default), some_bytes).0,
        SettingKind::Expiry => session_expiry(key, default as u32).into(),
        SettingKind::Choice(names) => {
            // A retired value needs its name only while it is in force.
            let is_offered = |(name, number): &(&str, u64)| {
                *number == default || retired::advice(setting.key, name).is_none()
            };
            key.one_of(&Vec::from_iter(names.iter().copied().filter(is_offered)), default)
        }
    }
}

fn count<T: Field + Copy + Into<u64>>(key: KeyReader<'_>, default: T, may_be_zero: bool) -> u64 {
    let rule = |value: &T| match (*value).into() {
        0 if !may_be_zero => Err("zero would stop the core; write at least 1".to_owned()),
        _ => Ok(()),
    };
    key.or_if(default, rule).into()
}

fn amount<T: Limit>(key: KeyReader<'_>, default: T, zero: T) -> T {
    let rule = |amount: &Amount<T>| match amount.0 == zero {
        true => Err("zero would let nothing wait; write at least 1, or \"unlimited\"".to_owned()),
        false => Ok(()),
    };
    key.or_if(Amount(default), rule).0
}

fn some_bytes(size: &ByteSize) -> Result<(), String> {
    match size.0 {
        0 => Err("zero would refuse all of them; write at least \"1 KiB\"".to_owned()),
        _ => Ok(()),
    }
}

/// A percentage, from 0 to 100.
struct Percent(u64);

impl Field for Percent {
    const EXPECTED: &'static str = "write a whole number from 0 to 100";

    fn read(value: &Value) -> Result<Self, FieldError> {
        Some(u64::read(value)?).filter(|share| *share <= 100).map(Self).ok_or(FieldError::WrongKind)
    }

    fn toml(&self) -> String {
        self.0.toml()
    }
}

/// When a session expires.
enum Expiry {
    After(Span),
    Never,
}

impl Field for Expiry {
    const EXPECTED: &'static str = "write a whole number and s, min, h or d, as \"7d\", or \"never\"";

    fn read(value: &Value) -> Result<Self, FieldError> {
        match field::text(value).map(str::trim) {
            Ok(NEVER) => Ok(Self::Never),
            _ => Span::read(value).map(Self::After),
        }
    }

    fn toml(&self) -> String {
        match self {
            Self::After(span) => span.toml(),
            Self::Never => format!("{NEVER:?}"),
        }
    }
}

/// Reads a session expiry in whole seconds. `u32::MAX` means "never".
fn session_expiry(key: KeyReader<'_>, default: u32) -> u32 {
    let seconds = |expiry: &Expiry| match expiry {
        Expiry::After(span) => u32::try_from(span.0.as_secs()).ok(),
        Expiry::Never => Some(u32::MAX),
    };
    let rule = |expiry: &Expiry| match seconds(expiry) {
        Some(1..) => Ok(()),
        Some(0) => Err("less than a second would keep nothing; write at least \"1s\"".to_owned()),
        None => Err("longer than 136 years; write \"never\"".to_owned()),
    };
    let expiry = match default {
        u32::MAX => key.optional_if(rule),
        _ => Some(key.or_if(Expiry::After(Span::seconds(default.into())), rule)),
    };
    expiry.as_ref().and_then(seconds).unwrap_or(default)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(settings: &Settings, assignments: &[&str]) -> Result<Settings, String> {
        let assignments: Vec<String> = assignments.iter().map(|text| (*text).to_owned()).collect();
        changed(settings, &assignments).map_err(|error| error.to_string())
    }

    #[test]
    fn assignments_change_only_the_settings_they_name() {
        let before =
            Settings { maximum_inflight: 7, maximum_session_expiry: 60, ..Settings::of_new_clusters() };
        let after = change(&before, &["maximum_queued_bytes=3 MiB", "maximum_sessions = 5"]);
        let expected = Settings { maximum_queued_bytes: 3 << 20, maximum_sessions: 5, ..before.clone() };
        assert_eq!(after, Ok(expected));
        assert_eq!(change(&before, &[]), Ok(before.clone()), "what is written reads back");
        let expiry = keys(&before).into_iter().find(|key| key.name == "maximum_session_expiry");
        assert_eq!(expiry.and_then(|key| key.value).expect("written").0, "\"1 min\"");
    }

    #[test]
    fn assigning_default_resets_a_setting() {
        let before =
            Settings { maximum_session_expiry: 60, maximum_inflight: 7, ..Settings::of_new_clusters() };
        let after = change(&before, &["maximum_session_expiry=default", "maximum_inflight=default"]);
        assert_eq!(after, Ok(Settings::of_new_clusters()), "sessions live for ever again");
        assert_eq!(
            change(&Settings::of_new_clusters(), &["maximum_session_expiry=default"]),
            Ok(Settings::of_new_clusters())
        );
    }

    #[test]
    fn strict_turns_its_settings_on_and_off_and_leaves_the_others() {
        let before =
            Settings { maximum_inflight: 7, recognise_repetitions: false, ..Settings::of_new_clusters() };
        assert_eq!(change(&before, &["strict=false"]), Ok(before.clone()), "it is off already");
        let strict = change(&before, &["strict=true"]).expect("valid");
        assert_eq!(strict, before.clone().strict());
        assert_eq!(change(&strict, &["strict=true"]), Ok(strict.clone()));
        assert_eq!(
            change(&strict, &["strict=false"]),
            Ok(Settings { recognise_repetitions: true, ..before.clone() })
        );

        let with_exception = Ok(Settings { recognise_repetitions: true, ..strict.clone() });
        assert_eq!(change(&before, &["recognise_repetitions=true", "strict=true"]), with_exception);
        assert_eq!(change(&strict, &["recognise_repetitions=default"]), with_exception);
        assert!(change(&before, &["strict=yes please"]).is_err());
        assert_eq!(
            Vec::from_iter(strict_values().into_iter().map(|(key, _)| key)),
            ["recognise_repetitions", "when_publish_denied", "recognise_repetitions_without_dup"]
        );
    }

    #[test]
    fn limits_of_queues_may_be_unlimited() {
        let names = ["messages", "bytes"]
            .map(|of| [format!("maximum_queued_{of}"), format!("maximum_user_queued_{of}")]);
        for name in names.as_flattened() {
            let lifted = change(&Settings::default(), &[&format!("{name}=unlimited")]).expect("valid");
            let shown = keys(&lifted).into_iter().find(|key| key.name == name).and_then(|key| key.value);
            assert_eq!(shown.expect("written").0, "\"unlimited\"");
            assert_eq!(change(&Settings::default(), &[&format!("{name}=default")]), Ok(lifted));
        }
        assert!(change(&Settings::default(), &["maximum_sessions=unlimited"]).is_err());
    }

    #[test]
    fn invalid_assignment_gets_the_same_error_message_as_in_a_config_file() {
        let fault = |text| change(&Settings::of_new_clusters(), &[text]).expect_err("refused");
        assert!(fault("maximum_session=5").contains("did you mean maximum_sessions?"));
        assert!(fault("maximum_session=default").contains("did you mean maximum_sessions?"));
        assert!(fault("maximum_sessions=0").contains("write at least 1"));
        assert!(fault("maximum_session_expiry=10").contains("the unit is missing"));
        assert!(fault("maximum_sessions").contains("write it as"));
        assert!(fault("backlog_disk_percent=101").contains("from 0 to 100"));
        assert!(fault("maximum_inflight=65536").contains("up to 65535"));
        assert!(
            fault("when_queue_full=kep")
                .contains(r#"did you mean "keep"?; write "drop-newest", "drop", "drop-oldest" or "keep""#)
        );
    }

    #[test]
    fn retired_name_is_refused_with_what_to_do_unless_it_asks_for_what_holds_anyway() {
        let new = Settings::of_new_clusters();
        for (assignment, advice) in [
            ("wait_for_room=false", "--maximum"),
            ("when_link_queue_full=same", "quartet backlog limit --link NAME"),
            ("when_queue_full=refuse", "write keep"),
            ("losses_need_force=false", "add --force"),
            ("acl_binds_operators=false", "console:NAME"),
            ("hide_denied_payloads=false", "console:NAME"),
            ("offer_topic_aliases=true", "Clean Start"),
            ("clean_start_across_users=true", "--client-id"),
            ("confirm_repeated_pubrel=false", "remove it"),
            ("close_revoked_connections=false", "remove it"),
            ("limits_follow_machine=false", "limits.maximum_connections"),
            ("window_follows_reader=false", "remove it"),
            ("idempotency_keys=false", "$once/"),
            ("group_commit=false", "cluster.commit_interval"),
            ("tenant_quotas_are_notices=false", "remove it"),
        ] {
            assert!(change(&new, &[assignment]).is_err_and(|why| why.contains(advice)), "{assignment}");
        }
        let fixed = [
            "wait_for_room=true",
            "when_link_queue_full=keep",
            "losses_need_force=true",
            "offer_topic_aliases=false",
            "idempotency_keys=true",
            "group_commit=true",
            "tenant_quotas_are_notices=true",
        ];
        assert_eq!(change(&new, &fixed), Ok(new.clone()));
        assert!(keys(&new).iter().all(|key| retired::advice(key.name, "").is_none()));
    }

    #[test]
    fn cluster_before_version_9_keeps_its_retired_choices_until_it_is_asked() {
        let old = Settings { when_queue_full: WhenQueueFull::Refuse, ..Settings::default() };
        assert_eq!(change(&old, &["events=true"]), Ok(Settings { events: true, ..old.clone() }));
        assert_eq!(change(&old, &["strict=false"]), Ok(old.clone()));
        assert_eq!(change(&old, &["strict=true"]), Ok(old.clone().strict()));
        assert_eq!(
            change(&old, &["wait_for_room=true"]),
            Ok(Settings { wait_for_room: true, ..old.clone() })
        );
        for assignment in ["when_queue_full=keep", "when_queue_full=default"] {
            let keeping = Settings { when_queue_full: WhenQueueFull::Keep, ..old.clone() };
            assert_eq!(change(&old, &[assignment]), Ok(keeping));
        }
    }

    #[test]
    fn setting_is_rejected_until_the_cluster_version_supports_it() {
        let wanted = change(&Settings::default(), &["events=true", "open_tenants=true"]).expect("valid");
        let refused = check_known(&wanted, 8).expect_err("too early");
        assert!(refused.starts_with("not all nodes know open_tenants yet: it needs 0.9.0"), "{refused}");
        assert_eq!(check_known(&wanted, 9), Ok(()));
    }
}
