//! The `topic` lines of a bridge become filters and prefixes. A link has one pair of prefixes, so several pairs make several links.

use quartet_link::{LinkDefinition, LinkPlan};
use quartet_packet::is_reserved;

use super::lines::{Line, Section};
use crate::Outcome;

/// One `topic` line.
struct BridgeTopic {
    goes_out: bool,
    comes_in: bool,
    qos: u8,
    /// The filter here, and that at the other broker.
    filters: [String; 2],
    /// The prefixes in the same order, as a link has them.
    prefixes: [Option<String>; 2],
}

/// A definition for each pair of prefixes. One with incoming topics is the first.
pub(super) fn definitions(
    section: &Section<'_>,
    name: &str,
    target: &LinkDefinition,
) -> Result<Vec<LinkDefinition>, String> {
    let (mut definitions, mut carried) = (Vec::<LinkDefinition>::new(), Vec::new());
    for line in section.lines().filter(|line| line.option == "topic") {
        let BridgeTopic { goes_out, comes_in, qos, filters: [local, remote], prefixes } =
            BridgeTopic::read(line)?;
        if comes_in && is_reserved(local.bytes()) {
            line.say(
                Outcome::Missing,
                "left out: these topics belong to the broker here; give the line a local prefix",
            );
            continue;
        }
        let [local_prefix, remote_prefix] = prefixes;
        let empty = LinkDefinition { local_prefix, remote_prefix, ..target.clone() };
        let place = definitions.iter().position(|other| {
            (&other.local_prefix, &other.remote_prefix) == (&empty.local_prefix, &empty.remote_prefix)
        });
        let mut definition = place.map_or(empty, |place| definitions[place].clone());
        // QoS 0 would lose what the cluster has acknowledged, and every broker has QoS 1.
        definition.maximum_qos =
            (qos < 2 && (place.is_none() || definition.maximum_qos.is_some())).then_some(1);
        let mut flags = Vec::new();
        if goes_out {
            flags.push(format!("--filter {local}"));
            definition.filters.push(local.clone());
        }
        if comes_in {
            flags.push(format!("--remote-filter {remote}"));
            definition.remote_filters.push(remote);
        }
        if let Err(why) = LinkPlan::new(name, definition.clone()) {
            line.say(Outcome::Missing, format!("left out: {why}"));
            continue;
        }
        carried.push((
            line,
            flags.join(" "),
            qos,
            is_reserved(local.bytes()),
            place.unwrap_or(definitions.len()),
        ));
        match place {
            Some(place) => definitions[place] = definition,
            None => definitions.push(definition),
        }
    }
    for (line, flags, qos, is_own, place) in carried {
        match definitions[place].maximum_qos {
            _ if is_own => line
                .say(Outcome::Differs, format!("{flags}; these are Quartet's own topics (docs/metrics.md)")),
            None if qos == 2 => line.say(Outcome::Same, flags),
            None => line.say(
                Outcome::Differs,
                format!("{flags}; each message keeps its own QoS, since another line has 2"),
            ),
            Some(_) if qos == 1 => line.say(Outcome::Same, format!("{flags} --maximum-qos 1")),
            Some(_) => line.say(
                Outcome::Differs,
                format!("{flags} --maximum-qos 1; what was acknowledged here is not sent at QoS 0"),
            ),
        }
    }
    definitions.sort_by_key(|definition| definition.remote_filters.is_empty());
    Ok(definitions)
}

impl BridgeTopic {
    fn read(line: &Line) -> Result<Self, String> {
        let mut words = line.value.split_whitespace().map(|word| if word == "\"\"" { "" } else { word });
        let pattern = words.next().unwrap_or_default();
        let mut words = words.take_while(|word| !word.starts_with('#'));
        let direction = words.next().unwrap_or("out").to_ascii_lowercase();
        // Mosquitto reads any other word in this place as 0.
        let qos = words.next().and_then(|word| word.parse::<i64>().ok()).unwrap_or(0);
        let [local, remote] = [words.next(), words.next()].map(Option::unwrap_or_default);
        let ("in" | "out" | "both", Ok(qos @ 0..=2)) = (direction.as_str(), u8::try_from(qos)) else {
            return Err(line.fault("write PATTERN, in, out or both, the QoS, and the two prefixes"));
        };
        // A link's prefixes are whole levels. So where Mosquitto's end inside a level, both get the rest of it.
        let are_whole = !pattern.is_empty()
            && [local, remote].iter().all(|prefix| prefix.is_empty() || prefix.ends_with('/'));
        let rest = if are_whole {
            String::new()
        } else {
            format!("{}/", pattern.split('/').next().unwrap_or_default())
        };
        let prefix =
            |text: &str| Some(format!("{text}{rest}")).filter(|whole| !whole.is_empty() && local != remote);
        Ok(Self {
            goes_out: direction != "in",
            comes_in: direction != "out",
            qos,
            filters: [local, remote].map(|prefix| format!("{prefix}{pattern}")),
            prefixes: [local, remote].map(prefix),
        })
    }
}
