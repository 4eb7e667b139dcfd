//! Puts requests that a token was not allowed to make into the audit trail.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quartet_admin::Audit;

use crate::admin::Service;

/// The minimum time between two audit records of one token's forbidden requests, so that it cannot flood the audit trail.
const INTERVAL: Duration = Duration::from_secs(600);

/// When a forbidden request was last written to the audit trail, by operator name.
#[derive(Default)]
pub(super) struct ForbiddenRequests(Mutex<HashMap<String, Instant>>);

impl ForbiddenRequests {
    pub(super) async fn record(&self, admin: &Service, who: &str, request: String) {
        tracing::warn!(who, request, "a token lacks the permission for this request");
        if self.is_due(who)
            && let Some(number) = admin.record(("forbidden", request), false).await
        {
            admin.record_failure(number).await;
        }
    }

    fn is_due(&self, who: &str) -> bool {
        let (mut last, now) = (self.0.lock(), Instant::now());
        last.retain(|_, at| now - *at < INTERVAL);
        *last.entry(who.to_owned()).or_insert(now) == now
    }
}
