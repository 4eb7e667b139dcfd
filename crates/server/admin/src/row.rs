//! A row in the table of admin operations: how an operation is reached, who may use it, and which HTTP statuses it returns.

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
use crate::plan::Consent;
use crate::routing::{Parameters, Route};
use crate::sent_back::{Returned, SentBack};

/// Timeout for a request that a node answers from memory.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout for a node that first asks all other nodes, in up to two rounds.
pub(crate) const ALL_TIMEOUT: Duration = Duration::from_secs(6);

/// Timeout for a request that changes state. It exceeds the 10 s after which the node itself gives up.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

/// Timeout for a change that only the leader can make. It covers two commits of up to 10 s each, and the initialization of a new member's
/// disk.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_secs(25);

/// Timeout for a change that all nodes must confirm, such as revoking access. A dead node delays it until the leader declares that node's
/// process gone. The asked node itself gives up after 27 s.
pub(crate) const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a node reads stored messages for a plan. It adds to the timeout of the change.
pub const PLAN_TIME: Duration = Duration::from_secs(5);

/// What an operation can do to stored messages. Each row has to say it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It changes nothing.
    Reads,
    /// It needs the role `write`, and cannot cost a stored message.
    Harmless,
    /// It can cost stored messages, so it must have a plan.
    Costly,
    /// Like `Costly`, but it locks a client out. So its plan is made quickly, and never holds it up.
    Urgent,
    /// It can cost stored messages, and is one step of a command that shows the whole cost first: `apply` or `site promote`.
    CostlyStep,
}

/// A streamed answer.
pub type Parts<T> = BoxStream<'static, Result<T, Status>>;

/// The role needed to use an operation over HTTP. Over gRPC on the cluster port, every operator has write access.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Who {
    /// Tokens with the role `read` or `write`.
    Reader,
    /// Tokens with the role `write`.
    Writer,
}

/// The metadata of an operation that does not depend on its request and answer types.
pub struct About {
    /// The name of the operation's gRPC method on the cluster port.
    pub name: String,
    /// The role needed to use the operation over HTTP.
    pub who: Who,
    /// What the operation can do to stored messages.
    pub effect: Effect,
    /// Whether the operation has a plan, and so a dry run.
    pub has_plan: bool,
    /// Whether tokens with the role `users` may also use the operation.
    pub is_for_users: bool,
    /// Whether such a token may use it only if it is that of a whole tenant.
    pub needs_whole_tenant: bool,
    /// Whether the node writes a log message for each use of the operation.
    pub logged: bool,
    pub(crate) within: Duration,
    pub(crate) at_leader: bool,
    pub(crate) route: Option<Route>,
}

/// The full definition of an operation with request type `Q` and answer type `A`.
pub struct Row<Q, A> {
    pub(crate) about: About,
    pub(crate) wire: Wire<Q, A>,
    pub(crate) http: Option<Http<Q, A>>,
    /// Predicates that choose an answer's HTTP status: one for each of the route's statuses after the default.
    pub(crate) cases: Vec<fn(&A) -> bool>,
    /// Builds the audit record that is written before a request is executed, or returns `None` for no record.
    pub(crate) audit: fn(&Q) -> Option<Audited>,
    /// Reads a field `force` or `dry_run` of the request itself, which its handler needs or 0.8.0 sends.
    pub(crate) consent: fn(&Q) -> Consent,
}

/// A change as recorded in the audit trail: the command's name, such as "link add", and the subject that it changes.
pub type Audited = (&'static str, String);

pub(crate) struct Http<Q, A> {
    pub(crate) request: fn(&Parameters) -> Result<Q, Status>,
    pub(crate) answer: fn(&A) -> Value,
}

/// Defines an operation with an HTTP route below `/api/v1`. Its gRPC method carries JSON, and is named after the OpenAPI `operationId`.
pub(crate) fn route<Q, A>(method: Method, path: &'static str, effect: Effect) -> Row<Q, A>
where
    Q: Serialize + DeserializeOwned + JsonSchema,
    A: Serialize + DeserializeOwned + JsonSchema + Send + 'static,
{
    let route = Route::new(method, path, Shape::of::<Q>(), Shape::of::<A>());
    let mut row = Row::new(&route.operation_id(), effect, Wire::json());
    row.about.logged |= route.method != Method::GET;
    row.about.route = Some(route);
    Row { http: Some(Http { request: Parameters::request, answer: |answer| json!(answer) }), ..row }
}

/// Defines an internal operation that has no HTTP route. Its gRPC method carries JSON.
pub(crate) fn between_nodes<
    Q: Serialize + DeserializeOwned,
    A: Serialize + DeserializeOwned + Send + 'static,
>(
    name: &str,
    effect: Effect,
) -> Row<Q, A> {
    Row::new(name, effect, Wire::json()).logged(false).within(ANSWER_TIMEOUT)
}

/// Defines a protobuf gRPC operation that has no HTTP route.
pub(crate) fn call<Q: Message + Default, A: Message + Default + 'static>(
    name: &str,
    effect: Effect,
) -> Row<Q, A> {
    Row::new(name, effect, Wire::protobuf())
}

/// Creates the row of a protobuf operation whose answer is streamed.
pub(crate) fn stream<Q: Message + Default, A: Message + Default + 'static>(
    name: &str,
    effect: Effect,
) -> Row<Q, Parts<A>> {
    Row::new(name, effect, Wire::parts()).within(ANSWER_TIMEOUT)
}

