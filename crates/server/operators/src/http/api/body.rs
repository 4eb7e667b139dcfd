//! Reads the body of a request.

use axum::body::Body;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::Request;

/// Most bytes of a request's body. Each connection may hold one, and it becomes a part of one log entry.
const MAXIMUM_BODY: usize = 1 << 20;

/// The body of a request.
pub(super) async fn text(request: &mut Request<Body>) -> Result<String, tonic::Status> {
    let body =
        Limited::new(request.body_mut(), MAXIMUM_BODY).collect().await.map_err(|error| match error
            .is::<LengthLimitError>(
        ) {
            true => tonic::Status::out_of_range(format!("the body has more than {MAXIMUM_BODY} bytes")),
            false => tonic::Status::invalid_argument(format!("the body cannot be read: {error}")),
        })?;
    quartet_text_file::text(body.to_bytes().into())
        .map_err(|fault| tonic::Status::invalid_argument(format!("the body: {fault}")))
}
