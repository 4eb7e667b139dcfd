//! Lists, retries and deletes the jobs of a work queue.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use quartet_admin::Perform;
use quartet_admin::plan::{Draft, Prepare};
use quartet_admin::sessions::page_size;
use quartet_admin::work_queues::{ChangedJobs, Job, Jobs, ListJobs, PurgeJobs, RetryJobs};
use quartet_broker::Intent;
use quartet_broker::{
    Broker, CollectorKind, Delivery, JobAction, JobChange, JobKey, JobList, JobSearch, JobView, LinkChange,
    LinkView, LogIndex, Mark, Message, QUEUE_PREFIX, Stage, Timestamp, Undelivered, WorkQueue,
    link_client_id,
};
use tonic::Status;

use super::collectors::not_found;
use super::links::commit;
use super::plan::Prepared;
use super::scan::in_turn;
use super::service::{Service, refused};
use super::viewer::Viewer;
use crate::stalls::{JobId, cut, key_of};

/// The maximum number of job ids in one request. Each may cost a disk read.
const MAXIMUM_IDS: usize = 100;

/// The maximum number of jobs that one log entry retries. Applying that many takes about a millisecond.
const IN_AN_ENTRY: usize = 2000;

/// After this time, a request that lists or retries jobs returns a partial result.
const PATIENCE: Duration = Duration::from_secs(2);

/// The applied log index and the work queue's link record, as read before a change. They are used to detect concurrent changes.
type Seen = (LogIndex, Option<LinkView>);

impl Perform<ListJobs> for Service {
    async fn perform(
        &self,
        ListJobs { name, failed, in_doubt, from, limit }: ListJobs,
    ) -> Result<Jobs, Status> {
        let (key, most) = (self.of_queue(&name, |queue| queue.rules.key)?, page_size(limit));
        let from = match (from.as_str(), failed, in_doubt) {
            (_, true, true) => {
                return Err(Status::invalid_argument(
                    "ask for failed jobs or for jobs in doubt, not for both",
                ));
            }
            ("", false, false) => JobId::Current(0),
            ("", true, _) => JobId::Listed(JobList::Failed, 0),
            ("", _, true) => JobId::Listed(JobList::InDoubt, 0),
            _ => job_id(&from)?,
        };
        let (current, list, place) = match from {
            JobId::Current(first) => {
                (self.current_jobs(&name, move |number| number >= first, most + 1).await?, JobList::Failed, 0)
            }
            JobId::Listed(list, place) => (Vec::new(), list, place),
            JobId::Waiting(_) => (Vec::new(), JobList::Failed, u64::MAX),
        };
        let listed = self.read_listed(&name, list, place..u64::MAX, most + 1 - current.len()).await?;
        let mut waiting = Vec::new();
        if !failed && list == JobList::Failed {
            let place = if let JobId::Waiting(place) = from { place } else { 0 };
            waiting = self.waiting_jobs(&name, place, most + 1 - current.len() - listed.len()).await?;
        }
        let holders = self.replica().read(|broker| {
            Vec::from_iter(listed.iter().map(|(_, job)| broker.inspect().worker_in_doubt(job)))
        });
        let listed = listed.into_iter().zip(holders).map(move |((place, job), holder)| {
            let (stage, attempts) = match job.mark {
                Mark::Failed(_, attempts, failure) => (Stage::Dead(failure), attempts),
                _ => (Stage::Ready, 0),
            };
            (JobId::Listed(list, place), JobView { job, stage, attempts, holder, later_jobs: 0 })
        });
        let all = current.into_iter().map(|view| (JobId::of(&view), view)).chain(listed).chain(waiting);
        let (replica, viewer) = (self.replica().clone(), Viewer::of_request(self.replica()));
        // As for a worker, a rule can deny the queue by its name.
        let hides_all = viewer.is_denied(&format!("{QUEUE_PREFIX}{name}"));
        in_turn(move || {
            let is_hidden = |message: &Message| hides_all || viewer.hides_payload(message.topic.as_str());
            let (now, began, mut jobs) = (replica.time(), Instant::now(), Vec::new());
            for (at, (id, view)) in all.enumerate() {
                if at == most || at > 0 && began.elapsed() > PATIENCE {
                    return Jobs { jobs, next: Some(id.to_string()) };
                }
                // A job that has ended meanwhile is left out.
                jobs.extend(
                    replica
                        .message(view.job.handle)
                        .map(|message| shown(id, &view, &message, key, now, is_hidden(&message))),
                );
            }
            Jobs { jobs, next: None }
        })
        .await
    }
}

