//! Requests that need several nodes, each with its name and address. A node makes them for HTTP. Commands make them by themselves.

use futures::future::join_all;

use crate::client::{Address, Error};
use crate::links::{Link, LinkState, LinksHere};
use crate::sessions::{Connections, ConnectionsHere, Kick, KickHere, page_size};

/// A page of the connections of all nodes.
pub async fn connections(nodes: &[(String, Address)], mut request: ConnectionsHere) -> Connections {
    request.address.make_ascii_lowercase();
    let asked: Vec<_> = nodes.iter().map(|(_, address)| address.ask(request.clone())).collect();
    let mut page = Connections::default();
    for (answer, (name, _)) in join_all(asked).await.into_iter().zip(nodes) {
        match answer {
            Ok(answer) => page.connections.extend(answer.connections),
            Err(_) => page.silent_nodes.push(name.clone()),
        }
    }
    let most = page_size(request.limit);
    page.connections.sort_by(|one, other| one.client_id.cmp(&other.client_id));
    page.connections.truncate(most);
    page.next = page.connections.get(most - 1).map(|last| last.client_id.clone());
    page
}

/// Completes links that run elsewhere with what their nodes know. Those of a node that does not answer stay as they are.
pub async fn links(nodes: &[(String, Address)], mut links: Vec<Link>) -> Vec<Link> {
    let is_unknown = |link: &Link| link.state() == LinkState::Unknown;
    let runners =
        nodes.iter().filter(|(name, _)| links.iter().any(|link| is_unknown(link) && link.node() == name));
    let asked: Vec<_> = runners.map(|(_, address)| address.ask(LinksHere {})).collect();
    let answers = join_all(asked).await.into_iter().flatten();
    for known in answers.flat_map(|answer| answer.links).filter(|link| !is_unknown(link)) {
        let is_same =
            |link: &&mut Link| link.stream == known.stream && link.node == known.node && is_unknown(link);
        if let Some(link) = links.iter_mut().find(is_same) {
            *link = known;
        }
    }
    links
}

/// Asks the node that each answer names, until one has closed the connection or no node has it. The client may connect to another node in
/// the meantime, so at most as many nodes are asked as there are. The last answer then names the next node.
///
/// # Errors
/// The error of the node that was asked last.
pub async fn kick(nodes: &[(String, Address)], client_id: &str, mut answer: Kick) -> Result<Kick, Error> {
    for _ in nodes {
        let next = nodes.iter().find(|(name, _)| name == answer.node());
        let Some((_, address)) = next.filter(|_| !answer.closed) else { break };
        answer = address.ask(KickHere { client_id: client_id.to_owned() }).await?;
    }
    Ok(answer)
}
