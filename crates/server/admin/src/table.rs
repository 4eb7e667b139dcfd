//! The dispatch table, which connects the definition (row) of each admin operation to a node's handler for it.

use bytes::Bytes;
use futures::future::BoxFuture;
use serde_json::Value;
use tonic::Status;
use tonic::codegen::http::StatusCode;

use crate::exchanges::{self, Exchange};
use crate::operations::{Handlers, entries};
use crate::routing::Parameters;
use crate::row::{About, Audited, Parts, Row};

/// The request type of an admin operation. The `operations!` macro implements this trait.
pub trait Operation: Sized + Send + 'static {
    /// The type of the node's response.
    type Answer: Send + 'static;

    /// Returns the operation's definition: its route, required role, timeout and encoding.
    fn row() -> Row<Self, Self::Answer>;
}

/// A node's handler for the operation `O`. A missing handler is a compile error.
pub trait Perform<O: Operation>: Forward + Audit {
    /// Executes the request. An error's gRPC code determines the HTTP status, and its message is shown to the operator.
    fn perform(&self, request: O) -> impl Future<Output = Result<O::Answer, Status>> + Send;
}

/// A node that can forward a request to the leader.
pub trait Forward: Sync + 'static {
    /// Executes the request on the leader, and returns the leader's answer.
    fn at_leader<O: Operation>(&self, request: O) -> impl Future<Output = Result<O::Answer, Status>> + Send;
}

/// A node that keeps the audit trail. A change is recorded before it is tried, so that none is missing if the node dies.
pub trait Audit {
    /// Writes an audit record for a change, and returns the record's number. Records nothing if `needs_leader` is set and this node is not
    /// the leader.
    fn record(&self, change: Audited, needs_leader: bool) -> BoxFuture<'_, Option<u64>>;

    /// Marks the change in audit record `number` as failed.
    fn record_failure(&self, number: u64) -> BoxFuture<'_, ()>;
}

/// Runs `work`. If `change` is given, records it in the audit trail first, and marks the record as failed if `work` fails.
async fn audited<A>(
    node: &impl Audit,
    change: Option<Audited>,
    needs_leader: bool,
    work: impl Future<Output = Result<A, Status>>,
) -> Result<A, Status> {
    let Some(change) = change else { return work.await };
    let number = node.record(change, needs_leader).await;
    let answer = work.await;
    if let (Some(number), Err(_)) = (number, &answer) {
        node.record_failure(number).await;
    }
    answer
}

/// Executes an operator's request, writing an audit record and forwarding to the leader if the operation requires that.
///
/// # Errors
/// Returns the error of the operation's handler, or of forwarding to the leader.
pub async fn carry_out<N: Perform<O>, O: Operation>(node: &N, request: O) -> Result<O::Answer, Status> {
    let Row { about: About { at_leader, .. }, audit, .. } = O::row();
    let change = audit(&request);
    let work = async { if at_leader { node.at_leader(request).await } else { node.perform(request).await } };
    audited(node, change, false, work).await
}

/// Defines a group of admin operations, each written as `Request => Answer: row;`.
macro_rules! operations {
    ($($request:ty => $answer:ty: $row:expr;)*) => {
        $(impl $crate::Operation for $request {
            type Answer = $answer;

            fn row() -> $crate::row::Row<Self, $answer> {
                $row
            }
        })*

        /// A node that has a handler for each operation of this module.
        pub trait Handlers: $($crate::Perform<$request> +)* {}
        impl<N: $($crate::Perform<$request> +)*> Handlers for N {}

        pub(crate) fn entries<N: Handlers>() -> Vec<$crate::Entry<N>> {
            vec![$($crate::Entry::of::<$request>()),*]
        }
    };
}

/// Combines the operations of the listed modules into one `Handlers` trait and one list of table entries.
macro_rules! subjects {
    ($($subject:ident)*) => {
        /// A node with a handler for each operation.
        pub trait Handlers: $($subject::Handlers +)* {}
        impl<N: $($subject::Handlers +)*> Handlers for N {}

        pub(crate) fn entries<N: Handlers>() -> Vec<$crate::Entry<N>> {
            [$($subject::entries()),*].into_iter().flatten().collect()
        }
    };
}

pub(crate) use {operations, subjects};