impl Perform<RetryJobs> for Service {
    async fn perform(&self, RetryJobs { name, body }: RetryJobs) -> Result<ChangedJobs, Status> {
        match (body.ids.is_empty(), body.failed, body.in_doubt, body.all) {
            (false, false, false, false) => {
                self.change_named(name, &body.ids, JobAction::Retry).await?.commit.await
            }
            (true, true, false, false) => self.retry_list(&name, JobList::Failed).await,
            (true, false, true, false) => self.retry_list(&name, JobList::InDoubt).await,
            _ => {
                Err(Status::invalid_argument("say which jobs to repeat: either ids, or failed, or in_doubt"))
            }
        }
    }
}

impl Prepare<PurgeJobs> for Service {
    async fn prepare(&self, PurgeJobs { name, body }: PurgeJobs) -> Prepared<'_, ChangedJobs> {
        let change = match (body.ids.is_empty(), body.failed, body.in_doubt, body.all) {
            (false, false, false, false) => {
                return self.change_named(name, &body.ids, JobAction::Purge).await;
            }
            (true, true, false, false) => JobChange::PurgeFailed,
            (true, false, true, false) => return self.purge_in_doubt(name),
            (true, false, false, true) => JobChange::PurgeAll,
            _ => {
                return Err(Status::invalid_argument(
                    "say which jobs to delete: either ids, or failed, or all, or in_doubt",
                ));
            }
        };
        let seen = self.see(&name)?;
        Ok(Draft::new(Vec::new(), intent(&name, [change.clone()]), async move {
            let removed = |broker: &Broker| {
                let session = link_client_id(&CollectorKind::Queue.internal_link_name(&name))
                    .and_then(|id| broker.inspect().session(id.as_str()));
                session.map_or(0, |session| session.undelivered.of(Undelivered::Removed))
            };
            let before = self.replica().read(removed);
            self.change_jobs(&name, seen, change).await?;
            Ok(ChangedJobs { jobs: self.replica().read(removed).saturating_sub(before), left: 0 })
        }))
    }
}

impl Service {
    /// Up to `limit` jobs that are each the first of their key, and whose message number `is_wanted`. The oldest come first.
    async fn current_jobs(
        &self,
        name: &str,
        is_wanted: impl Fn(u64) -> bool + Send + 'static,
        limit: usize,
    ) -> Result<Vec<JobView>, Status> {
        let replica = self.replica().clone();
        let name = name.to_owned();
        in_turn(move || {
            let mut search = JobSearch::new(is_wanted, limit);
            replica.read_in_steps(|broker| search.step(broker.inspect(), &name))
        })
        .await
    }

    /// Up to `most` jobs that are not sorted by their keys yet, from the position `from` on.
    async fn waiting_jobs(
        &self,
        name: &str,
        from: u64,
        most: usize,
    ) -> Result<Vec<(JobId, JobView)>, Status> {
        let Some(id) = link_client_id(&CollectorKind::Queue.internal_link_name(name)) else {
            return Ok(Vec::new());
        };
        let jobs = super::queue_items::read(self.replica(), id.as_str(), from, most).await?.items;
        let view = |job| JobView { job, stage: Stage::Ready, attempts: 0, holder: None, later_jobs: 0 };
        Ok(jobs.into_iter().map(|(place, job)| (JobId::Waiting(place), view(job))).collect())
    }

    fn of_queue<R>(&self, name: &str, read: impl FnOnce(&WorkQueue) -> R) -> Result<R, Status> {
        self.replica()
            .read(|broker| broker.receivers().work_queue(name).map(read))
            .ok_or_else(|| not_found(CollectorKind::Queue, name))
    }

    /// Reads the work queue's current version for `change_jobs`, which succeeds only if no operator has changed the queue since.
    fn see(&self, name: &str) -> Result<Seen, Status> {
        self.check_serving()?;
        self.of_queue(name, |_| ())?;
        Ok(self.replica().read(|broker| {
            (broker.index(), broker.inspect().link(&CollectorKind::Queue.internal_link_name(name)))
        }))
    }

