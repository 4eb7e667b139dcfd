//! The steps of each operator's change: it is checked, a plan says what it would cost, and it is committed only if the operator has
//! consented to that plan.
//!
//! ```text
//!   request ─► Prepare ─► Draft ─► Planner ─► Plan ─┬─► a dry run ends here
//!              checks it                            ├─► a loss that needs force is refused
//!                                                   └─► the draft is committed, and the answer carries the plan
//! ```

use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tonic::{Code, Status};

use crate::grpc::Wire;
use crate::row::{Audited, Effect, Row};
use crate::table::{Audit, Forward, Operation};

/// What a change does. Its counts are from the moment before the change
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Plan {
    /// What differs afterwards
    pub differences: Vec<String>,
    /// The stored messages that it deletes or withholds, by cause
    pub losses: Vec<PlannedLoss>,
    /// What it does besides, and the operator may not have meant
    pub warnings: Vec<String>,
}

/// The stored messages that a change costs for one cause. A message counts once for each receiver
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PlannedLoss {
    /// The cause in one word, such as denied or trimmed
    pub cause: String,
    /// How many messages
    pub messages: u64,
    /// false: messages is an upper bound
    pub exact: bool,
    /// Whether they are still there right after the change
    pub can_be_saved: bool,
    /// Whether the change is refused without force
    pub needs_force: bool,
    /// All of that as a sentence, with the largest losers
    pub text: String,
}

/// What the operator allows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct Consent {
    /// Change nothing, and answer only with the plan
    #[serde(default)]
    pub dry_run: bool,
    /// Make the change even if its plan needs force
    #[serde(default)]
    pub force: bool,
}

/// A request whose sender wants to see its plan.
#[derive(Clone, Debug)]
pub struct Planned<O> {
    /// The change.
    pub request: O,
    /// What the operator allows.
    pub consent: Consent,
}

/// The answer to a [`Planned`] request.
#[derive(Debug)]
pub struct Outcome<A> {
    /// What the change does.
    pub plan: Plan,
    /// `None` after a dry run, unless the draft has a preview.
    pub answer: Option<A>,
}

/// A change that has passed its checks. Nothing happens before `commit` is awaited.
pub struct Draft<'a, I, A> {
    /// The plan, still without its losses.
    pub plan: Plan,
    /// What the planner counts the losses of.
    pub intent: I,
    /// The answer to a dry run, if it has more to say than the plan.
    pub preview: Option<A>,
    /// Makes the change.
    pub commit: BoxFuture<'a, Result<A, Status>>,
}

/// A node that can count what a change costs.
pub trait Planner: Forward + Audit {
    /// The node's description of a change.
    type Intent: Send;

    /// Counts the stored messages that a change deletes or withholds.
    fn count_losses(
        &self,
        intent: Self::Intent,
        effect: Effect,
    ) -> BoxFuture<'_, Result<Vec<PlannedLoss>, Status>>;

    /// Says what a change does besides, judged by the state after it.
    fn find_warnings(&self, intent: &Self::Intent) -> BoxFuture<'_, Result<Vec<String>, Status>>;

    /// Logs that a change with these losses is being made.
    fn log_losses(&self, losses: &[PlannedLoss]);
}

/// A node's handler for an operation that has a plan.
pub trait Prepare<O: Operation>: Planner {
    /// Checks the request, and changes nothing.
    fn prepare(
        &self,
        request: O,
    ) -> impl Future<Output = Result<Draft<'_, Self::Intent, O::Answer>, Status>> + Send;

    /// Like `prepare`, for a dry run. Its draft is never committed.
    fn prepare_dry_run(
        &self,
        request: O,
    ) -> impl Future<Output = Result<Draft<'_, Self::Intent, O::Answer>, Status>> + Send {
        self.prepare(request)
    }

    /// The audit record to write if this request fails, because even its failure tells its sender something.
    fn audit_record_for_failure(&self, _request: &O) -> Option<Audited> {
        None
    }
}

