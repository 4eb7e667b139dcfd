//! Saves a copy of each large gRPC message that a peer sends.
//!
//! tonic copies a whole HTTP/2 frame into its buffer, and only then reads the message's length and enlarges the buffer, which copies the
//! frame again. So it gets the beginning of a large frame first.

use bytes::Bytes;
use futures::{StreamExt, stream};
use http_body_util::{BodyStream, StreamBody};
use hyper::body::Frame;
use tonic::body::Body;
use tonic::codegen::http::Request;

/// The size of tonic's first buffer. Smaller frames seldom make it grow.
const LARGE_BYTES: usize = 8 << 10;

/// This holds the length of the large message, also behind a few heartbeats.
const HEAD_BYTES: usize = 512;

pub(super) fn split_large(request: Request<Body>) -> Request<Body> {
    request.map(|body| {
        Body::new(StreamBody::new(BodyStream::new(body).flat_map(|mut frame| {
            let head = frame.as_mut().ok().and_then(take_head);
            stream::iter(head.map(Ok).into_iter().chain([frame]))
        })))
    })
}

fn take_head(frame: &mut Frame<Bytes>) -> Option<Frame<Bytes>> {
    let data = frame.data_mut().filter(|data| data.len() >= LARGE_BYTES)?;
    Some(Frame::data(data.split_to(HEAD_BYTES)))
}

#[cfg(test)]
mod tests {
    use tonic::Status;

    use super::*;

    #[tokio::test]
    async fn only_large_frames_are_split_and_bytes_and_errors_keep_their_order() {
        let large = Bytes::from_iter((0..251).cycle().take(LARGE_BYTES));
        let frames = [large.slice(1..), large.clone()].map(|data| Ok(Frame::data(data)));
        let frames = stream::iter(frames.into_iter().chain([Err(Status::cancelled("gone"))]));
        let mut body = BodyStream::new(split_large(Request::new(Body::new(StreamBody::new(frames)))));
        for part in [large.slice(1..), large.slice(..HEAD_BYTES), large.slice(HEAD_BYTES..)] {
            assert_eq!(body.next().await.expect("a frame").expect("no error").data_ref(), Some(&part));
        }
        assert_eq!(
            body.next().await.expect("an error").expect_err("no frame").code(),
            tonic::Code::Cancelled
        );
    }
}
