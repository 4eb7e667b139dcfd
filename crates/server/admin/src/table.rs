//! The dispatch table, which connects the definition (row) of each admin operation to a node's handler for it.

use bytes::Bytes;
use futures::future::BoxFuture;
use serde_json::{Value, json};
use tonic::Status;
use tonic::codegen::http::StatusCode;

use crate::exchanges::{self, Exchange};
use crate::grpc::DRY_RUN;
use crate::operations::{Handlers, entries};
use crate::plan::{Consent, Outcome, Planned, Prepare};
use crate::routing::Parameters;
use crate::row::{About, Audited, Effect, Parts, Row};

/// The request type of an admin operation. The `operations!` macro implements this trait.
pub trait Operation: Sized + Send + 'static {
    /// The type of the node's response.
    type Answer: Send + 'static;

    /// Returns the operation's definition: its route, required role, timeout and encoding.
    fn row() -> Row<Self, Self::Answer>;

    /// Whether the request asks only for its plan.
    fn is_dry_run(&self) -> bool {
        false
    }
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

/// Makes one of several changes whose common plan the operator has accepted. Writes an audit record and forwards to the leader if the
/// operation requires that.
///
/// # Errors
/// Returns the error of the operation's handler, or of forwarding to the leader.
pub async fn carry_out<N: Prepare<O>, O: Operation>(node: &N, request: O) -> Result<O::Answer, Status> {
    let Row { about: About { at_leader, .. }, audit, .. } = O::row();
    let change = audit(&request);
    let work = async {
        if at_leader { node.at_leader(request).await } else { node.prepare(request).await?.commit.await }
    };
    audited(node, change, false, work).await
}

/// The audit record that this request would get.
pub fn audit_of<O: Operation>(request: &O) -> Option<Audited> {
    (O::row().audit)(request)
}

/// Defines a group of admin operations, each written as `Request => Answer: row;`. Those that have a plan follow the line `@planned`.
macro_rules! operations {
    ($($request:ty => $answer:ty: $row:expr;)* $(@planned $($change:ty => $changed:ty: $planned:expr;)*)?) => {
        $(impl $crate::Operation for $request {
            type Answer = $answer;

            fn row() -> $crate::row::Row<Self, $answer> {
                $row
            }
        })*

        $($(impl $crate::Operation for $change {
            type Answer = $changed;

            fn row() -> $crate::row::Row<Self, $changed> {
                $crate::row::Row::<Self, $changed>::with_plan($planned)
            }
        })*)?

        /// A node that has a handler for each operation of this module.
        pub trait Handlers: $($crate::Perform<$request> +)* $($($crate::plan::Prepare<$change> +)*)? {}
        impl<N: $($crate::Perform<$request> +)* $($($crate::plan::Prepare<$change> +)*)?> Handlers for N {}

        pub(crate) fn entries<N: Handlers>() -> Vec<$crate::Entry<N>> {
            vec![$($crate::Entry::of::<$request>(),)* $($($crate::Entry::planned::<$change>(),)*)?]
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
        /// Handles a gRPC call: takes the encoded request and whether it is a dry run, and returns the encoded messages of the answer.
        grpc: fn(&N, Bytes, bool) -> Later<'_, Parts<Bytes>>,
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
    /// Looks up an operation by the name of its gRPC method. Also returns whether the name asks for a dry run.
    pub fn call(&self, name: &str) -> Option<(&Entry<N>, bool)> {
        let (name, is_dry_run) = name.strip_prefix(DRY_RUN).map_or((name, false), |name| (name, true));
        let entry = self.entries.iter().find(|entry| entry.about.name == name)?;
        (entry.about.has_plan || !is_dry_run).then_some((entry, is_dry_run))
    }
}

impl<N> Entry<N> {
    pub(crate) fn of<O: Operation>() -> Self
    where
        N: Perform<O>,
    {
        let about = O::row().about;
        assert!(!matches!(about.effect, Effect::Costly | Effect::Urgent), "{} needs a plan", about.name);
        Self { about, work: Work::Handler { grpc: over_grpc::<N, O>, http: over_http::<N, O> } }
    }

    pub(crate) fn planned<O: Operation>() -> Self
    where
        N: Prepare<O>,
    {
        Self {
            about: O::row().about,
            work: Work::Handler { grpc: planned_over_grpc::<N, O>, http: planned_over_http::<N, O> },
        }
    }
}

fn over_grpc<N: Perform<O>, O: Operation>(node: &N, message: Bytes, _: bool) -> Later<'_, Parts<Bytes>> {
    Box::pin(async move {
        let Row { about, wire, audit, .. } = O::row();
        let request = (wire.read_request)(message)?;
        Ok((wire.write_answer)(audited(node, audit(&request), about.at_leader, node.perform(request)).await?))
    })
}

fn planned_over_grpc<N: Prepare<O>, O: Operation>(
    node: &N,
    message: Bytes,
    is_dry_run: bool,
) -> Later<'_, Parts<Bytes>> {
    Box::pin(async move {
        let Row { about, wire, audit, .. } = Planned::<O>::row();
        let mut change = (wire.read_request)(message)?;
        change.consent.dry_run |= is_dry_run;
        Ok((wire.write_answer)(audited(node, audit(&change), about.at_leader, change.run(node)).await?))
    })
}

