//! Recognises a `mosquitto.conf` that was given in place of a configuration in TOML.

/// Nearly every `mosquitto.conf` has one of these options.
const MOSQUITTO_OPTIONS: [&str; 14] = [
    "acl_file",
    "allow_anonymous",
    "bind_address",
    "cafile",
    "certfile",
    "connection",
    "include_dir",
    "listener",
    "log_dest",
    "password_file",
    "per_listener_settings",
    "persistence",
    "persistence_location",
    "port",
];

/// Whether `text` looks like a `mosquitto.conf`: it has a Mosquitto option, and no TOML section header.
pub(super) fn is_mosquitto_conf(text: &str) -> bool {
    text.lines().any(is_mosquitto_option) && !text.lines().any(|line| line.trim_start().starts_with('['))
}

fn is_mosquitto_option(line: &str) -> bool {
    let mut words = line.split_whitespace();
    words.next().is_some_and(|word| MOSQUITTO_OPTIONS.contains(&word))
        && words.next().is_some_and(|word| !word.starts_with(['=', '{']))
}
