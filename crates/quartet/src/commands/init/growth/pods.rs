//! `quartet init --add-node` for Kubernetes. All pods share one configuration, so a new one only needs its certificate.

use std::path::Path;

use anyhow::ensure;

use super::{edit, lines};
use crate::certificate::authority::Authority;
use crate::commands::init::directory::NODE_DAYS;
use crate::commands::init::kubernetes::NAMESPACE;
use crate::commands::init::plan::{CLUSTER_PORT, PlannedNode};
use crate::commands::shell::quoted;

/// Adds the pods `names`, and returns the next steps.
pub(super) fn add_pods(root: &Path, authority: &Authority, names: &[String]) -> anyhow::Result<String> {
    let certificate = |name: &str| root.join(format!("certs/{name}.pem"));
    let pod = |number: usize| format!("quartet-{number}");
    let old = (0..)
        .take_while(|number| certificate(&pod(*number)).exists() && !names.contains(&pod(*number)))
        .count();
    let next = Vec::from_iter((old..old + names.len()).map(pod));
    ensure!(
        old > 0 && names == next,
        "Kubernetes numbers the pods, and nothing is changed; write --add-node {}",
        next.join(" --add-node ")
    );
    let (model, _) = authority.examine(&certificate(&pod(0)))?;
    let file = root.join("kustomization.yaml");
    let mut steps = format!(
        "The nodes are written. Start them, each on a machine of its own, and add them:\n  kubectl apply -k {}\n",
        quoted(root)
    );
    let mut notes = String::new();
    for name in names {
        if !certificate(name).exists() {
            let mut holder = model.clone();
            holder.name.clone_from(name);
            holder.hosts.push(name.clone());
            authority.issue(&root.join("certs"), &holder, NODE_DAYS)?;
        }
        let change =
            |text: &str| lines::with_replicas(&lines::with_certificate(text, name)?, old + names.len());
        notes.extend(
            edit(&file, &PlannedNode::named(name.clone()), change)?.map(|note| format!("note: {note}\n")),
        );
        steps += &format!(
            "  kubectl -n {NAMESPACE} exec quartet-0 -- quartet cluster add {name} {name}.quartet-headless:{CLUSTER_PORT}\n"
        );
    }
    Ok(notes + &steps)
}
