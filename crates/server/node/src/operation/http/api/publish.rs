//! `POST /api/v1/publish`.

use hyper::body::Incoming;
use hyper::header::HeaderValue;
use hyper::{Request, StatusCode};
use quartet_admin::exchanges::Published;
use quartet_broker::PublishOutcome;
use quartet_link::message_json::MessageJson;
use serde_json::json;
use tonic::Status;

use crate::operation::admin::Service;
use crate::operation::http::answer::Answer;

pub(super) async fn answer(
    admin: &Service,
    operator: &str,
    mut request: Request<Incoming>,
) -> Result<Answer, Status> {
    let key = request.headers().get("idempotency-key").cloned();
    if key.as_ref().is_some_and(HeaderValue::is_empty) {
        return Err(Status::invalid_argument("the header Idempotency-Key is empty"));
    }
    let read = serde_json::from_str(&super::body::text(&mut request).await?)
        .map_err(|error| format!("the body is no message: {error}"));
    let message = read.and_then(MessageJson::into_message).map_err(Status::invalid_argument)?;
    Ok(match admin.publish(operator, key.as_ref().map(HeaderValue::as_bytes), message).await? {
        Some(PublishOutcome::Published) => {
            Answer::json(StatusCode::OK, &json!(Published { repeated: false }))
        }
        Some(PublishOutcome::Repeated) => Answer::json(StatusCode::OK, &json!(Published { repeated: true })),
        Some(PublishOutcome::KeyInUse) => Answer::error(
            StatusCode::UNPROCESSABLE_ENTITY,
            "another message was published with this key; give each its own",
        ),
        Some(PublishOutcome::Refused(limit)) => Answer::error(
            StatusCode::TOO_MANY_REQUESTS,
            &format!("a limit is reached ({}); try again later with the same key", limit.name()),
        ),
        None => Answer::error(
            StatusCode::SERVICE_UNAVAILABLE,
            "the message may or may not be published; send it to any node again with the same key",
        ),
    })
}
