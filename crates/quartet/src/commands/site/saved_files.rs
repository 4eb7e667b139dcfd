//! Saves the messages and operator changes that a site failover lost, as files in the directory for the node's old data.

use std::fs;
use std::io::{BufWriter, Write};
use std::ops::RangeInclusive;

use quartet_admin::sites::{OriginalKey, SavedMessage};
use quartet_broker::KeyScope;
use quartet_link::message_json::MessageJson;
use quartet_replica::sites::rejoin::LostPart;
use quartet_replica::{StoppedDisk, TailItem, TailMessage};
use quartet_units::words;

use super::lost_changes::LostChanges;
use crate::commands::calendar::date_and_time;
use crate::commands::shell::quoted;
use crate::new_file;

/// Writes `lost-messages.jsonl` and `lost-changes.txt` from the lost `parts` of the log. Returns the lines to print for the operator.
pub(super) fn write(disk: &StoppedDisk, parts: &[LostPart]) -> anyhow::Result<Vec<String>> {
    let dir = disk.retired_dir();
    let (file, unfinished) = (dir.join("lost-messages.jsonl"), dir.join("lost-messages.unfinished"));
    fs::create_dir_all(&dir)?;
    fs::remove_file(&unfinished).ok();
    let mut out = BufWriter::new(new_file::create(&unfinished, new_file::PRIVATE)?);
    let (mut said, mut saved, mut changes) = (Vec::new(), 0, LostChanges::new(dir));
    for LostPart { after, until } in parts {
        let earlier = until.and_then(|_| disk.earlier(after.cluster_id));
        let log = if until.is_some() { earlier.as_ref() } else { Some(&disk.content) };
        let end = log.and_then(|log| log.reach()).map_or(0, |(_, last)| last.0).max(after.index);
        said.extend(until.filter(|until| *until > end).map(|until| missing(&(end + 1..=until))));
        let Some(log) = log else { continue };
        log.lost_tail(after, |item| {
            match item {
                TailItem::Missing(entries) => said.push(missing(&entries)),
                TailItem::Change(date, command) => changes.add(date, *command)?,
                TailItem::Message(message) => {
                    serde_json::to_writer(&mut out, &line(*message)?)?;
                    writeln!(out)?;
                    saved += 1;
                }
            }
            anyhow::Ok(())
        })?;
    }
    out.into_inner()?.sync_all()?;
    fs::rename(unfinished, &file)?;
    let since = date_and_time(parts.first().map_or(0, |part| part.after.date));
    said.push(format!(
        "saved {} from after {since} UTC that the new cluster lacks",
        words::count(saved, "message")
    ));
    said.extend(changes.finish()?);
    said.extend((saved > 0).then(|| {
        format!("read the messages, and publish them with: quartet site publish {} --retain", quoted(&file))
    }));
    Ok(said)
}

fn missing(entries: &RangeInclusive<u64>) -> String {
    format!(
        "warning: the log no longer has the entries {} to {}, so their messages are not saved; another old node may have them",
        entries.start(),
        entries.end()
    )
}

fn line(
    TailMessage { key, date, client_id, user, original_key, message }: TailMessage,
) -> serde_json::Result<SavedMessage> {
    // For a message published over HTTP, keep the client id only if it has a tenant prefix (`TENANT/`).
    let of_request =
        message.published_by.as_ref().map(|by| by.client_id.clone()).filter(|id| id.contains('/'));
    let client_id = client_id.or(of_request);
    let [client_id, user] = [client_id, user].map(|name| Some(name?.as_str().to_owned()));
    let (user, http_user) = if client_id.is_some() { (user, None) } else { (None, user) };
    let original_key = original_key.map(|(hash, scope)| match scope {
        KeyScope::Mqtt { user, key } => {
            OriginalKey::Mqtt { user: user.as_str().to_owned(), key: key.as_str().to_owned() }
        }
        _ => OriginalKey::Http(format!("{:032x}", u128::from_be_bytes(hash.0))),
    });
    let (message_id, message) =
        (message.id.map(|id| id.to_string()), serde_json::to_value(MessageJson::from(&message))?);
    Ok(SavedMessage {
        key,
        time: date_and_time(date),
        client_id,
        http_user,
        user,
        message_id,
        date: None,
        original_key,
        message,
    })
}
