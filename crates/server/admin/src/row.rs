//! A row of the table: how an operation is reached, who may use it, and what its answers mean.

use std::time::Duration;

use futures::stream::BoxStream;
use prost::Message;
use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tonic::Status;
use tonic::codegen::http::Method;

use crate::grpc::Wire;
use crate::openapi::Shape;
use crate::routing::{Parameters, Route};

/// Longest time for a node to answer from memory.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout for a node that first asks all other nodes, in up to two rounds.
pub(crate) const ALL_TIMEOUT: Duration = Duration::from_secs(6);

/// Longest time for a change. The node itself gives up after 10 s.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

/// Longest time for a change by the leader: two commits, each of which it gives up after 10 s, and the formatting of a disk.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_secs(25);

/// Longest time for a change that all nodes confirm. A dead one is waited for until its boot has ended. The node gives up after 27 s.
pub(crate) const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(30);

/// An answer that comes part by part.
pub type Parts<T> = BoxStream<'static, Result<T, Status>>;

/// Who may use an operation over HTTP. On the cluster's port every operator is a writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Who {
    /// Tokens with the role `read` or `write`.
    Reader,
    /// Tokens with the role `write`.
    Writer,
}

/// What a row says, without the types.
pub struct About {
    /// The name of its call on the cluster's port.
    pub name: String,
    /// Who may use it.
    pub who: Who,
    /// Whether tokens with the role `users` may use it too.
    pub is_for_users: bool,
    /// Whether each use has a line in the log.
    pub logged: bool,
    pub(crate) within: Duration,
    pub(crate) at_leader: bool,
    pub(crate) route: Option<Route>,
}

/// The row of an operation with the request `Q` and the answer `A`.
pub struct Row<Q, A> {
    pub(crate) about: About,
    pub(crate) wire: Wire<Q, A>,
    pub(crate) http: Option<Http<Q, A>>,
    /// The test for each status of the route but the first.
    pub(crate) cases: Vec<fn(&A) -> bool>,
    /// What the audit trail gets before a request is carried out.
    pub(crate) audit: fn(&Q) -> Option<Audited>,
}

/// A change for the audit trail: its kind, as the command is called, and what it changes.
pub type Audited = (&'static str, String);

pub(crate) struct Http<Q, A> {
    pub(crate) request: fn(&Parameters) -> Result<Q, Status>,
    pub(crate) answer: fn(&A) -> Value,
}

/// An operation with a route below `/api/v1`. Its call on the cluster's port carries JSON, and has the name of its `operationId`.
pub(crate) fn route<Q, A>(method: Method, path: &'static str, who: Who) -> Row<Q, A>
where
    Q: Serialize + DeserializeOwned + JsonSchema,
    A: Serialize + DeserializeOwned + JsonSchema + Send + 'static,
{
    let route = Route::new(method, path, Shape::of::<Q>(), Shape::of::<A>());
    let mut row = Row::new(&route.operation_id(), who, Wire::json());
    row.about.logged |= route.method != Method::GET;
    row.about.route = Some(route);
    Row { http: Some(Http { request: Parameters::request, answer: |answer| json!(answer) }), ..row }
}

/// A call that only nodes make. It carries JSON.
pub(crate) fn between_nodes<
    Q: Serialize + DeserializeOwned,
    A: Serialize + DeserializeOwned + Send + 'static,
>(
    name: &str,
) -> Row<Q, A> {
    Row::new(name, Who::Reader, Wire::json())
}

/// A call of 0.3.0 that has no route.
pub(crate) fn call<Q: Message + Default, A: Message + Default + 'static>(name: &str, who: Who) -> Row<Q, A> {
    Row::new(name, who, Wire::protobuf())
}

/// Creates the row of a protobuf operation whose answer is streamed.
pub(crate) fn stream<Q: Message + Default, A: Message + Default + 'static>(
    name: &str,
    who: Who,
) -> Row<Q, Parts<A>> {
    Row::new(name, who, Wire::parts()).within(ANSWER_TIMEOUT)
}

impl<Q, A> Row<Q, A> {
    fn new(name: &str, who: Who, wire: Wire<Q, A>) -> Self {
        let (name, logged) = (name.to_owned(), who == Who::Writer);
        let within = if who == Who::Writer { CHANGE_TIMEOUT } else { ANSWER_TIMEOUT };
        let about = About { name, who, is_for_users: false, logged, within, at_leader: false, route: None };
        Self { about, wire, http: None, cases: Vec::new(), audit: |_| None }
    }

    /// The route is also this call of 0.3.0.
    pub(crate) fn protobuf(mut self, name: &str) -> Self
    where
        Q: Message + Default,
        A: Message + Default + 'static,
    {
        (self.about.name, self.wire) = (name.to_owned(), Wire::protobuf());
        self
    }

    /// How long a client waits for the answer, if not as for other reads or changes.
    pub(crate) fn within(mut self, time: Duration) -> Self {
        self.about.within = time;
        self
    }

    /// Only the leader carries it out. Other nodes answer its call with ABORTED, and pass a request over HTTP on.
    pub(crate) fn at_leader(mut self) -> Self {
        self.about.at_leader = true;
        self.within(LEADER_TIMEOUT)
    }

    /// Whether each use is logged. Without this it is, unless a reader's GET.
    pub(crate) fn logged(mut self, logged: bool) -> Self {
        self.about.logged = logged;
        self
    }

    /// Tokens with the role `users` may use it.
    pub(crate) fn for_users(mut self) -> Self {
        self.about.is_for_users = true;
        self
    }

    /// What the audit trail gets; it must have no secret. Changes of users, bans and tokens need none: they carry their record.
    pub(crate) fn audited(mut self, audit: fn(&Q) -> Option<Audited>) -> Self {
        self.audit = audit;
        self
    }

    /// The usual status and its meaning, if not 200 with the comment of the answer.
    pub(crate) fn gives(self, status: u16, meaning: &'static str) -> Self {
        self.with_route(|route| route.statuses[0] = (status, Some(meaning)))
    }

    /// Another status, for the answers that pass `test`.
    pub(crate) fn gives_if(mut self, status: u16, meaning: &'static str, test: fn(&A) -> bool) -> Self {
        self.cases.push(test);
        self.with_route(|route| route.statuses.push((status, Some(meaning))))
    }

    /// An error that programs should expect, for the description.
    pub(crate) fn refuses(self, status: u16) -> Self {
        self.with_route(|route| route.refusals.push(status))
    }

    /// `-` in the path stands for the query's parameter of that name, since browsers cannot send `.` and `..` in a path.
    pub(crate) fn or_in_query(self) -> Self {
        self.with_route(|route| route.or_in_query = true)
    }

    /// The content type of the answer, if not JSON.
    pub(crate) fn content(self, content: &'static str) -> Self {
        self.with_route(|route| route.content = content)
    }

    /// Further fields of its Operation Object in OpenAPI.
    pub(crate) fn describing(self, fields: Value) -> Self {
        self.with_route(|route| route.further = fields)
    }

    fn with_route(mut self, change: impl FnOnce(&mut Route)) -> Self {
        change(self.about.route.as_mut().expect("only a row with a route says this"));
        self
    }
}