    async fn change_jobs(&self, name: &str, (read_at, link): Seen, change: JobChange) -> Result<(), Status> {
        let change = LinkChange::Jobs(rand::random::<u64>().max(1), change);
        commit(self.replica(), &CollectorKind::Queue.internal_link_name(name), read_at, link.as_ref(), change)
            .await
    }

    /// Returns the end position of the queue's list of failed or in-doubt jobs, and the number of jobs in that list.
    fn extent(&self, name: &str, list: JobList) -> Result<(u64, u64), Status> {
        self.of_queue(name, |queue| {
            queue.list(list).map_or((0, 0), |listed| (listed.end, listed.message_count()))
        })
    }

    /// Deletes all in-doubt jobs of a queue. If there are none it proposes nothing, because the cluster may be too old to know the command.
    fn purge_in_doubt(&self, name: String) -> Prepared<'_, ChangedJobs> {
        let (seen, (_, jobs)) = (self.see(&name)?, self.extent(&name, JobList::InDoubt)?);
        Ok(Draft::new(Vec::new(), intent(&name, [JobChange::PurgeInDoubt]), async move {
            if jobs > 0 {
                self.change_jobs(&name, seen, JobChange::PurgeInDoubt).await?;
            }
            Ok(ChangedJobs { jobs, left: 0 })
        }))
    }

    /// Reads up to `most` failed or in-doubt jobs whose positions in `list` are within `places`.
    async fn read_listed(
        &self,
        name: &str,
        list: JobList,
        mut places: std::ops::Range<u64>,
        most: usize,
    ) -> Result<Vec<(u64, Delivery)>, Status> {
        let mut jobs = Vec::new();
        while jobs.len() < most
            && let Some(request) = self.replica().read(|broker| {
                broker.inspect().listed_jobs(name, list, places.start, (most - jobs.len()) as u64)
            })
            && request.from < places.end
        {
            let items = self.replica().read_items(request).await.map_err(refused)?;
            places.start = request.from + if items.is_empty() { request.count } else { items.len() as u64 };
            jobs.extend((request.from..places.end).zip(items));
        }
        Ok(jobs)
    }

    /// Retries the jobs that are in `list` now. A job that returns to the list in the meantime is not retried a second time.
    async fn retry_list(&self, name: &str, list: JobList) -> Result<ChangedJobs, Status> {
        let (end, all) = self.extent(name, list)?;
        let (began, mut jobs) = (Instant::now(), 0);
        while began.elapsed() < PATIENCE {
            let (seen, next) = (self.see(name)?, self.read_listed(name, list, 0..end, IN_AN_ENTRY).await?);
            if next.is_empty() {
                return Ok(ChangedJobs { jobs, left: 0 });
            }
            jobs += next.len() as u64;
            self.change_jobs(name, seen, change_of(list, JobAction::Retry, next)).await?;
        }
        Ok(ChangedJobs { jobs, left: all.saturating_sub(jobs) })
    }

    /// Retries or deletes the jobs with these ids. Changes nothing if one of them is missing, or is held by a connected worker.
    async fn change_named(
        &self,
        queue: String,
        ids: &[String],
        action: JobAction,
    ) -> Prepared<'_, ChangedJobs> {
        let name = queue.as_str();
        if ids.len() > MAXIMUM_IDS {
            return Err(Status::invalid_argument(format!(
                "one request names {MAXIMUM_IDS} jobs at most; send several"
            )));
        }
        let ids = ids.iter().map(|id| job_id(id)).collect::<Result<BTreeSet<_>, _>>()?;
        let (seen, mut listed, mut numbers) = (self.see(name)?, BTreeMap::<_, Vec<_>>::new(), Vec::new());
        let wanted = ids.clone();
        let current = self
            .current_jobs(name, move |number| wanted.contains(&JobId::Current(number)), MAXIMUM_IDS)
            .await?;
        for id in &ids {
            let missing = || {
                Status::not_found(format!(
                    "the queue has no {id}, and nothing is changed; see quartet queue jobs {name}"
                ))
            };
            match *id {
                JobId::Waiting(_) => {
                    return Err(refused(format!(
                        "the queue has not begun {id}, and nothing is changed; such jobs can only be deleted all together"
                    )));
                }
                JobId::Listed(list, place) => listed.entry(list).or_default().push(
                    self.read_listed(name, list, place..place.saturating_add(1), 1)
                        .await?
                        .pop()
                        .ok_or_else(missing)?,
                ),
                JobId::Current(number) => {
                    match current.iter().find(|view| JobId::of(view) == *id).ok_or_else(missing)? {
                        JobView { stage: Stage::Open(open), holder: Some((worker, true)), .. }
                            if !open.is_resumed =>
                        {
                            return Err(refused(format!(
                                "the connected worker {:?} has {id}, and nothing is changed; stop that worker first",
                                cut(worker.as_str())
                            )));
                        }
                        _ => numbers.push(number),
                    }
                }
            }
        }
        let listed = listed.into_iter().map(|(list, jobs)| change_of(list, action, jobs));
        let changes = Vec::from_iter(
            listed.chain((!numbers.is_empty()).then_some(JobChange::Current(action, numbers))),
        );
        Ok(Draft::new(Vec::new(), intent(name, changes.clone()), async move {
            self.commit_named(&queue, seen, &ids, changes).await
        }))
    }

    async fn commit_named(
        &self,
        name: &str,
        mut seen: Seen,
        ids: &BTreeSet<JobId>,
        changes: Vec<JobChange>,
    ) -> Result<ChangedJobs, Status> {
        for change in changes {
            self.change_jobs(name, seen, change).await?;
            seen = self.see(name)?;
        }
        let left = self.of_queue(name, |queue| {
            let is_there = |id: &&JobId| matches!(**id, JobId::Listed(list, place) if queue.list(list).is_some_and(|listed| listed.contains(place)));
            ids.iter().filter(is_there).count()
        })?;
        if left > 0 {
            return Err(refused(format!(
                "{left} of these jobs are unchanged, since their list has too many gaps; take the oldest ones first"
            )));
        }
        Ok(ChangedJobs { jobs: ids.len() as u64, left: 0 })
    }
}

