//! Translates Mosquitto's broker-wide options: limits, settings, and the location of the database.

use std::path::Path;

use super::lines::{Line, Section};
use super::state::Source;
use super::{Import, defaults};
use crate::Outcome;

/// Mosquitto's default for `max_inflight_messages`. The import keeps this limit, because Mosquitto's bridges and small devices rely on it.
const INFLIGHT: i64 = 20;

/// The largest packet of MQTT, in bytes.
const LARGEST_PACKET: i64 = (256 << 20) - 1;

/// The bytes added for topic and properties when Mosquitto's payload limit (`message_size_limit`) is converted into a packet size limit.
const BESIDE_PAYLOAD: i64 = 4096;

pub(super) fn translate(general: &Section<'_>, import: &mut Import<'_>) -> Result<(), String> {
    if let Some((line, count)) = limit(general, "max_inflight_messages", "settings", "maximum_inflight")? {
        import.carry(line, "settings", "maximum_inflight", count.min(u16::MAX.into()));
    }
    if general.get("max_inflight_messages").is_none() {
        let key = import.installation.set("settings", "maximum_inflight", INFLIGHT);
        let text =
            format!("{key}; raise it for subscribers that get more than a few thousand messages a second");
        import.notes.add(defaults::PLACE, format!("max_inflight_messages {INFLIGHT}"), Outcome::Same, text);
    }
    queues(general, import)?;
    if let Some(line) = general.get("queue_qos0_messages") {
        import.carry(line, "settings", "queue_qos0_messages", line.is_true()?);
        if line.is_true()? {
            line.say(
                Outcome::Differs,
                "settings.queue_qos0_messages = true; they share one limit with the other queued messages",
            );
        }
    }
    if let Some(line) = general.get("persistent_client_expiration") {
        import.carry(line, "settings", "maximum_session_expiry", expiration(line)?);
    }
    if let Some(line) = general.get("sys_interval") {
        import.carry(line, "sys", "interval", format!("{} s", line.limit()?.unwrap_or(0)));
    }
    if let Some(line) = general.get("max_keepalive") {
        let seconds = line.limit()?.filter(|seconds| *seconds < u16::MAX.into()).unwrap_or(0);
        import.carry(line, "limits", "maximum_keep_alive", format!("{seconds} s"));
        if seconds > 0 {
            let text = "for MQTT 5.0 clients, also for those that ask for none. Older clients keep their own";
            line.say(Outcome::Differs, format!("limits.maximum_keep_alive = \"{seconds} s\" {text}"));
        }
    }
    packet_size(general, import)
}

/// Translates `max_queued_messages` and `max_queued_bytes`. A limit comes with Mosquitto's rule, which drops the newest message.
/// Otherwise one stale session that is full would stop its publishers. Links keep their messages all the same.
fn queues(general: &Section<'_>, import: &mut Import<'_>) -> Result<(), String> {
    let written = |option| {
        let Some(line) = general.get(option) else { return Ok(None) };
        line.say(Outcome::Same, "no limit but the budget of disk (docs/backlog.md)");
        line.limit().map(|limit| limit.map(|limit| (line, limit)))
    };
    let (messages, bytes) = (written("max_queued_messages")?, written("max_queued_bytes")?);
    if messages.or(bytes).is_none() {
        return Ok(());
    }
    let rule = import.installation.set("settings", "when_queue_full", "drop-newest");
    let links = "a link drops nothing at the limit, but makes its publishers wait";
    if let Some((line, count)) = messages {
        let key = import.installation.set("settings", "maximum_queued_messages", count.min(u32::MAX.into()));
        line.say(Outcome::Same, format!("{key}, with {rule}; {links}"));
    }
    if let Some((line, bytes)) = bytes {
        let key = import.installation.set("settings", "maximum_queued_bytes", format!("{bytes} B"));
        line.say(Outcome::Differs, format!("{key}, with {rule}; topics and properties count too; {links}"));
    }
    Ok(())
}

