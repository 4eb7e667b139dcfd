//! Sample members for unit tests.

use quartet_admin::members::Member;
use quartet_admin::nodes::{Node, Role};
use quartet_admin::{Address, Error};

fn sample(number: u64, answer: impl FnOnce(&str, String) -> Result<Node, Error>) -> Member {
    let (name, at) = (format!("node-{number}"), format!("127.0.0.1:{}", 2883 + number));
    let status = answer(&name, at.clone());
    Member { name, address: Address::plain(at), voter: true, status }
}

/// A member named `node-<number>` that has this Raft role and serves clients.
pub(super) fn member(number: u64, role: Role) -> Member {
    sample(number, |name, _| {
        let mut status = Node { name: name.to_owned(), node_id: number, term: 3, ..Default::default() };
        status.set_role(role);
        (status.leader_id, status.committed, status.applied) = (2, 1200, 1200 - number);
        (status.serving, status.connections, status.sessions) = (true, 10 * number, 64);
        (status.version, status.uptime_milliseconds) = ("0.1.0".into(), 3_660_000 * number);
        Ok(status)
    })
}

/// A member named `node-<number>` that refuses connections.
pub(super) fn down(number: u64) -> Member {
    sample(number, |_, address| Err(Error::Refused(address)))
}
