//! Sends the idempotent requests of long-running commands to any serving node, and fails over to another node on an error.

use std::time::{Duration, Instant};

use quartet_admin::members::Member;
use quartet_admin::{Error, Operation};

use super::target::{Target, ask_first_that_knows};

/// How long a request is repeated after its first failure: enough for a dead node to be noticed, and for several elections.
const PATIENCE: Duration = Duration::from_secs(60);

pub(super) struct AnyMember {
    /// The nodes to try, the current one first. They are discovered at the start, because the command may have been given only the address
    /// of a node that later fails.
    members: Vec<Member>,
}

impl AnyMember {
    pub(super) async fn of(target: &Target) -> anyhow::Result<Self> {
        Ok(Self { members: target.candidates().await? })
    }

    /// The member that gets the next request.
    pub(super) fn current(&self) -> &Member {
        &self.members[0]
    }

    pub(super) async fn ask<O: Operation>(&mut self, request: O) -> anyhow::Result<O::Answer> {
        self.try_ask(request).await.map_err(|error| self.current().describe(error))
    }

    pub(super) async fn try_ask<O: Operation>(&mut self, request: O) -> Result<O::Answer, Error> {
        let mut failed_at = None;
        loop {
            let error = match ask_first_that_knows(&mut self.members, &request).await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            let is_final = matches!(error, Error::Declined(_) | Error::Absent(_) | Error::Older);
            if is_final || failed_at.get_or_insert_with(Instant::now).elapsed() >= PATIENCE {
                return Err(error);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
            self.members.rotate_left(1);
        }
    }
}
