//! Checks that a warning in the import report announces every difference between Mosquitto and the node. A warning only excuses differences
//! for the devices that it concerns.

use std::fs;

use anyhow::{Context, Result};
use serde::Deserialize;

use super::device::Device;
use super::limits::Finding;
use super::rights::{Fact, Facts, What};

#[derive(Deserialize)]
struct Note {
    place: String,
    original: String,
    outcome: String,
    text: String,
}

/// The warnings that an import reported, and the configuration that it generated.
pub(super) struct Report {
    /// The notes whose outcome is not `same`, each with the port of the listener that its configuration line belongs to, if any.
    warnings: Vec<(Option<u16>, Note)>,
    configuration: toml::Table,
}

impl Report {
    pub(super) fn new(json: &str, configuration: &str) -> Result<Self> {
        let notes: Vec<Note> =
            serde_json::from_value(serde_json::from_str::<serde_json::Value>(json)?["notes"].take())?;
        let mut warnings = Vec::new();
        for note in notes.into_iter().filter(|note| note.outcome != "same") {
            warnings.push((port_above(&note.place)?, note));
        }
        Ok(Self { warnings, configuration: configuration.parse()? })
    }

    /// Returns the device with the user name that the node assigns to it, which may differ from the name that it sends. The result never
    /// has a credential that the original lacked.
    pub(super) fn as_the_node_sees(&self, device: &Device) -> Device {
        let listeners = self.configuration["listener"].as_array().into_iter().flatten();
        let ending = format!(":{}", device.port);
        let listener = listeners
            .into_iter()
            .find(|listener| listener["address"].as_str().is_some_and(|address| address.ends_with(&ending)));
        let has = |key| listener.is_some_and(|listener| listener.get(key).is_some());
        if has("client_certificate") && !has("identity") {
            Device { user: device.certificate, password: None, ..device.clone() }
        } else if !self.configuration.contains_key("authentication") && !has("use_username_as_client_id") {
            Device { user: None, password: None, ..device.clone() }
        } else {
            device.clone()
        }
    }

    fn says(&self, words: &str) -> bool {
        self.warnings.iter().any(|(_, note)| note.original.contains(words) || note.text.contains(words))
    }

    /// Whether the report warns of a change that affects this device.
    fn warns(&self, device: &Device) -> bool {
        let is_renamed = device.user != device.certificate;
        let reasons = [
            ("the listener is left out", true),
            ("left out for the tenant", device.is_mounted),
            ("nobody is let in", true),
            ("the ACL of the other listeners appl", true),
            ("the password file of the other listeners applies", device.user.is_some()),
            ("user names are ignored", device.user.is_some()),
            ("a password is needed too", true),
            ("The common name is the client's user", is_renamed),
            ("sends another user name is refused", is_renamed && device.user.is_some()),
        ];
        let own = self.warnings.iter().filter(|(port, _)| port.is_none_or(|port| port == device.port));
        own.into_iter()
            .any(|(_, note)| reasons.iter().any(|(words, applies)| *applies && note.text.contains(words)))
    }

    /// Compares what Mosquitto allowed (`before`) with what the node allows (`after`), and describes each extra right or unannounced
    /// difference. `possible` extends `before` by what the devices could do in Mosquitto under other, unchecked user names.
    pub(super) fn judge_rights(
        &self,
        devices: &[Device],
        before: &Facts,
        possible: &Facts,
        after: &Facts,
    ) -> Vec<String> {
        let more = after.difference(possible).map(|fact| format!("the node allows more: {fact:?}"));
        let is_announced = |fact: &Fact| {
            let is_shared =
                devices[fact.to].filters[0].starts_with("$share/") && fact.topic.starts_with("plant");
            (fact.what == What::Retained
                && is_shared
                && self.says("retained messages for shared subscriptions"))
                || [fact.from, fact.to].iter().any(|nth| self.warns(&devices[*nth]))
        };
        let silent = before.symmetric_difference(after).filter(|fact| !is_announced(fact));
        let silent = silent.map(|fact| {
            format!(
                "only {}, and no note says so: {fact:?}",
                if before.contains(fact) { "Mosquitto" } else { "the node" }
            )
        });
        more.chain(silent).collect()
    }

    pub(super) fn judge_limits(&self, before: &[Finding], after: &[Finding]) -> Vec<String> {
        let silent = before.iter().zip(after).filter(|((_, old, words), (_, new, _))| {
            old != new && !words.iter().any(|words| self.says(words))
        });
        silent
            .map(|((what, old, _), (_, new, _))| {
                format!("{what}: {old} at Mosquitto, {new} at the node, and no note says so")
            })
            .collect()
    }
}

/// Returns the port of the last `listener` line at or before `place`, which has the form `file.conf:line`.
fn port_above(place: &str) -> Result<Option<u16>> {
    let Some((file, number)) = place.rsplit_once(".conf:") else { return Ok(None) };
    let text = fs::read_to_string(format!("{file}.conf"))?;
    let ports = text
        .lines()
        .take(number.parse()?)
        .filter_map(|line| line.strip_prefix("listener ")?.split(' ').next());
    ports.last().map(|port| port.parse().context("a port")).transpose()
}
