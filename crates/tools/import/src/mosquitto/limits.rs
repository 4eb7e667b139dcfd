//! Limits that Mosquitto has for each listener, and Quartet for the node.

use super::lines::{Line, Section};
use super::{Import, defaults};
use crate::Outcome;

const USUAL_CONNECTIONS: &str =
    "a node takes as many connections as its open files and its memory allow; see limits.maximum_connections";

pub(super) fn of_listeners(
    listeners: &[&Section<'_>],
    general: &Section<'_>,
    import: &mut Import<'_>,
) -> Result<(), String> {
    connections(listeners, general.get("global_max_connections"), import)?;
    let lines = || listeners.iter().filter_map(|listener| listener.get("max_topic_alias"));
    let aliases: Vec<_> = lines().map(Line::limit).collect::<Result<_, _>>()?;
    if let Some(most) = aliases.into_iter().max() {
        let key =
            import.installation.set("limits", "topic_alias_maximum", most.unwrap_or(0).min(u16::MAX.into()));
        let outcome = if listeners.len() == 1 { Outcome::Same } else { Outcome::Differs };
        lines().for_each(|line| line.say(outcome, format!("{key}, for all listeners")));
    }
    Ok(())
}

fn connections(
    listeners: &[&Section<'_>],
    global: Option<&Line>,
    import: &mut Import<'_>,
) -> Result<(), String> {
    let own = || listeners.iter().filter_map(|listener| listener.get("max_connections"));
    let limits: Vec<_> = own().map(Line::limit).collect::<Result<_, _>>()?;
    let sum = limits.iter().try_fold(0, |sum: i64, limit| Some(sum.saturating_add((*limit)?)));
    let sum = sum.filter(|_| !limits.is_empty() && limits.len() == listeners.len());
    let Some(most) = sum.into_iter().chain(global.map(Line::limit).transpose()?.flatten()).min() else {
        own().chain(global).for_each(|line| line.say(Outcome::Differs, USUAL_CONNECTIONS));
        if limits.is_empty() && global.is_none() {
            import.notes.add(
                defaults::PLACE,
                "no limit for connections",
                Outcome::Differs,
                USUAL_CONNECTIONS,
            );
        }
        return Ok(());
    };
    let most = most.min(u32::MAX.into());
    let key = import.installation.set("limits", "maximum_connections", most);
    let text = format!("{key}, for all listeners of a node");
    own().for_each(|line| {
        line.say(if listeners.len() == 1 { Outcome::Same } else { Outcome::Differs }, &text)
    });
    global.inspect(|line| line.say(Outcome::Same, &text));
    Ok(())
}
