//! Adds the lines of a new node to `haproxy.cfg`, `compose.yaml` and `kustomization.yaml`. Each function returns a text that has them
//! already as it is, and `None` if it finds no place for them.

use crate::commands::init::plan::{HTTP_PORT, PlannedNode};
use crate::commands::init::texts::compose_service;

/// Gives each backend that has the server `model` a server for `node`, with the same port and options.
pub(super) fn with_server(text: &str, model: &str, node: &PlannedNode) -> Option<String> {
    let server = |line: &str| {
        let words = Vec::from_iter(line.split_whitespace().map(str::to_owned));
        (words.len() >= 3 && words[0] == "server").then_some(words)
    };
    if text.lines().filter_map(server).any(|words| words[1] == node.name) {
        return Some(text.to_owned());
    }
    let mut lines = Vec::new();
    let mut added = None;
    for line in text.lines() {
        match server(line) {
            None => lines.extend(added.take()),
            Some(mut words) if words[1] == model => {
                words[2] = node.at(words[2].rsplit_once(':')?.1.parse().ok()?);
                words[1].clone_from(&node.name);
                added = Some(format!("    {}", words.join(" ")));
            }
            Some(_) => {}
        }
        lines.push(line.to_owned());
    }
    lines.extend(added);
    (lines.len() > text.lines().count()).then(|| lines.join("\n") + "\n")
}

/// Adds a node's service and volume.
pub(super) fn with_service(text: &str, name: &str) -> Option<String> {
    if text.contains(&format!("./{name}:")) {
        return Some(text.to_owned());
    }
    let console = (HTTP_PORT..u16::MAX).find(|port| !text.contains(&format!(":{port}:")))?;
    let text =
        insert(text, |line| line == "  balancer:", 0, compose_service(name, console).strip_suffix('\n')?)?;
    insert(&text, |line| line == "volumes:", 1, &format!("  {name}:"))
}

/// Adds a pod's certificate to the secret of the nodes.
pub(super) fn with_certificate(text: &str, name: &str) -> Option<String> {
    let lines = format!("      - certs/{name}.pem\n      - certs/{name}.key");
    if text.contains(&format!("- certs/{name}.pem")) {
        return Some(text.to_owned());
    }
    insert(text, |line| line == "  - name: quartet-clients", 0, &lines)
}

/// Sets the number of pods.
pub(super) fn with_replicas(text: &str, count: usize) -> Option<String> {
    let start = "replicas: [{name: quartet, count: ";
    let others = Vec::from_iter(text.lines().filter(|line| !line.starts_with(start)));
    if others.iter().any(|line| line.starts_with("replicas:")) {
        return None;
    }
    insert(&others.join("\n"), |line| line.starts_with("namespace:"), 1, &format!("{start}{count}}}]"))
}

/// Inserts `new` before the first line that matches, or with an `offset` of 1 after it.
fn insert(text: &str, matches: impl Fn(&str) -> bool, offset: usize, new: &str) -> Option<String> {
    let mut lines = Vec::from_iter(text.lines());
    let place = lines.iter().position(|line| matches(line.trim_end()))?;
    lines.insert(place + offset, new);
    Some(lines.join("\n") + "\n")
}
