//! Stages the next rights of users, and cleans up after a run of `quartet apply`. One run has the stage at a time.

use std::time::Duration;

use quartet_admin::Perform;
use quartet_admin::resources::{Applied, Attempt, FinishRun, NextRights, Run, StageUsers};
use quartet_admin::users::Done;
use quartet_broker::Bar;
use quartet_broker::{AnnotationKind, Broker, MAX_EDITS, RegistryChange, RejectReason, StagedUser};
use tokio::time::{Instant, sleep};
use tonic::Status;

use crate::admin::service::{Service, refused};

/// Another run counts as interrupted if it changes no user for this long. Its slowest request hashes passwords for a few seconds.
const SILENCE: Duration = Duration::from_secs(10);

/// The longest wait for another run. It is below the timeout of the request.
const LONGEST_WAIT: Duration = Duration::from_secs(40);

const POLL: Duration = Duration::from_millis(50);

pub(super) fn name_of(Run { owner, number }: &Run) -> Box<str> {
    format!("{owner} {number}").into()
}

impl Perform<StageUsers> for Service {
    async fn perform(&self, StageUsers { run, users }: StageUsers) -> Result<Attempt, Status> {
        if users.len() > MAX_EDITS {
            return Err(Status::out_of_range(format!("one request takes {MAX_EDITS} users")));
        }
        self.check_ready_and_commit_noop(&run.owner).await?;
        self.outwait(|other| *other != *name_of(&run)).await?;
        let staged = |NextRights { name, groups, is_barred, loses_secret }| {
            let bar = match (is_barred, loses_secret) {
                (true, _) => Bar::Whole,
                (_, true) => Bar::Secret,
                _ => Bar::None,
            };
            (name.into(), StagedUser { groups: groups.into_iter().collect(), bar })
        };
        match self
            .commit(None, RegistryChange::Stage(name_of(&run), users.into_iter().map(staged).collect()))
            .await?
            .outcome
        {
            Ok(_) => Ok(Attempt::Made(Applied { warnings: Vec::new() })),
            Err(unchanged) if unchanged.why == RejectReason::Exists => Ok(Attempt::Overtaken),
            Err(_) => Err(refused("the file changes too many users at once; divide it")),
        }
    }
}

impl Perform<FinishRun> for Service {
    async fn perform(&self, FinishRun { run }: FinishRun) -> Result<Done, Status> {
        self.unstage(&name_of(&run)).await?;
        self.outwait(|other| other.split(' ').next() == Some(&run.owner)).await?;
        let mut next = Some(String::new());
        while let Some(from) = next {
            let (without_sessions, rest) = self.replica().read(|broker| {
                let mut pruned = broker.registry().annotated(AnnotationKind::PrunedUser, &from);
                let page =
                    pruned.by_ref().take(MAX_EDITS).filter(|name| broker.inspect().sessions_of(name).0 == 0);
                (
                    Vec::from_iter(page.map(|name| AnnotationKind::PrunedUser.of(name))),
                    pruned.next().map(str::to_owned),
                )
            });
            self.annotate(without_sessions, None).await?;
            next = rest;
        }
        Ok(Done {})
    }
}

impl Service {
    /// Waits while such a run has the stage, and takes the stage from it if it seems interrupted.
    async fn outwait(&self, is_meant: impl Fn(&str) -> bool) -> Result<(), Status> {
        let look = |broker: &Broker| {
            let first = broker.registry().annotated(AnnotationKind::StagedUser, "").next().map(str::to_owned);
            let last_record = broker.registry().audit().before(u64::MAX).next().map(|record| record.number);
            Some((broker.staging_run().filter(|run| is_meant(run))?.to_owned(), (first, last_record)))
        };
        let (began, mut last, mut changed) = (Instant::now(), None, Instant::now());
        while let Some((run, progress)) = self.replica().read(look) {
            if last.replace(progress.clone()) != Some(progress) {
                changed = Instant::now();
            }
            if changed.elapsed() > SILENCE || began.elapsed() > LONGEST_WAIT {
                return self.unstage(&run).await;
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    async fn unstage(&self, run: &str) -> Result<(), Status> {
        while self.replica().read(|broker| broker.staging_run() == Some(run)) {
            self.commit(None, RegistryChange::Unstage(run.into())).await?;
        }
        Ok(())
    }
}
