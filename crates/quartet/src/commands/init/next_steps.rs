//! The instructions that `quartet init` prints: how to install, start and try the cluster that it has written.

use std::fmt::{self, Write};
use std::path::Path;

use super::directory::NODE_DAYS;
use super::kubernetes::NAMESPACE;
use super::plan::{CLIENT_PORTS, CLUSTER_PORT, HTTP_PORT, InitPlan, Platform, TARGETS_FILE};
use crate::commands::shell::quoted;

/// Returns the instructions for starting the new cluster. `has_package` says whether the Debian package was copied into the nodes'
/// directories.
pub(super) fn text(plan: &InitPlan, into: &Path, has_package: bool) -> Result<String, fmt::Error> {
    let mut out = String::new();
    let path = |name: &str| quoted(&into.join(name));
    let Some(first) = plan.nodes.first() else { return Ok(out) };
    let (on_a_node, console) = match plan.platform {
        Platform::Machines(_) => {
            machines(&mut out, plan, into, has_package)?;
            (format!("ssh {} sudo quartet", first.host), format!("https://{}/console/", first.at(HTTP_PORT)))
        }
        Platform::Compose => {
            let compose = format!("docker compose -f {}", path("compose.yaml"));
            writeln!(
                out,
                "Start it. Only the ports {} and {} are open to other machines:",
                CLIENT_PORTS[0], CLIENT_PORTS[1]
            )?;
            writeln!(out, "  {compose} up --wait")?;
            (
                format!("{compose} exec -T {} quartet", first.name),
                format!("https://localhost:{HTTP_PORT}/console/"),
            )
        }
        Platform::Kubernetes => {
            let kubectl = format!("kubectl -n {NAMESPACE}");
            writeln!(
                out,
                "Start it on three machines, and point {} at the address of the service:",
                plan.host
            )?;
            writeln!(
                out,
                "  kubectl apply -k {}\n  {kubectl} rollout status statefulset/quartet\n  {kubectl} get service quartet",
                quoted(into)
            )?;
            let console = format!(
                "http://localhost:{HTTP_PORT}/console/ after `{kubectl} port-forward {} {HTTP_PORT}`",
                first.name
            );
            (format!("{kubectl} exec {} -- quartet", first.name), console)
        }
    };
    let (host, authority) = (&plan.host, path("certs/authority.pem"));
    let (trust, who) = match plan.public {
        Some(_) => ("--tls-use-os-certs".to_owned(), "Browsers at the console"),
        None => (format!("--cafile {authority}"), "Devices and browsers"),
    };
    writeln!(out, "\nAdd a device, and let it publish:\n  SECRET=$({on_a_node} user add press-7)")?;
    writeln!(
        out,
        "  quartet pub -h {host} -p {} {trust} -u press-7 -P \"$SECRET\" -q 1 -t devices/press-7/state -m on",
        CLIENT_PORTS[0]
    )?;
    writeln!(
        out,
        "\nMake a token for the console at {console}:\n  {on_a_node} token add admin --role write"
    )?;
    backups(&mut out, plan, into, &on_a_node)?;
    if matches!(plan.platform, Platform::Machines(_)) {
        writeln!(out, "\nPrometheus finds the nodes in {} (file_sd_configs).", path(TARGETS_FILE))?;
    }
    writeln!(out, "\n{who} need the CA, {authority}.")?;
    writeln!(out, "Keep {} safe: whoever has it can join the cluster.", path("certs/authority.key"))?;
    writeln!(
        out,
        "The certificates of the nodes expire in {NODE_DAYS} days; `quartet cert renew --cluster {}` renews them.",
        quoted(into)
    )?;
    Ok(out)
}

fn backups(out: &mut String, plan: &InitPlan, into: &Path, on_a_node: &str) -> fmt::Result {
    match (plan.platform, plan.nodes.first()) {
        (Platform::Machines(_), Some(first)) => writeln!(
            out,
            "\nTurn on nightly backups:\n  ssh {} sudo systemctl enable --now quartet-backup.timer",
            first.host
        ),
        (Platform::Kubernetes, _) => writeln!(
            out,
            "\nFor nightly backups, add manifests/backup to the components in {}, and apply it again.",
            quoted(&into.join("kustomization.yaml"))
        ),
        _ => writeln!(
            out,
            "\nMake a backup, and let cron repeat it every night:\n  (umask 077; {on_a_node} backup create - > quartet.backup)"
        ),
    }
}

fn machines(out: &mut String, plan: &InitPlan, into: &Path, has_package: bool) -> fmt::Result {
    let Platform::Machines(balancer) = plan.platform else { return Ok(()) };
    let ([mqtt, websocket], [node_mqtt, node_websocket]) = (CLIENT_PORTS, plan.node_ports());
    let clients = if balancer.is_some() { "the balancer" } else { "clients, or the balancer" };
    writeln!(out, "Open these TCP ports in the firewall:")?;
    for (place, ports, from) in [
        ("balancer", format!("{mqtt}, {websocket}"), "clients (MQTT and WebSocket, with TLS)"),
        ("nodes", format!("{node_mqtt}, {node_websocket}"), clients),
        ("nodes", CLUSTER_PORT.to_string(), "the other nodes, and operators"),
        ("nodes", HTTP_PORT.to_string(), "the balancer, monitoring, and browsers of operators"),
    ] {
        writeln!(out, "  {place:10}{ports:12}from {from}")?;
    }
    writeln!(
        out,
        "\n{}",
        if has_package {
            "Install the nodes:"
        } else {
            "Install the package on each machine, and then its node:"
        }
    )?;
    let install =
        |out: &mut String, name: &str, host: &str| writeln!(out, "{}", install_commands(into, name, host));
    plan.nodes.iter().try_for_each(|node| install(out, &node.name, &node.host))?;
    match balancer {
        Some(_) => writeln!(out, "\nInstall the balancer, and point {} at it:", plan.host)?,
        None => writeln!(
            out,
            "\nPoint {} at all nodes, or at a balancer on another machine.\nWithout --balancer the nodes see its address in place of the clients':",
            plan.host
        )?,
    }
    plan.balancers().try_for_each(|(name, address)| {
        install(out, &name, &address.map_or_else(|| plan.host.clone(), |ip| ip.to_string()))
    })
}

/// The commands that bring the directory `name` to its machine, and install it there.
pub(super) fn install_commands(into: &Path, name: &str, host: &str) -> String {
    let remote = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    format!("  scp -r {} {remote}:\n  ssh -t {host} sudo {name}/install", quoted(&into.join(name)))
}
