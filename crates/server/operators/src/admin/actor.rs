//! Records which operator made the request that the current task handles.

use std::net::SocketAddr;

use quartet_broker::AuditAction;
use quartet_configuration::tokens::Operator;

use quartet_units::words::shortened;

/// The maximum number of characters in a field of an audit record. A client id could otherwise take 65,535.
const LONGEST: usize = 300;

/// The maximum number of characters in the subject of an audit record, which may list many users. An audit trail full of such records takes
/// 40 MB.
pub(super) const LONGEST_SUBJECT: usize = 4000;

tokio::task_local! {
    /// `None` for a request that another node passes on.
    static ACTOR: Option<Actor>;
}

/// The operator who made a request: the name, the method of authentication (`proof`), and the network address.
#[derive(Clone, Debug)]
pub(crate) struct Actor {
    pub(crate) who: String,
    pub(crate) proof: &'static str,
    pub(crate) from: String,
    /// The permissions of a caller over HTTP. `None` on the cluster port, where a caller may do everything.
    pub(crate) operator: Option<Operator>,
}

impl Actor {
    /// Creates the actor of a request. `forwarded_for` is the client address that a proxy reports. It is trusted only if the proxy connects
    /// over loopback.
    pub(crate) fn new(who: &str, proof: &'static str, from: SocketAddr, forwarded_for: Option<&str>) -> Self {
        let from = from.ip().to_canonical();
        let client = forwarded_for.filter(|_| from.is_loopback()).and_then(|all| all.rsplit(',').next());
        let from = client.map_or_else(|| from.to_string(), |client| format!("{} via {from}", client.trim()));
        Self { who: who.to_owned(), proof, from, operator: None }
    }

    pub(crate) fn of_operator(operator: &Operator, from: SocketAddr, forwarded_for: Option<&str>) -> Self {
        let actor = Self {
            operator: Some(operator.clone()),
            ..Self::new(&operator.name, "token", from, forwarded_for)
        };
        match &operator.identity {
            Some(identity) => Self { proof: "oidc", from: format!("{} as {identity}", actor.from), ..actor },
            None => actor,
        }
    }

    /// Runs `work` with `actor` as the task's current operator, which `Actor::now` returns.
    pub(crate) async fn run<T>(actor: Option<Self>, work: impl Future<Output = T>) -> T {
        ACTOR.scope(actor, work).await
    }

    pub(super) fn now() -> Option<Self> {
        ACTOR.try_with(Clone::clone).ok().flatten()
    }

    pub(super) fn deed(&self, node: &str, action: &str, subject: &str) -> Box<AuditAction> {
        let [who, proof, from, node, action] =
            [&self.who, self.proof, &self.from, node, action].map(|text| shortened(text, LONGEST));
        Box::new(AuditAction { who, proof, from, node, action, subject: shortened(subject, LONGEST_SUBJECT) })
    }
}