fn intent(queue: &str, changes: impl IntoIterator<Item = JobChange>) -> Intent {
    let links = changes
        .into_iter()
        .map(|change| (CollectorKind::Queue.internal_link_name(queue), LinkChange::Jobs(0, change)));
    Intent { links: links.collect(), ..Intent::default() }
}

fn change_of(list: JobList, action: JobAction, jobs: Vec<(u64, Delivery)>) -> JobChange {
    match list {
        JobList::Failed => JobChange::Failed(action, jobs),
        JobList::InDoubt => JobChange::InDoubt(action, jobs),
    }
}

fn job_id(text: &str) -> Result<JobId, Status> {
    JobId::parse(text).ok_or_else(|| {
        Status::invalid_argument(format!(
            "{:?} is no id of a job; write job-N, failed-N or doubt-N, as quartet queue jobs shows it",
            cut(text)
        ))
    })
}

fn shown(id: JobId, view: &JobView, message: &Message, key: JobKey, now: Timestamp, is_hidden: bool) -> Job {
    let (state, reason) = match view.stage {
        _ if matches!(id, JobId::Listed(JobList::InDoubt, _)) => ("in-doubt", None),
        _ if matches!(id, JobId::Waiting(_)) => ("waiting", None),
        Stage::Ready => ("ready", None),
        Stage::Open(_) => ("open", None),
        Stage::Paused(_) => ("paused", None),
        Stage::Withheld(_) => ("denied", None),
        Stage::Dead(failure) => ("failed", Some(failure.name().to_owned())),
    };
    Job {
        id: id.to_string(),
        state: state.to_owned(),
        reason,
        failed_attempts: view.attempts,
        topic: cut(message.topic.as_str()),
        key: key_of(key, message),
        worker: view.holder.as_ref().map(|(worker, _)| cut(worker.as_str())),
        worker_connected: matches!(view.holder, Some((_, true))),
        behind: view.later_jobs,
        age_milliseconds: now.0.saturating_sub(view.job.link_time.0),
        payload_bytes: message.payload.len() as u64,
        payload: str::from_utf8(&message.payload).ok().filter(|_| !is_hidden).map(cut),
    }
}
