//! The text that `quartet dev` prints first, with commands to copy into another terminal.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use quartet_units::words;

use super::node::DevNode;
use super::plan::ClusterPlan;
use crate::commands::calendar;
use crate::commands::shell::quoted;
use crate::commands::style::{FAINT, STRONG, WARNING};

/// The name by which this program was called, so that copied commands find it.
pub(crate) fn program() -> String {
    std::env::args().next().filter(|name| !name.is_empty()).unwrap_or_else(|| "quartet".to_owned())
}

pub(crate) fn text(
    plan: ClusterPlan,
    dir: &Path,
    respawn_after: Option<Duration>,
    balanced_console: Option<SocketAddr>,
    nodes: &[DevNode],
) -> Result<String, std::fmt::Error> {
    let dir = quoted(dir);
    let program = program();
    let port = plan.port;
    let count = words::count(plan.nodes.into(), "node");
    let mut text = String::new();
    writeln!(text, "{STRONG}quartet dev{STRONG:#}: {count}, data kept in {dir} (remove it to start over)\n")?;
    writeln!(
        text,
        "  clients   {STRONG}{}{STRONG:#}  each connection goes to the next live node",
        plan.balancer()
    )?;
    if nodes.iter().all(|node| node.websocket.is_some() || node.is_witness) {
        let address = plan.websocket_balancer();
        writeln!(text, "  browsers  {STRONG}ws://{address}/mqtt{STRONG:#}  the same over WebSocket")?;
    }
    match nodes.iter().find_map(|node| console(node, balanced_console)) {
        Some(url) => writeln!(text, "  console   {STRONG}{url}{STRONG:#}")?,
        None => writeln!(
            text,
            "  console   off; write tokens = \"../tokens\" under [http.api] in a node's quartet.toml"
        )?,
    }
    for node in nodes {
        let http = node.http.map(|http| format!("  http://{http}/metrics")).unwrap_or_default();
        let listener = if node.is_witness { "no clients    ".to_owned() } else { node.listener.to_string() };
        let site = if node.site.is_empty() { String::new() } else { format!("  site {}", node.site) };
        writeln!(text, "  {:<8}  {listener}  {FAINT}gRPC {}{http}{FAINT:#}{site}", node.name, node.cluster)?;
    }
    // The example commands kill the last node, because the first one is often the leader.
    let last = format!("{dir}/node-{}", plan.nodes);
    writeln!(text, "\n  in another terminal:")?;
    for (about, line) in [
        ("subscribe", format!("{program} sub -p {port} -i alice -c -q 2 -t 'demo/#'")),
        ("publish", format!("{program} pub -p {port} -q 2 -t demo/hello -m hello")),
        ("status", format!("{program} cluster status --dir {dir}")),
        ("a session", format!("{program} client show alice --dir {dir}")),
        ("kill one", format!("kill -9 $(cat {last}/pid)")),
        ("bring back", format!("{program} server --config {last}/quartet.toml")),
    ] {
        writeln!(text, "    {FAINT}{about:<11}{FAINT:#}{line}")?;
    }
    let after_a_kill = match respawn_after {
        None => "A killed node stays down until you start it again.".to_owned(),
        Some(after) => format!("A killed node is started again after {}.", calendar::span(after)),
    };
    writeln!(text, "\n  {after_a_kill} Ctrl-C stops all nodes and keeps their data.")?;
    if let Some(first) = plan.overlaps_outgoing() {
        writeln!(
            text,
            "  {WARNING}Ports from {first} on are also used for outgoing connections, which may take the port of a node. Choose \
             a lower --port.{WARNING:#}"
        )?;
    }
    write!(
        text,
        "  {WARNING}Clients need no password, and nothing is encrypted{WARNING:#}: this is for trying things out, on this\n  \
         machine only. For more: anonymous = \"deny\" under [[listener]], and `quartet passwd`.\n"
    )?;
    Ok(text)
}

/// Returns the console's URL, through the balancer if there is one. The URL includes the login token that `quartet dev` generated, but
/// never any other token.
fn console(node: &DevNode, balanced: Option<SocketAddr>) -> Option<String> {
    node.tokens.as_ref()?;
    Some(format!(
        "http://{}/console/{}",
        balanced.unwrap_or(node.http?),
        node.token().map(|token| format!("#token={token}")).unwrap_or_default()
    ))
}
