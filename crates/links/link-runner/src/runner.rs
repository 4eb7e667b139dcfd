//! The runner: the task that connects a link to its target, and tries again with backoff after each failure.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quartet_broker::{
    Direction, ISOLATION_NOTE, LINK_WINDOW_BYTES, RelaySource, SEARCH_WINDOW, SLOW_NOTE, VERSION_NOTE,
};
use quartet_egress::proxy::Proxies;
use quartet_link::mqtt::BridgeHistory;
use quartet_link::{BatchHistory, LinkPlan, TargetPlan, note, read_note};

use crate::batches::lines;
use crate::error::{Failure, SecretError};
use crate::http::{HttpTarget, TakenRequests};
use crate::kafka::{KafkaTarget, NotesAtOnce};
use crate::postgres::PostgresTarget;
use crate::session::noted;
use crate::{
    HostOrder, LinkLost, LinkProgress, LinkSession, RunnerState, batches, kafka, local, losses, mqtt,
};

const FIRST_WAIT: Duration = Duration::from_millis(100);
/// The time for a failed attempt's last acknowledgements to reach the log. If the command that takes the link again overtook them, their
/// messages would be resent.
const LAST_ANSWERS: Duration = Duration::from_millis(50);
/// The maximum backoff between attempts. It is short, so that a recovered target is used again soon.
const LONGEST_WAIT: Duration = Duration::from_secs(10);
/// A runner that fails for this long leaves the link to another node, which may reach the target.
const HAND_OVER_AFTER: Duration = Duration::from_secs(60);

/// The default of `--patience`: how long messages wait for a target with temporary errors. It outlasts a deployment, or a transaction that
/// somebody has left open during a break.
const USUAL_PATIENCE: Duration = Duration::from_mins(15);

/// The key of the note that says how far the search for a good message has come.
const SEARCH_NOTE: &str = "search";

/// The secrets of a node. They are read at each attempt, so a new password needs no restart.
pub trait Secrets: Send + Sync {
    /// The text of a secret.
    ///
    /// # Errors
    /// The secret is missing or unusable. The error says where the node has looked for it.
    fn read(&self, name: &str) -> Result<String, SecretError>;
}

/// Runs one link on this node.
pub struct Runner {
    /// The link's name.
    pub name: String,
    /// The name under which the target stores the link's position. It is unique across links and clusters.
    pub stream: String,
    /// The link's validated definition.
    pub plan: LinkPlan,
    /// The node's secrets.
    pub secrets: Arc<dyn Secrets>,
    /// The node's forward proxies. Only links to HTTP servers use them.
    pub proxies: Proxies,
    /// The largest packet that the node takes from another broker.
    pub maximum_packet_size: u32,
    /// Where the runner reports its state and counts.
    pub progress: Arc<LinkProgress>,
    /// Which host the link tries first.
    pub hosts: HostOrder,
}

/// The retry state that is kept from one connection attempt to the next.
#[derive(Default)]
struct History {
    batches: BatchHistory,
    bridge: BridgeHistory,
    last_write: mqtt::LastWrite,
    requests: TakenRequests,
    notes: NotesAtOnce,
}

impl History {
    /// While this changes, the link stays on this node, because another node would begin that work anew.
    fn effort(&self) -> (u64, u64) {
        (self.batches.waits(), self.bridge.searched())
    }
}

impl Runner {
    /// Runs a link that this node holds. Returns `Ok` if another node should try.
    ///
    /// # Errors
    /// [`LinkLost`] if this runner no longer owns the link.
    pub async fn run(&self, session: &mut dyn LinkSession) -> Result<(), LinkLost> {
        if self.plan.isolates_tenants || noted(session, &ISOLATION_NOTE).is_some() {
            losses::commit(
                self,
                session,
                None,
                vec![RelaySource::Note(ISOLATION_NOTE.note(&self.plan.isolation()))],
            )
            .await?;
        }
        self.keep_trying(session).await
    }

    /// Runs a side queue of the link, like [`run`](Self::run).
    ///
    /// # Errors
    /// [`LinkLost`] if this runner no longer owns the side queue.
    pub async fn run_side_queue(mut self, session: &mut dyn LinkSession) -> Result<(), LinkLost> {
        self.plan.isolates_tenants = false;
        match self.plan.isolation().direction {
            Direction::Out => self.keep_trying(session).await,
            Direction::Within | Direction::In => local::publish_side_queue(&self, session).await,
        }
    }

    /// Brings a side queue under its tenant's quota, because its target is no longer merely slow.
    pub(crate) async fn note_failure(&self, session: &mut dyn LinkSession) -> Result<(), LinkLost> {
        losses::commit(self, session, None, vec![RelaySource::Note(SLOW_NOTE.deletion())]).await
    }

