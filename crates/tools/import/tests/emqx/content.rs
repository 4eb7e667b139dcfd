//! Tests the users, retained messages and report notes that the import produces from an EMQX backup.

use std::time::{Duration, SystemTime};

use quartet_import::{Outcome, emqx};
use quartet_packet::PublishProperty;

use crate::archives::{BACKUP, USERS, by_mnesia, configured, note, read, read_files};

#[test]
fn valid_users_are_imported_and_skipped_items_are_reported_without_secrets() {
    let export = read(&BACKUP).expect("read");
    let file = export.password_file.as_deref().expect("users");
    let names: Vec<_> = file.lines().filter_map(|line| line.split(':').next()).collect();
    assert_eq!(names, ["ann", "bob", "root", "sam"]);
    assert!(
        file.starts_with("ann:$emqx$sha256$suffix$") && file.contains("sam:SCRAM-SHA-256$4096:"),
        "{file}"
    );
    assert!(!export.anonymous);
    for lost in [
        "\"eve\"",
        "a:b",
        "stomp:global",
        "peerhost",
        "connectors.mqtt.cloud",
        "rule jams",
        "tcp:default",
        "records: 1",
    ] {
        assert_eq!(note(&export, lost).outcome, Outcome::Missing, "{lost}");
    }
    assert!(!format!("{:?}", export.notes).contains("-secret"));
}

#[test]
fn each_emqx_hash_algorithm_maps_to_its_password_file_format() {
    for (algorithm, begin) in [
        ("pbkdf2", "ann:$emqx$pbkdf2-sha256$1000$"),
        ("bcrypt", "ann:$2b$05$"),
        ("plain", "ann:$argon2id$v=19$m=19456,"),
        ("unknown", "ann:$emqx$sha256$either$"),
    ] {
        let file = read(&by_mnesia(algorithm)).expect(algorithm).password_file.expect("users");
        assert!(file.starts_with(begin), "{file}");
    }
}

#[test]
fn users_with_a_disabled_authenticator_or_unusable_hash_are_not_imported() {
    for setting in [
        "enable = false",
        "password_hash_algorithm {name = md5}",
        "password_hash_algorithm {name = pbkdf2, mac_fun = md5, iterations = 5000001}",
    ] {
        let config = format!(
            "authentication = [{{backend = built_in_database, mechanism = password_based, {setting}}}]"
        );
        assert_eq!(configured(&config, &[USERS]).password_file, None, "{setting}");
    }
}

#[test]
fn anonymous_access_is_imported_only_if_emqx_5_explicitly_had_no_authentication() {
    let empty = "authentication = []\n";
    assert!(configured(empty, &[]).anonymous);
    assert!(!configured("", &[]).anonymous);
    assert!(!configured(empty, &[USERS]).anonymous);
    assert!(!configured("authentication = [{mechanism = jwt}]", &[]).anonymous);
    for setting in ["authentication = [{mechanism = jwt}]", "ssl_options {verify = verify_peer}"] {
        assert!(!configured(&format!("{empty}listeners {{ssl {{default {{{setting}}}}}}}"), &[]).anonymous);
    }
    let six = read_files(&[("META.hocon", b"version = \"6.3.0\""), ("cluster.hocon", empty.as_bytes())]);
    assert!(!six.expect("read").anonymous);
}

#[test]
fn retained_messages_keep_properties_and_expiry() {
    let after = |seconds| {
        emqx::read(BACKUP.as_slice(), SystemTime::now() + Duration::from_secs(seconds))
            .expect("read")
            .retained
    };
    let messages = after(1000);
    let found: Vec<_> =
        messages.iter().map(|one| (one.topic.as_str(), one.qos.value(), one.payload.len())).collect();
    assert_eq!(found, [("presses/1/state", 1, 8), ("presses/2/state", 2, 4), ("public//large", 0, 70_000)]);
    assert_eq!(messages[0].message_expiry, None);
    assert!(matches!(messages[1].message_expiry, Some(1600..=2600)));
    assert_eq!(messages[1].payload, "idle");
    let text = |text: &str| text.try_into().expect("a string");
    let expected = [
        PublishProperty::PayloadFormatIndicator(true),
        PublishProperty::ContentType(text("text/plain")),
        PublishProperty::ResponseTopic("answers/2".try_into().expect("a topic")),
        PublishProperty::CorrelationData(vec![0, 255].into()),
        PublishProperty::UserProperty(text("hall"), text("b")),
        PublishProperty::UserProperty(text("hall"), text("a")),
    ];
    assert_eq!(messages[1].properties.iter().collect::<Vec<_>>(), expected);
    assert_eq!(after(3600).len(), 2);
}

#[test]
fn queue_limit_is_imported_only_from_a_finite_max_mqueue_len() {
    let longest = |config| configured(config, &[]).longest_queue;
    assert_eq!(longest("mqtt { max_mqueue_len = 500 }"), Some(500));
    assert_eq!(
        [longest("mqtt { max_mqueue_len = infinity }"), longest("mqtt { max_inflight = 5 }")],
        [None; 2]
    );
}
