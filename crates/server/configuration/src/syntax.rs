//! Guesses why a line is not valid TOML, because the parser only says which token it expected.

use toml::de::DeTable;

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

/// What is probably wrong with a line that the parser refuses, and what to write.
pub fn likely_cause(line: &str) -> Option<String> {
    let line = line.trim();
    // If the line is valid on its own, the fault depends on other lines, as with a duplicate key.
    if DeTable::parse(line).is_ok() {
        return None;
    }
    if line.starts_with(';') || line.starts_with("//") {
        return Some("a comment begins with #".to_owned());
    }
    if is_mosquitto_option(line) {
        return Some(
            "it looks like a line of a mosquitto.conf; `quartet import FILE` converts such a file".to_owned(),
        );
    }
    let (key, rest) = line.split_at(line.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')?);
    if key.is_empty() || !rest.starts_with([' ', '\t', '=', ':']) {
        return None;
    }
    let Some(value) = rest.trim_start().strip_prefix('=').map(str::trim_start) else {
        return Some(format!("the = is missing; write {key} = VALUE"));
    };
    if let Some(quote) = value.chars().next().filter(|first| matches!(first, '"' | '\'')) {
        return match value.matches(quote).count() {
            1 => Some(format!("the closing quote is missing; end the value with {quote}")),
            _ if quote == '"' && value.contains('\\') => {
                Some("a backslash begins an escape; write it twice".to_owned())
            }
            _ => None,
        };
    }
    let value = value.split(" #").next()?.trim_end();
    let quoted = match value.to_ascii_lowercase().as_str() {
        _ if value.is_empty() || value.starts_with('#') => {
            return Some("the value is missing; write one, or remove the line".to_owned());
        }
        "true" | "yes" | "on" => return Some(format!("write {key} = true")),
        "false" | "no" | "off" => return Some(format!("write {key} = false")),
        _ if value.contains(['"', '\'', '{']) => return None,
        _ => match value.strip_prefix('[').filter(|_| value.parse::<std::net::SocketAddr>().is_err()) {
            Some(list) => {
                format!("{:?}", list.strip_suffix(']')?.split(',').map(str::trim).collect::<Vec<_>>())
            }
            None => format!("{value:?}"),
        },
    };
    Some(format!("the quotes are missing; write {key} = {quoted}"))
}
