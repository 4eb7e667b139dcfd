//! Admin requests that involve several nodes. A node runs them on behalf of HTTP clients, and the command-line tool runs them directly.

use futures::future::join_all;

use crate::client::{Address, Error};
use crate::links::{Link, LinkState, LinksHere};
use crate::sessions::{Busiest, Connections, ConnectionsHere, Kick, KickHere, page_size};

/// Asks all nodes for their connections, and merges the answers into one page, sorted by client id or as the request asks.
pub async fn connections(nodes: &[(String, Address)], mut request: ConnectionsHere) -> Connections {
    request.address.make_ascii_lowercase();
    let asked: Vec<_> = nodes.iter().map(|(_, address)| address.ask(request.clone())).collect();
    let mut page = Connections::default();
    let is_plain = request.sort() == Busiest::Unsorted && request.prefix.is_empty();
    for (answer, (name, _)) in join_all(asked).await.into_iter().zip(nodes) {
        match answer {
            // A node of 0.8.0 knows neither rates nor tenants, and answers with its first connections.
            Ok(answer) if is_plain || answer.connections.iter().all(|one| one.traffic.is_some()) => {
                page.connections.extend(answer.connections);
            }
            Ok(_) | Err(_) => page.silent_nodes.push(name.clone()),
        }
    }
    let most = page_size(request.limit);
    page.connections.sort_by(|one, other| one.client_id.cmp(&other.client_id));
    let sort = request.sort();
    page.connections
        .sort_by_key(|one| sort.rank(one.per_second.unwrap_or_default(), one.traffic.unwrap_or_default()));
    page.connections.truncate(most);
    if sort == Busiest::Unsorted {
        page.next = page.connections.get(most - 1).map(|last| last.client_id.clone());
    }
    page
}

/// Fills in the state of each link (a bridge to another system) that runs on another node, by asking that node. A link is left unchanged if
/// its node does not answer.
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

/// Closes a client's connection, following each answer to the node that it names until the connection is closed or gone. The client may
/// keep reconnecting elsewhere, so at most `nodes.len()` requests are made; the returned answer then names the next node to ask.
///
/// # Errors
/// Fails as soon as a request to a node fails.
pub async fn kick(nodes: &[(String, Address)], client_id: &str, mut answer: Kick) -> Result<Kick, Error> {
    for _ in nodes {
        let next = nodes.iter().find(|(name, _)| name == answer.node());
        let Some((_, address)) = next.filter(|_| !answer.closed) else { break };
        answer = address.ask(KickHere { client_id: client_id.to_owned() }).await?;
    }
    Ok(answer)
}