impl<'a, I, A: Send + 'a> Draft<'a, I, A> {
    /// Creates a draft. `differences` has a line for each thing that changes.
    pub fn new(
        differences: Vec<String>,
        intent: I,
        commit: impl Future<Output = Result<A, Status>> + Send + 'a,
    ) -> Self {
        Self { plan: Plan { differences, ..Plan::default() }, intent, preview: None, commit: commit.boxed() }
    }

    /// Adds warnings to the plan.
    #[must_use]
    pub fn with_warnings(mut self, texts: impl IntoIterator<Item = String>) -> Self {
        self.plan.warnings.extend(texts);
        self
    }

    /// Adds work that follows a successful commit. The answer has another type then, so a preview is dropped.
    pub fn then<B, F: Future<Output = Result<B, Status>> + Send + 'a>(
        self,
        next: impl FnOnce(A) -> F + Send + 'a,
    ) -> Draft<'a, I, B> {
        Draft {
            plan: self.plan,
            intent: self.intent,
            preview: None,
            commit: self.commit.and_then(next).boxed(),
        }
    }

    /// Converts the answer of a successful commit. A preview is dropped.
    pub fn map<B>(self, answer: impl FnOnce(A) -> B + Send + 'a) -> Draft<'a, I, B> {
        Draft {
            plan: self.plan,
            intent: self.intent,
            preview: None,
            commit: self.commit.map_ok(answer).boxed(),
        }
    }
}

/// The reason to refuse a change with these losses, unless it is forced.
#[must_use]
pub fn reason_to_need_force(losses: &[PlannedLoss]) -> Option<String> {
    let texts = Vec::from_iter(losses.iter().filter(|loss| loss.needs_force).map(|loss| loss.text.as_str()));
    if texts.is_empty() { None } else { Some(texts.join(". And ")) }
}

/// How the refusal of a plan begins.
pub const NOTHING_CHANGED: &str = "nothing is changed";

impl Plan {
    /// What to tell an operator who has not forced this change. `None` if it needs no force.
    #[must_use]
    pub fn refusal_text(&self) -> Option<String> {
        let mut reasons = vec![reason_to_need_force(&self.losses)?];
        reasons.extend(self.losses.iter().filter(|loss| !loss.needs_force).map(|loss| loss.text.clone()));
        reasons.extend_from_slice(&self.warnings);
        let why = reasons.join("; ");
        Some(format!("{NOTHING_CHANGED}, since {why}. To accept that, add --force (over HTTP: ?force=true)"))
    }
}

impl<O: Operation> Planned<O> {
    /// Adds the consent that the request has in fields of its own.
    pub(crate) fn new(request: O, Consent { dry_run, force }: Consent) -> Self {
        let own = (O::row().consent)(&request);
        Self { request, consent: Consent { dry_run: dry_run || own.dry_run, force: force || own.force } }
    }

    pub(crate) async fn run<N: Prepare<O>>(self, node: &N) -> Result<Outcome<O::Answer>, Status> {
        if self.consent.dry_run {
            let Draft { plan, intent, preview, commit: _ } = node.prepare_dry_run(self.request).await?;
            return Ok(Outcome { plan: Self::complete_plan(node, plan, intent).await?, answer: preview });
        }
        let attempt = node.audit_record_for_failure(&self.request);
        let outcome = self.plan_and_commit(node).await;
        // Forbidden requests have records of their own, which are limited.
        if outcome.as_ref().is_err_and(|status| status.code() != Code::PermissionDenied)
            && let Some(attempt) = attempt
            && let Some(number) = node.record(attempt, false).await
        {
            node.record_failure(number).await;
        }
        outcome
    }

    /// Adds the warnings and the losses of a change to the plan of its draft.
    async fn complete_plan<N: Planner>(node: &N, mut plan: Plan, intent: N::Intent) -> Result<Plan, Status> {
        let warnings = node.find_warnings(&intent);
        plan.warnings.extend(warnings.await?);
        plan.losses = node.count_losses(intent, O::row().about.effect).await?;
        Ok(plan)
    }

    async fn plan_and_commit<N: Prepare<O>>(self, node: &N) -> Result<Outcome<O::Answer>, Status> {
        let Draft { plan, intent, preview: _, commit } = node.prepare(self.request).await?;
        let plan = Self::complete_plan(node, plan, intent).await?;
        if !self.consent.force
            && let Some(refusal) = plan.refusal_text()
        {
            return Err(Status::failed_precondition(refusal));
        }
        node.log_losses(&plan.losses);
        Ok(Outcome { plan, answer: Some(commit.await?) })
    }
}

impl<O: Operation> Operation for Planned<O> {
    type Answer = Outcome<O::Answer>;

    fn row() -> Row<Self, Self::Answer> {
        Row {
            about: O::row().about,
            wire: Wire::planned(),
            http: None,
            cases: Vec::new(),
            audit: |it| if it.consent.dry_run { None } else { (O::row().audit)(&it.request) },
            consent: |it| it.consent,
        }
    }

    fn is_dry_run(&self) -> bool {
        self.consent.dry_run
    }
}
