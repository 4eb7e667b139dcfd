//! Builds the HTTP response to a publish request from the outcomes of its messages.

use hyper::StatusCode;
use quartet_admin::exchanges::{BatchResults, MessageResult, Published};
use quartet_broker::PublishOutcome;
use quartet_clients::http_publishers::HttpRefusal;
use serde_json::json;
use tonic::{Code, Status};

use super::PublishRoute;
use crate::admin::publish::PublishResult;
use crate::http::answer::Answer;
use crate::http::api::{body, code, status_code};

/// The outcome of publishing one message.
pub(super) type Verdict = Result<Published, Refused>;

pub(super) struct Refused {
    pub(super) why: HttpRefusal,
    /// The error message. It is shown only to the sender, since it may quote the request.
    pub(super) text: String,
}

impl From<HttpRefusal> for Refused {
    fn from(why: HttpRefusal) -> Self {
        Self { why, text: why.text() }
    }
}

impl From<Status> for Refused {
    fn from(status: Status) -> Self {
        let why = match status.code() {
            Code::ResourceExhausted => HttpRefusal::Busy(body::NO_ROOM),
            other => HttpRefusal::Invalid(code(other).as_u16()),
        };
        Self { why, text: status.message().to_owned() }
    }
}

impl Refused {
    pub(super) fn answer(&self) -> Answer {
        Answer::error(status_code(self.why), &self.text)
    }
}

pub(super) fn verdict(result: PublishResult) -> Verdict {
    Err(Refused::from(match result? {
        Some(PublishOutcome::Published(receivers)) => return Ok(Published { repeated: false, receivers }),
        Some(PublishOutcome::Repeated) => return Ok(Published { repeated: true, receivers: None }),
        Some(PublishOutcome::KeyInUse) => HttpRefusal::KeyInUse,
        Some(PublishOutcome::Refused(limit)) => HttpRefusal::Limit(limit),
        Some(PublishOutcome::Denied) => HttpRefusal::Denied,
        Some(PublishOutcome::TooManyKeys) => HttpRefusal::Busy(
            "the keys of the last 10 minutes fill their room (idempotency_key_memory); try again later with the same key",
        ),
        None => HttpRefusal::Unavailable(
            "the message may or may not be published; send it to any node again with the same key",
        ),
    }))
}

pub(super) fn is_new(verdict: &Verdict) -> bool {
    verdict.as_ref().is_ok_and(|published| !published.repeated)
}

pub(super) fn status(verdict: &Verdict) -> u16 {
    verdict.as_ref().map_or_else(|refused| refused.why.status(), |_| 200)
}

pub(super) fn answer(route: PublishRoute, verdicts: Vec<Verdict>) -> Answer {
    match (route, verdicts.as_slice()) {
        (PublishRoute::One, [Ok(published)]) => Answer::json(StatusCode::OK, &json!(published)),
        (PublishRoute::One, [Err(refused)]) => refused.answer(),
        _ => of_batch(verdicts),
    }
}

/// A batch succeeds only if all its messages do, since many programs look at nothing but the status. Otherwise it has the highest status
/// of its messages. That is 429 or 503 if repeating the batch can help.
fn of_batch(verdicts: Vec<Verdict>) -> Answer {
    let refused =
        || verdicts.iter().enumerate().filter_map(|(place, verdict)| Some((place, verdict.as_ref().err()?)));
    let worst = refused().rev().max_by_key(|(_, refused)| refused.why.status());
    let code = worst.map_or(StatusCode::OK, |(_, worst)| status_code(worst.why));
    let error = worst.map(|(place, worst)| {
        format!(
            "{} of {} messages failed; messages[{place}]: {}",
            refused().count(),
            verdicts.len(),
            worst.text
        )
    });
    let result = |verdict: Verdict| MessageResult {
        status: status(&verdict),
        repeated: verdict.as_ref().ok().map(|published| published.repeated),
        receivers: verdict.as_ref().ok().and_then(|published| published.receivers),
        error: verdict.err().map(|refused| refused.text),
    };
    let results = BatchResults { error, results: verdicts.into_iter().map(result).collect() };
    Answer::json_text(code, serde_json::to_string(&results).unwrap_or_default() + "\n")
}
