//! The names that `[settings]` had until 0.8.0, and what to do in their place.
//!
//! A file that has one of them still works, with a warning, so that it stops neither a node nor a pipeline in a rolling upgrade. A command
//! that asks for what no longer exists is refused.

use quartet_broker::{SETTINGS, Setting, SettingKind, Settings};

use super::{DEFAULT, SECTION};
use crate::layers::Value;
use crate::reader::ConfigReader;

/// The setting that had the value `refuse`.
pub(super) const RULE: &str = "when_queue_full";
pub(super) const REFUSE: &str = "refuse";
const KEEP: &str = "keep";

/// Says what has become of this key or value, and what to do. `None` if it is not retired.
pub fn advice(key: &str, value: &str) -> Option<&'static str> {
    match (key, value) {
        ("wait_for_room", _) => Some(
            "wait_for_room is gone, since streams and retained messages always make publishers wait from behaviour 9 on; remove it, \
             and give a stream a --maximum if it should delete its oldest messages",
        ),
        ("when_link_queue_full", _) => Some(
            "when_link_queue_full is gone, since links and work queues keep their messages from behaviour 9 on; remove it, and let \
             a single one drop with quartet backlog limit --link NAME (or --queue NAME) --when-full drop-newest",
        ),
        ("losses_need_force", _) => Some(
            "losses_need_force is gone, since a change that costs messages is always refused; remove it, and add --force to a command \
             that is meant to cost them",
        ),
        ("acl_binds_operators" | "hide_denied_payloads", _) => Some(
            "acl_binds_operators and hide_denied_payloads are gone, since the ACL always binds operators; remove them, and let the \
             ACL allow the user console:NAME what the token NAME is to see",
        ),
        ("offer_topic_aliases", _) => Some(
            "offer_topic_aliases is gone, since aliases are offered only to a client with Clean Start and a Session Expiry Interval \
             of 0; remove it, and set limits.topic_alias_maximum = 0 to offer none at all",
        ),
        ("clean_start_across_users", _) => Some(
            "clean_start_across_users is gone, since no user can end the session of another from behaviour 9 on; remove it, and hand \
             a client id over with quartet user change NAME --client-id ID",
        ),
        ("confirm_repeated_pubrel", _) => Some(
            "confirm_repeated_pubrel is gone, since the repeated PUBREL of an accepted message always gets success from behaviour 9 \
             on; remove it",
        ),
        ("close_revoked_connections", _) => Some(
            "close_revoked_connections is gone, since a client is always disconnected when its certificate is revoked or its user leaves \
             the password file; remove it",
        ),
        ("limits_follow_machine", _) => Some(
            "limits_follow_machine is gone, since a node always derives its limits from its machine; remove it, and for fixed limits set \
             limits.maximum_connections and limits.total_connects_per_second on each node",
        ),
        ("window_follows_reader", _) => Some(
            "window_follows_reader is gone, since the messages in flight always adapt to their client from behaviour 9 on; remove it",
        ),
        ("idempotency_keys", _) => Some(
            "idempotency_keys is gone, since MQTT clients always have keys from behaviour 9 on; remove it, and rename any topic of \
             yours that begins with $once/",
        ),
        ("group_commit", _) => Some(
            "group_commit is gone, since it is always on; remove it, and set cluster.commit_interval = \"0ms\" on each node to turn it off",
        ),
        ("tenant_quotas_are_notices", _) => Some(
            "tenant_quotas_are_notices is gone, since a tenant at its own quota is always only a notice; remove it",
        ),
        (RULE, REFUSE) => Some(
            "the rule refuse is gone, and is keep from behaviour 9 on; write keep, or drop-newest or drop-oldest if a full queue \
             should drop messages",
        ),
        _ => None,
    }
}

/// Whether this gives a retired key the value that it always has now.
pub(super) fn is_fixed_value(setting: &Setting, value: &str) -> bool {
    let fixed = match (setting.kind, (setting.get)(&Settings::of_new_clusters())) {
        (SettingKind::Flag, 0) => "false",
        (SettingKind::Flag, _) => "true",
        _ => KEEP,
    };
    setting.is_retired() && (value == fixed || value == DEFAULT)
}

/// Takes the retired keys out of a node's configuration, and puts `keep` in place of `refuse`. Returns a warning for each.
pub(crate) fn take_out(reader: &mut ConfigReader) -> Vec<String> {
    let mut warnings = Vec::new();
    for setting in SETTINGS {
        let path = format!("{SECTION}.{}", setting.key);
        let Some(written) = reader.settings.get_mut(&path) else { continue };
        let value = crate::field::text(&written.value).unwrap_or_default().trim();
        let Some(advice) = advice(setting.key, value) else { continue };
        warnings.push(format!("{path}: {advice}"));
        if setting.is_retired() {
            reader.settings.remove(&path);
        } else {
            written.value = Value::Text(KEEP.to_owned());
        }
    }
    warnings
}