impl<Q, A> Row<Q, A> {
    fn new(name: &str, effect: Effect, wire: Wire<Q, A>) -> Self {
        let who = if effect == Effect::Reads { Who::Reader } else { Who::Writer };
        let (name, logged) = (name.to_owned(), who == Who::Writer);
        let within = if who == Who::Writer { CHANGE_TIMEOUT } else { ANSWER_TIMEOUT };
        let about = About {
            name,
            who,
            effect,
            has_plan: false,
            is_for_users: false,
            needs_whole_tenant: false,
            logged,
            within,
            at_leader: false,
            route: None,
        };
        Self { about, wire, http: None, cases: Vec::new(), audit: |_| None, consent: |_| Consent::default() }
    }

    /// Gives the operation the parameters and the time of a plan.
    pub(crate) fn with_plan(mut self) -> Self {
        (self.about.has_plan, self.about.within) = (true, self.about.within + PLAN_TIME);
        self.about.route.iter_mut().for_each(|route| route.has_plan = true);
        self
    }

    pub(crate) fn consent(self, consent: fn(&Q) -> Consent) -> Self {
        Self { consent, ..self }
    }

    /// Makes the operation's gRPC method use protobuf and this name, as 0.8.0 expects.
    pub(crate) fn protobuf(mut self, name: &str) -> Self
    where
        Q: Message + Default,
        A: Message + Default + 'static,
    {
        (self.about.name, self.wire) = (name.to_owned(), Wire::protobuf());
        self
    }

    /// Overrides the default time that a client waits for the answer.
    pub(crate) fn within(mut self, time: Duration) -> Self {
        self.about.within = time;
        self
    }

    /// Marks the operation as leader-only. Other nodes reject its gRPC call with `ABORTED`, and forward its HTTP requests to the leader.
    pub(crate) fn at_leader(mut self) -> Self {
        self.about.at_leader = true;
        self.within(LEADER_TIMEOUT)
    }

    /// Sets whether each use is logged. By default, operations are logged if they need the write role or use an HTTP method other than GET.
    pub(crate) fn logged(mut self, logged: bool) -> Self {
        self.about.logged = logged;
        self
    }

    /// Allows tokens with the role `users` to use the operation.
    pub(crate) fn for_users(mut self) -> Self {
        self.about.is_for_users = true;
        self
    }

    /// Allows the token of a whole tenant to use the operation, and no other token with the role `users`.
    pub(crate) fn for_tenants(mut self) -> Self {
        self.about.needs_whole_tenant = true;
        self.for_users()
    }

    /// Sets the function that builds the operation's audit record, which must contain no secret. Changes of users, bans and tokens do not
    /// need this, because their log commands carry the record.
    pub(crate) fn audited(mut self, audit: fn(&Q) -> Option<Audited>) -> Self {
        self.audit = audit;
        self
    }

    /// Sets the HTTP success status and its description. The default is 200, described by the answer type's doc comment.
    pub(crate) fn gives(self, status: u16, meaning: &'static str) -> Self {
        self.with_route(|route| route.statuses[0] = (status, Some(meaning)))
    }

    /// Adds an HTTP status that is returned when `test` is true for the answer.
    pub(crate) fn gives_if(mut self, status: u16, meaning: &'static str, test: fn(&A) -> bool) -> Self {
        self.cases.push(test);
        self.with_route(|route| route.statuses.push((status, Some(meaning))))
    }

    /// Lists an error status in the OpenAPI document, so that clients know to expect it.
    pub(crate) fn refuses(self, status: u16) -> Self {
        self.with_route(|route| route.refusals.push(status))
    }

    /// Lets a client write `-` for a path parameter and pass its value in the query, because browsers cannot send `.` or `..` as a path
    /// segment.
    pub(crate) fn or_in_query(self) -> Self {
        self.with_route(|route| route.or_in_query = true)
    }

    /// Lets the body also be this answer of the API.
    pub(crate) fn takes_back<R: Returned>(self) -> Self {
        self.with_route(|route| route.sent_back.push(SentBack::of::<R>()))
    }

    /// Sets the answer's content type. The default is JSON.
    pub(crate) fn content(self, content: &'static str) -> Self {
        self.with_route(|route| route.content = content)
    }

    /// Adds extra fields to this route's Operation Object in the OpenAPI document.
    pub(crate) fn describing(self, fields: Value) -> Self {
        self.with_route(|route| route.further = fields)
    }

    fn with_route(mut self, change: impl FnOnce(&mut Route)) -> Self {
        change(self.about.route.as_mut().expect("only a row with a route says this"));
        self
    }
}