    async fn keep_trying(&self, session: &mut dyn LinkSession) -> Result<(), LinkLost> {
        let usual = if noted(session, &VERSION_NOTE).is_none() { Duration::ZERO } else { USUAL_PATIENCE };
        let mark = read_note(&session.note(SEARCH_NOTE)).unwrap_or_default();
        let mut batches = BatchHistory::new(self.plan.patience.unwrap_or(usual), mark);
        batches.has_only_batch_keys = self.plan.has_only_batch_keys();
        batches.never_regroups = self.plan.patience.is_none();
        if let Some(last) = lines::open_batch(self, session)? {
            batches.repeat_until(last);
        }
        let (mut wait, mut worked_at, mut history) =
            (FIRST_WAIT, Instant::now(), History { batches, ..History::default() });
        let mut of_others = None;
        while worked_at.elapsed() < HAND_OVER_AFTER {
            let (held_at, before, began) = (session.view()?.taken_at, self.progress.report(), Instant::now());
            let (advances, effort, mark) =
                (history.batches.advances(), history.effort(), history.batches.mark());
            let Err(failure) = self.attempt(session, &mut history).await;
            if matches!(failure, Failure::Lost) {
                return Err(LinkLost);
            }
            let after = self.progress.report();
            if after.carried + after.refused > before.carried + before.refused
                || history.batches.advances() > advances
                || (after.state == RunnerState::Running && began.elapsed() > LONGEST_WAIT)
            {
                (wait, worked_at) = (FIRST_WAIT, Instant::now());
            }
            if session.view()?.taken_at != held_at {
                tokio::time::sleep(LAST_ANSWERS).await;
                session.take(0).await?;
            }
            if history.batches.mark() != mark {
                losses::commit(
                    self,
                    session,
                    None,
                    vec![RelaySource::Note(note(SEARCH_NOTE, &history.batches.mark()))],
                )
                .await?;
            }
            self.note_failure(session).await?;
            self.progress.failed(&format!("{}: {failure}", self.plan.url.host_list()));
            tokio::time::sleep(wait.mul_f64(rand::random_range(0.75..=1.0)).max(failure.retry_after())).await;
            let now = self.progress.carried_for_others();
            history.batches.has_seen_success = of_others.replace(now).is_some_and(|before| now > before);
            if history.effort() != effort {
                worked_at = Instant::now();
            }
            wait = (wait * 2).min(LONGEST_WAIT);
        }
        Ok(())
    }

    async fn attempt(
        &self,
        session: &mut dyn LinkSession,
        history: &mut History,
    ) -> Result<Infallible, Failure> {
        match &self.plan.target {
            TargetPlan::Postgres(plan) => {
                let target =
                    PostgresTarget::open(self, plan, session.view()?.taken_at.0.cast_signed()).await?;
                batches::carry(self, session, target, &mut history.batches).await
            }
            TargetPlan::Kafka(plan) => {
                let target = KafkaTarget::open(self, plan, history.notes.clone()).await?;
                batches::carry(self, session, target, &mut history.batches).await
            }
            TargetPlan::Http(plan) => {
                batches::carry(
                    self,
                    session,
                    HttpTarget::open(self, plan, &mut history.requests).await?,
                    &mut history.batches,
                )
                .await
            }
            TargetPlan::Mqtt(plan) => {
                mqtt::carry(self, plan, session, &mut history.bridge, &mut history.last_write).await
            }
            TargetPlan::Local(plan) => local::carry(self, plan, session).await,
            TargetPlan::FromKafka(plan) => kafka::source::carry(self, plan, session).await,
        }
    }

    /// The number of unacknowledged messages that the next attempt allows. It is `SEARCH_WINDOW` if rejected messages have filled the
    /// `usual` window, so that no later message could test the target. Side queues keep their window, because many may fail at once.
    pub(crate) fn window(
        &self,
        session: &dyn LinkSession,
        usual: u16,
        wants_later: bool,
    ) -> Result<u16, LinkLost> {
        let view = session.view()?;
        let needs_room = view.queued + view.unread > 0
            || view.inflight > usual.into()
            || view.waiting_bytes > LINK_WINDOW_BYTES;
        Ok(if wants_later && needs_room && !self.progress.is_side_queue() { SEARCH_WINDOW } else { usual })
    }

    /// Reads an optional secret. Returns `None` if `name` is `None`.
    pub(crate) fn secret(&self, name: &Option<String>) -> Result<Option<String>, SecretError> {
        name.as_deref().map(|name| self.secrets.read(name)).transpose()
    }

    pub(crate) fn password(&self) -> Result<Option<String>, SecretError> {
        self.secret(&self.plan.definition.password_secret)
    }
}
