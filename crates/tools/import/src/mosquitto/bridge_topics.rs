//! Translates the `topic` lines of a Mosquitto bridge into the filters and prefixes of links (Quartet's bridges). A link has one pair of
//! local and remote prefixes, so each distinct pair needs its own link.

use quartet_link::{LinkDefinition, LinkPlan};
use quartet_packet::is_reserved;

use super::lines::{Line, Section};
use crate::Outcome;

/// A parsed `topic` line of a Mosquitto bridge.
struct BridgeTopic {
    goes_out: bool,
    comes_in: bool,
    qos: u8,
    /// The local and the remote topic filter.
    filters: [String; 2],
    /// The local and the remote topic prefix, in the form that a link definition needs.
    prefixes: [Option<String>; 2],
}

/// Builds one link definition for each distinct pair of prefixes in the bridge. Definitions with incoming topics come first.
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
        // Raise a bridge's QoS 0 to QoS 1. QoS 0 could lose messages that the cluster has acknowledged, and every broker supports QoS 1.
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
        // Mosquitto reads a non-numeric QoS as 0.
        let qos = words.next().and_then(|word| word.parse::<i64>().ok()).unwrap_or(0);
        let [local, remote] = [words.next(), words.next()].map(Option::unwrap_or_default);
        let ("in" | "out" | "both", Ok(qos @ 0..=2)) = (direction.as_str(), u8::try_from(qos)) else {
            return Err(line.fault("write PATTERN, in, out or both, the QoS, and the two prefixes"));
        };
        // A link's prefixes must be whole topic levels. If a Mosquitto prefix ends inside a level, append the pattern's first level to both
        // prefixes.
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
