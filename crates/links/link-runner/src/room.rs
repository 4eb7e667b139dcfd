//! Waits for room in this cluster after a relay was blocked: in line with all other publishers, or on a timer where there is no line.

use std::time::Duration;

use quartet_broker::{Credit, Limit, MessageOutline, ServerPacket};
use quartet_link::SessionEvent;
use quartet_link::mqtt::BridgeCommand;
use tokio::time::{sleep, timeout};

use crate::{LinkLost, LinkProgress, LinkSession};

/// A shorter wait is only back-pressure, and does not change the link's state.
pub(crate) const REPORT_AFTER: Duration = Duration::from_secs(1);

/// The pause between tries doubles from the first to the longest. Each try writes a payload to the log.
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

/// Why a step was not applied.
pub(crate) struct Blocked {
    pub(crate) limit: Limit,
    /// The message with which the link can wait in line. There is no line for dead letters, for what can never fit, or before cluster
    /// version 9.
    pub(crate) message: Option<MessageOutline>,
    /// Whether the link waits for the same room already.
    pub(crate) is_awaited: bool,
}

/// Decides when a link tries again, and with how many steps.
pub(crate) struct Turns {
    size: usize,
    /// The tries in a row in which no step was applied.
    fruitless: u32,
    is_reported: bool,
}

impl Default for Turns {
    fn default() -> Self {
        Self { size: usize::MAX, fruitless: 0, is_reported: false }
    }
}

impl Turns {
    /// The most steps of the next try. After a wait it doubles with each try that gets in, so that few payloads are written in vain.
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    /// Call this after each try, with the number of steps that were applied. Returns when the next try is due.
    pub(crate) async fn wait_after_try(
        &mut self,
        session: &mut dyn LinkSession,
        progress: &LinkProgress,
        applied: usize,
        blocked: Option<Blocked>,
    ) -> Result<(), LinkLost> {
        self.fruitless = if applied > 0 { 0 } else { self.fruitless.saturating_add(1) };
        if applied > 0 && std::mem::take(&mut self.is_reported) {
            progress.stalled(None);
        }
        let Some(Blocked { limit, message, is_awaited: _ }) = blocked else {
            self.size = self.size.saturating_mul(2);
            return Ok(());
        };
        self.size = 1;
        // If the last call has come to nothing, the next may come at once and do the same.
        if message.is_none() || self.fruitless > 2 {
            self.report(progress, limit);
            sleep(LONGEST_PAUSE.min(FIRST_PAUSE * (1 << self.fruitless.saturating_sub(1).min(5)))).await;
        }
        if message.is_none() {
            return Ok(());
        }
        // Such a link acknowledges nothing meanwhile, so it can be part of a circle of waits.
        session.propose(vec![BridgeCommand::AwaitRoom { next: message, is_stalled: true }]).await;
        let credit = match timeout(REPORT_AFTER, receive_call(session)).await {
            Ok(credit) => credit?,
            Err(_) => {
                self.report(progress, limit);
                receive_call(session).await?
            }
        };
        self.size = if self.fruitless > 1 { 1 } else { steps_of(credit) };
        Ok(())
    }

    fn report(&mut self, progress: &LinkProgress, limit: Limit) {
        self.is_reported = true;
        progress.stalled(Some(&no_room(limit)));
    }
}

/// How many steps a call allows.
pub(crate) fn steps_of(credit: Credit) -> usize {
    usize::try_from(credit.messages).unwrap_or(usize::MAX).max(1)
}

async fn receive_call(session: &mut dyn LinkSession) -> Result<Credit, LinkLost> {
    loop {
        for event in session.receive_answers().await? {
            if let SessionEvent::Answer(ServerPacket::Room(credit)) = event {
                return Ok(credit);
            }
        }
    }
}

pub(crate) fn no_room(limit: Limit) -> String {
    let remedy = match limit {
        Limit::Retained | Limit::UserRetained => {
            "raise the settings maximum_retained_…, or remove retained messages"
        }
        Limit::TenantRetained => "raise the tenant's quota, or remove retained messages",
        _ => "see quartet backlog show",
    };
    format!("this cluster has no room for the link's next message (the limit {}); {remedy}", limit.name())
}
