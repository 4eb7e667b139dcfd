//! `POST /api/v1/publish`.

use axum::body::Body;
use hyper::header::HeaderValue;
use hyper::{Request, StatusCode};
use quartet_admin::exchanges::Published;
use quartet_broker::PublishOutcome;
use quartet_link::message_json::MessageJson;
use serde_json::json;
use tonic::Status;

use crate::admin::Service;
use crate::admin::publish::HttpPublisher;
use crate::http::answer::Answer;

/// Messages with so many receivers go one at a time, so that all connections of the port together hold up no client for long.
const WIDE: u64 = 512;

pub(super) async fn answer(
    admin: &Service,
    wide_turn: &tokio::sync::Mutex<()>,
    publisher: &HttpPublisher,
    mut request: Request<Body>,
) -> Result<Answer, Status> {
    let key = request.headers().get("idempotency-key").cloned();
    if key.as_ref().is_some_and(HeaderValue::is_empty) {
        return Err(Status::invalid_argument("the header Idempotency-Key is empty"));
    }
    let read = serde_json::from_str(&super::body::text(&mut request).await?)
        .map_err(|error| format!("the body is no message: {error}"));
    let message = read.and_then(MessageJson::into_message).map_err(Status::invalid_argument)?;
    let is_wide = admin.handle.replica.routes().read().receivers(&message.topic, None) >= WIDE;
    let _turn = if is_wide { Some(wide_turn.lock().await) } else { None };
    while is_wide && admin.handle.replica.read(quartet_broker::Broker::is_broadcasting) {
        quartet_replica::tick(std::time::Duration::from_millis(50)).await;
    }
    Ok(match admin.publish(publisher, key.as_ref().map(HeaderValue::as_bytes), message).await? {
        Some(PublishOutcome::Published) => {
            Answer::json(StatusCode::OK, &json!(Published { repeated: false }))
        }
        Some(PublishOutcome::Repeated) => Answer::json(StatusCode::OK, &json!(Published { repeated: true })),
        Some(PublishOutcome::KeyInUse) => Answer::error(
            StatusCode::UNPROCESSABLE_ENTITY,
            "another message was published with this key: its topic or payload differs; give each message its own key",
        ),
        Some(PublishOutcome::Refused(limit)) => Answer::error(
            StatusCode::TOO_MANY_REQUESTS,
            &format!("a limit is reached ({}); try again later with the same key", limit.name()),
        ),
        Some(PublishOutcome::Denied) => Answer::error(
            StatusCode::FORBIDDEN,
            "this user may not publish to this topic; see quartet acl test, and quartet user show",
        ),
        Some(PublishOutcome::TooManyKeys) => Answer::error(
            StatusCode::TOO_MANY_REQUESTS,
            "the keys of the last 10 minutes fill their room (idempotency_key_memory); try again later with the same key",
        ),
        None => Answer::error(
            StatusCode::SERVICE_UNAVAILABLE,
            "the message may or may not be published; send it to any node again with the same key",
        ),
    })
}
