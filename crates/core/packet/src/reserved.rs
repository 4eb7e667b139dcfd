//! The topics under `$` that the broker keeps for itself. Clients may publish to all others, such as `$aws/…`.

/// The reserved first topic levels, as a text for error messages.
pub const RESERVED_LEVELS: &str = "$SYS, $share, $events, $link, $stream, $queue, $delayed and $CONTROL";

/// Whether a topic with these bytes is reserved. Only its first few bytes are read.
pub fn is_reserved(topic: impl Iterator<Item = u8> + Clone) -> bool {
    let after = |prefix: &str| {
        let mut rest = topic.clone();
        prefix.bytes().all(|byte| rest.next() == Some(byte)).then(|| rest.next())
    };
    let is_first_level = |level: &str| matches!(after(level), Some(None | Some(b'/')));
    // `$SYS` and `$share` match as plain prefixes, as in Mosquitto, so that migrating from it makes no further topics writable.
    after("$").is_some()
        && (["$SYS", "$share"].into_iter().any(|prefix| after(prefix).is_some())
            || ["$events", "$link", "$stream", "$queue", "$delayed", "$CONTROL"]
                .into_iter()
                .any(is_first_level))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_levels_listed_in_error_messages_are_reserved() {
        for level in RESERVED_LEVELS.split([',', ' ']).filter(|word| word.starts_with('$')) {
            assert!(is_reserved(level.bytes()) && is_reserved(level.bytes().chain(*b"/x")), "{level}");
        }
        assert!(is_reserved("$SYSTEM/x".bytes()) && is_reserved("$shared".bytes()));
    }

    #[test]
    fn topics_that_only_resemble_reserved_ones_are_not_reserved() {
        for topic in
            ["$", "$aws/things/a", "$sys/x", "$linked/x", "$event/x", "$control", "a/$SYS", "SYS", "/$SYS"]
        {
            assert!(!is_reserved(topic.bytes()), "{topic}");
        }
    }
}