fn over_http<N: Perform<O>, O: Operation>(
    node: &N,
    mut parameters: Parameters,
) -> Later<'_, (StatusCode, Value)> {
    Box::pin(async move {
        let row = O::row();
        let request = row.read_http(&mut parameters)?;
        let change = (row.audit)(&request);
        let work = async {
            if row.about.at_leader { node.at_leader(request).await } else { node.perform(request).await }
        };
        row.write_http(&audited(node, change, false, work).await?)
    })
}

fn planned_over_http<N: Prepare<O>, O: Operation>(
    node: &N,
    mut parameters: Parameters,
) -> Later<'_, (StatusCode, Value)> {
    Box::pin(async move {
        let row = O::row();
        let request = Planned::new(row.read_http(&mut parameters)?, parameters.request::<Consent>()?);
        let change = (Planned::<O>::row().audit)(&request);
        let work = async {
            if row.about.at_leader { node.at_leader(request).await } else { request.run(node).await }
        };
        let Outcome { plan, answer } = audited(node, change, false, work).await?;
        let (status, mut body) =
            answer.map_or_else(|| Ok((StatusCode::OK, json!({}))), |answer| row.write_http(&answer))?;
        body["plan"] = json!(plan);
        Ok((status, body))
    })
}

impl<Q, A> Row<Q, A> {
    fn read_http(&self, parameters: &mut Parameters) -> Result<Q, Status> {
        parameters.take_back(&self.about.route.as_ref().ok_or_else(no_route)?.sent_back)?;
        (self.http.as_ref().ok_or_else(no_route)?.request)(parameters)
    }

    fn write_http(&self, answer: &A) -> Result<(StatusCode, Value), Status> {
        let (route, http) = self.about.route.as_ref().zip(self.http.as_ref()).ok_or_else(no_route)?;
        let case = self.cases.iter().position(|test| test(answer)).map_or(0, |place| place + 1);
        let status = StatusCode::from_u16(route.statuses[case].0).expect("a row has statuses of HTTP");
        Ok((status, (http.answer)(answer)))
    }
}

fn no_route() -> Status {
    Status::internal("this operation has no route")
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::plan::{Draft, PlannedLoss, Planner};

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

    impl Planner for Idle {
        type Intent = ();

        fn count_losses(&self, (): (), _: Effect) -> Later<'_, Vec<PlannedLoss>> {
            Box::pin(async { Ok(Vec::new()) })
        }

        fn find_warnings(&self, (): &()) -> Later<'_, Vec<String>> {
            Box::pin(async { Ok(Vec::new()) })
        }

        fn log_losses(&self, _: &[PlannedLoss]) {}
    }

    impl<O: Operation> Prepare<O> for Idle {
        async fn prepare(&self, _: O) -> Result<Draft<'_, (), O::Answer>, Status> {
            Err(Status::unavailable("idle"))
        }
    }

    #[test]
    fn dry_run_of_an_operation_without_a_plan_is_an_unknown_call() {
        let table = Table::<Idle>::default();
        let is_dry_run = |name| table.call(name).map(|(_, is_dry_run)| is_dry_run);
        assert_eq!(
            ["EndSession", "dryRun_EndSession", "Drain", "dryRun_Drain"].map(is_dry_run),
            [Some(false), Some(true), Some(false), None]
        );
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