/// Returns the line that sets `option`, with its limit. `None` if the line is absent or means "unlimited"; Quartet then keeps the default
/// of `section.key`.
fn limit<'a>(
    general: &Section<'a>,
    option: &str,
    section: &str,
    key: &str,
) -> Result<Option<(&'a Line, i64)>, String> {
    let Some(line) = general.get(option) else { return Ok(None) };
    line.say(Outcome::Differs, format!("there is always a limit: {section}.{key} has its default"));
    Ok(line.limit()?.map(|limit| (line, limit)))
}

fn packet_size(general: &Section<'_>, import: &mut Import<'_>) -> Result<(), String> {
    let (section, key) = ("limits", "maximum_packet_size");
    let packet = limit(general, "max_packet_size", section, key)?;
    let payload = limit(general, "message_size_limit", section, key)?;
    let payload = payload.map(|(line, bytes)| (line, bytes.saturating_add(BESIDE_PAYLOAD)));
    let Some(bytes) = packet.into_iter().chain(payload).map(|(_, bytes)| bytes).min() else {
        let text = format!("a packet may have 10 MiB; {section}.{key} raises that");
        import.notes.add(defaults::PLACE, "no limit for packets", Outcome::Differs, text);
        return Ok(());
    };
    let shown = import.installation.set(section, key, format!("{} B", bytes.min(LARGEST_PACKET)));
    if let Some((line, _)) = packet {
        line.say(Outcome::Same, &shown);
    }
    if let Some((line, _)) = payload {
        line.say(Outcome::Differs, format!("{shown}, for the whole packet"));
    }
    Ok(())
}

/// Converts a Mosquitto duration (a number followed by s, h, d, w, m or y) into Quartet's notation.
fn expiration(line: &Line) -> Result<String, String> {
    const HOUR: u64 = 3600;
    const DAY: u64 = 24 * HOUR;
    let units = [('s', 1), ('h', HOUR), ('d', DAY), ('w', 7 * DAY), ('m', 30 * DAY), ('y', 365 * DAY)];
    let seconds = units.into_iter().find_map(|(unit, seconds)| {
        let count: u64 = line.word().strip_suffix(unit)?.parse().ok()?;
        count.checked_mul(seconds).filter(|seconds| *seconds > 0)
    });
    match seconds.ok_or_else(|| line.fault("write a number with s, h, d, w, m or y, as 14d"))? {
        seconds if seconds >= u64::from(u32::MAX) => Ok("never".to_owned()),
        seconds if seconds % DAY == 0 => Ok(format!("{} d", seconds / DAY)),
        seconds if seconds % HOUR == 0 => Ok(format!("{} h", seconds / HOUR)),
        seconds => Ok(format!("{seconds} s")),
    }
}

/// Where Mosquitto keeps its state. `store` is the line of its plugin for SQLite.
pub(super) fn database(
    general: &Section<'_>,
    store: Option<&Line>,
    import: &Import<'_>,
) -> Result<Source, String> {
    let Some(line) = general.turned_on("persistence")? else {
        if let Some(line) = general.get("persistence") {
            line.say(Outcome::Differs, "what is acknowledged is always on disk");
        }
        return Ok(if store.is_some() { Source::Sqlite } else { Source::Memory });
    };
    line.say(Outcome::Same, "what is acknowledged is always on disk");
    let [location, file] = ["persistence_location", "persistence_file"].map(|option| general.get(option));
    let named = Path::new(location.map_or("", |line| &line.value))
        .join(file.map_or("mosquitto.db", |line| &line.value));
    let path = import
        .find_named(&named.to_string_lossy())
        .map_err(|why| location.or(file).unwrap_or(line).fault(&why))?;
    let exists = import.machine.exists(&path);
    for line in location.into_iter().chain(file) {
        let text = if exists { "is read" } else { "is not written yet" };
        line.say(Outcome::Same, format!("{} {text}; a node keeps its data in node.data_dir", path.display()));
    }
    Ok(if exists { Source::File(path) } else { Source::Unwritten(path) })
}
