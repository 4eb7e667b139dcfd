//! Offsets from UTC. People write them as in ISO 8601, where `+02:00` is east of Greenwich. PostgreSQL reads a zone of that form, and
//! `UTC+2` in a timestamp, by the rules of POSIX, where it is west.

/// The name under which PostgreSQL knows the zone that an operator means.
pub(super) fn for_database(zone: &str) -> String {
    match offset(without_utc(zone).unwrap_or(zone)) {
        Some((sign, hours, minutes)) => format!(
            "<{sign}{hours:02}{minutes:02}>{}{hours:02}:{minutes:02}",
            if sign == '+' { '-' } else { '+' }
        ),
        None => zone.to_owned(),
    }
}

/// Rewrites an offset such as `GMT+0100` in a timestamp as `+01:00`. The zone's name that JavaScript adds in brackets is left out.
pub(super) fn with_plain_offset(text: String) -> String {
    let rewritten = text.match_indices(['+', '-']).find_map(|(sign, _)| {
        let (before, zone) =
            text.split_at_checked(sign.checked_sub(3)?).filter(|(before, _)| !before.ends_with('/'))?;
        let zone = without_utc(zone)?;
        let (zone, after) = zone.split_at(zone.find([' ', ')']).unwrap_or(zone.len()));
        let (sign, hours, minutes) = offset(zone)?;
        Some(format!(
            "{before}{sign}{hours:02}:{minutes:02}{}",
            if after.starts_with(" (") { "" } else { after }
        ))
    });
    rewritten.unwrap_or(text)
}

/// Whether the time of day is followed by an offset after another name than UTC or GMT, as in `CET+0100`. The writer may mean the name,
/// the offset or their sum, and PostgreSQL reads hours west of Greenwich.
pub(super) fn has_named_offset(text: &str) -> bool {
    let after_hour = text.split_once(':').map_or("", |(_, rest)| rest);
    after_hour.match_indices(['+', '-']).any(|(at, _)| {
        let (before, offset) = after_hour.split_at(at);
        let start = before.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
        let name = &before[start.len()..];
        (3..=4).contains(&name.len())
            && !start.ends_with(['/', '-'])
            && without_utc(name) != Some("")
            && offset[1..].starts_with(|digit: char| digit.is_ascii_digit())
    })
}

fn without_utc(text: &str) -> Option<&str> {
    let (name, rest) = text.split_at_checked(3)?;
    ["UTC", "GMT"].iter().any(|known| name.eq_ignore_ascii_case(known)).then_some(rest.trim_start())
}

/// Reads `+2`, `+5.5`, `-05:30` or `+0100`.
fn offset(text: &str) -> Option<(char, u8, u8)> {
    let (sign, digits) = (text.chars().next()?, text.strip_prefix(['+', '-'])?);
    let (hours, minutes) = match digits.split_once(':') {
        Some((hours, minutes)) => (hours, minutes.strip_suffix(":00").unwrap_or(minutes)),
        None if digits.contains('.') => match digits.split_once('.')? {
            (hours, "0" | "00") => (hours, "0"),
            (hours, "5" | "50" | "30") => (hours, "30"),
            (hours, "75" | "45") => (hours, "45"),
            _ => return None,
        },
        None if digits.len() > 2 => digits.split_at_checked(digits.len() - 2)?,
        None => (digits, "0"),
    };
    Some((sign, hours.parse().ok()?, minutes.parse().ok()?))
}

/// Whether PostgreSQL would read a zone's number as hours west of Greenwich, although people mostly mean east: `02:00` or `CET+1`.
pub(crate) fn is_read_as_west(zone: &str) -> bool {
    let number = zone.trim_start_matches(char::is_alphabetic).trim_start_matches(['+', '-']);
    offset(without_utc(zone).unwrap_or(zone)).is_none()
        && zone.parse::<f32>().is_err()
        && !number.is_empty()
        && number.chars().all(|c| c.is_ascii_digit() || ":.".contains(c))
}