/// The dispatch table of all admin operations, with the handlers of the node type `N`.
pub struct Table<N> {
    pub(crate) entries: Vec<Entry<N>>,
    /// Maps each HTTP path to the indexes of its operations in `entries`.
    pub(crate) paths: matchit::Router<Vec<usize>>,
}

/// One operation in the dispatch table: its metadata and its handler.
pub struct Entry<N> {
    /// The operation's name, required role, timeout and route.
    pub about: About,
    /// How the operation is carried out.
    pub work: Work<N>,
}

type Later<'a, T> = BoxFuture<'a, Result<T, Status>>;

/// How an operation is carried out.
pub enum Work<N> {
    /// The node's `Perform` implementation executes the operation.
    Handler {
        /// Handles a gRPC call: takes the encoded request, and returns the encoded messages of the answer.
        grpc: fn(&N, Bytes) -> Later<'_, Parts<Bytes>>,
        /// Handles an HTTP request: takes its parameters, and returns a status code and a JSON body.
        http: fn(&N, Parameters) -> Later<'_, (StatusCode, Value)>,
    },
    /// The HTTP server itself performs the operation.
    Exchange(Exchange),
}

impl<N: Handlers> Default for Table<N> {
    fn default() -> Self {
        let exchanges =
            exchanges::rows().map(|(exchange, about)| Entry { about, work: Work::Exchange(exchange) });
        let entries = Vec::from_iter(entries().into_iter().chain(exchanges));
        Self { paths: crate::routing::paths(&entries), entries }
    }
}

impl<N> Table<N> {
    /// Looks up an operation by the name of its gRPC method.
    pub fn call(&self, name: &str) -> Option<&Entry<N>> {
        self.entries.iter().find(|entry| entry.about.name == name)
    }
}

impl<N> Entry<N> {
    pub(crate) fn of<O: Operation>() -> Self
    where
        N: Perform<O>,
    {
        Self {
            about: O::row().about,
            work: Work::Handler { grpc: over_grpc::<N, O>, http: over_http::<N, O> },
        }
    }
}

fn over_grpc<N: Perform<O>, O: Operation>(node: &N, message: Bytes) -> Later<'_, Parts<Bytes>> {
    Box::pin(async move {
        let Row { about, wire, audit, .. } = O::row();
        let request = (wire.read_request)(message)?;
        Ok((wire.write_answer)(audited(node, audit(&request), about.at_leader, node.perform(request)).await?))
    })
}

fn over_http<N: Perform<O>, O: Operation>(
    node: &N,
    parameters: Parameters,
) -> Later<'_, (StatusCode, Value)> {
    Box::pin(async move {
        let Row { about: About { route: Some(route), .. }, http: Some(http), cases, .. } = O::row() else {
            return Err(Status::internal("this operation has no route"));
        };
        let answer = carry_out(node, (http.request)(&parameters)?).await?;
        let case = cases.iter().position(|test| test(&answer)).map_or(0, |place| place + 1);
        let status = StatusCode::from_u16(route.statuses[case].0).expect("a row has statuses of HTTP");
        Ok((status, (http.answer)(&answer)))
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// A stub node for tests that fails every request.
    pub(crate) struct Idle;

    impl Forward for Idle {
        async fn at_leader<O: Operation>(&self, request: O) -> Result<O::Answer, Status> {
            self.perform(request).await
        }
    }

    impl Audit for Idle {
        fn record(&self, _: Audited, _: bool) -> BoxFuture<'_, Option<u64>> {
            Box::pin(async { None })
        }

        fn record_failure(&self, _: u64) -> BoxFuture<'_, ()> {
            Box::pin(async {})
        }
    }

    impl<O: Operation> Perform<O> for Idle {
        async fn perform(&self, _: O) -> Result<O::Answer, Status> {
            Err(Status::unavailable("idle"))
        }
    }

    #[test]
    fn operation_names_and_routes_are_unique() {
        let (mut names, mut routes) = (BTreeSet::new(), BTreeSet::new());
        for Entry { about, .. } in Table::<Idle>::default().entries {
            assert!(names.insert(about.name.clone()), "{}", about.name);
            let Some(route) = about.route else { continue };
            assert!(routes.insert((route.method.to_string(), route.path)), "{}", route.path);
            assert!(
                about.name == route.operation_id() || names.insert(route.operation_id()),
                "{}",
                route.path
            );
        }
    }
}
