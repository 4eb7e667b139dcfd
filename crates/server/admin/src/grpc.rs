//! Encodes admin operations as gRPC calls on the node's cluster port.
//!
//! ```text
//!   request   1 version   2 cluster id   3… the fields of the request, or 3 its JSON
//!   answer    1 version                  2… the fields of the answer, or 3 its JSON
//! ```
//! Protobuf decodes two concatenated messages as one. This module uses that to prepend and read the header, so request and answer types
//! need no header fields. A streamed answer has no header. Server and client treat every answer as a stream, usually of one message, which
//! on the wire is the same as a unary call.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes};
use futures::future::{BoxFuture, ready};
use futures::stream::{self, StreamExt};
use prost::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use crate::plan::{Consent, Outcome, Planned};
use crate::row::Parts;
use crate::table::Operation;

/// The full name of the admin gRPC service.
pub const SERVICE: &str = "quartet.admin.v1.Admin";

/// The gRPC metadata key that marks a call as made by a node, not by the command-line tool.
pub const FROM_NODE: &str = "quartet-from-node";

/// The gRPC metadata key for the name of the member that a node means to call. Any other refuses the call. An operator may know only an
/// address, and the survey of all members reads from each status who has answered, so those calls have none.
pub const CALLEE: &str = "quartet-to-name-bin";

/// The gRPC metadata key for the login name of the user who runs a command. The name is not authenticated.
pub const LOGIN_NAME: &str = "quartet-login-name-bin";

/// The start of the method name of a dry run. It is not a field, so that a node which has no plan for the operation cannot ignore it.
pub const DRY_RUN: &str = "dryRun_";

/// The version of the admin protocol, sent in the header of requests and answers.
const VERSION: u32 = 1;

#[derive(Message)]
struct Header {
    #[prost(uint32, tag = 1)]
    version: u32,
    /// The cluster that the request is for. Empty means any cluster, because an operator may know only an address.
    #[prost(string, tag = 2)]
    cluster_id: String,
}

#[derive(Message)]
struct Json {
    #[prost(string, tag = 3)]
    text: String,
}

/// Follows the request and the answer of an operation that has a plan.
#[derive(Message)]
struct Trailer {
    #[prost(bool, tag = 1000)]
    force: bool,
    /// The plan, as JSON.
    #[prost(string, tag = 1001)]
    plan: String,
    #[prost(bool, tag = 1002)]
    lacks_answer: bool,
}

/// Puts the header before a message.
pub(crate) fn with_header(cluster_id: &str, message: &[u8]) -> Bytes {
    [&Header { version: VERSION, cluster_id: cluster_id.to_owned() }.encode_to_vec(), message].concat().into()
}

/// Refuses a request of an unknown version, or for another cluster.
///
/// # Errors
/// `UNIMPLEMENTED` for an unknown version, `FAILED_PRECONDITION` for another cluster.
pub fn check_header(request: Bytes, own_cluster: &str) -> Result<(), Status> {
    match read(request)? {
        Header { version, .. } if version != VERSION => Err(Status::unimplemented(format!(
            "this node speaks version {VERSION} of the admin protocol, and the request has version {version}; use a quartet of \
             the same release"
        ))),
        Header { cluster_id: asked, .. } if !asked.is_empty() && asked != own_cluster => {
            Err(Status::failed_precondition(format!(
                "this node belongs to cluster {own_cluster}, and the request is for cluster {asked}"
            )))
        }
        _ => Ok(()),
    }
}

/// Returns the parameters of a JSON request, for logging. As with HTTP requests, the body is omitted because it may contain secrets.
pub fn parameters(request: Bytes) -> Option<Value> {
    let mut fields: BTreeMap<String, Box<RawValue>> = read_json(request).ok()?;
    fields.remove("body");
    serde_json::to_value(fields).ok()
}

/// The functions that encode and decode a request `Q` and its answer `A`.
pub(crate) struct Wire<Q, A> {
    pub(crate) is_json: bool,
    pub(crate) write_request: fn(&Q) -> Vec<u8>,
    pub(crate) read_request: fn(Bytes) -> Result<Q, Status>,
    pub(crate) write_answer: fn(A) -> Parts<Bytes>,
    pub(crate) read_answer: fn(Parts<Bytes>) -> BoxFuture<'static, Result<A, Status>>,
}

impl<Q: Serialize + DeserializeOwned, A: Serialize + DeserializeOwned + Send + 'static> Wire<Q, A> {
    pub(crate) fn json() -> Self {
        Self {
            is_json: true,
            write_request: write_json,
            read_request: read_json,
            write_answer: |answer| one(&write_json(&answer)),
            read_answer: |parts| Box::pin(async { read_json(first(parts).await?) }),
        }
    }
}

impl<Q: Message + Default, A: Message + Default + 'static> Wire<Q, A> {
    pub(crate) fn protobuf() -> Self {
        Self {
            is_json: false,
            write_request: Q::encode_to_vec,
            read_request: read,
            write_answer: |answer| one(&answer.encode_to_vec()),
            read_answer: |parts| Box::pin(async { read(first(parts).await?) }),
        }
    }
}

impl<Q: Message + Default, A: Message + Default + 'static> Wire<Q, Parts<A>> {
    pub(crate) fn parts() -> Self {
        Self {
            is_json: false,
            write_request: Q::encode_to_vec,
            read_request: read,
            write_answer: |parts| parts.map(|part| Ok(part?.encode_to_vec().into())).boxed(),
            read_answer: |parts| Box::pin(ready(Ok(parts.map(|part| read(part?)).boxed()))),
        }
    }
}

impl<O: Operation> Wire<Planned<O>, Outcome<O::Answer>> {
    pub(crate) fn planned() -> Self {
        Self {
            is_json: O::row().wire.is_json,
            write_request: |Planned { request, consent }| {
                [
                    (O::row().wire.write_request)(request),
                    Trailer { force: consent.force, ..Trailer::default() }.encode_to_vec(),
                ]
                .concat()
            },
            read_request: |message| {
                let consent = Consent { dry_run: false, force: read::<Trailer>(message.clone())?.force };
                Ok(Planned::new((O::row().wire.read_request)(message)?, consent))
            },
            write_answer: |Outcome { plan, answer }| {
                let plan = serde_json::to_string(&plan).unwrap_or_default();
                let trailer = Trailer { force: false, plan, lacks_answer: answer.is_none() }.encode_to_vec();
                answer
                    .map_or_else(|| one(&[]), O::row().wire.write_answer)
                    .map(move |part| Ok([&part?[..], &trailer].concat().into()))
                    .boxed()
            },
            read_answer: |parts| {
                Box::pin(async {
                    let message = first(parts).await?;
                    let Trailer { plan, lacks_answer, .. } = read(message.clone())?;
                    let answer = match lacks_answer {
                        true => None,
                        false => {
                            Some((O::row().wire.read_answer)(stream::iter([Ok(message)]).boxed()).await?)
                        }
                    };
                    Ok(Outcome { plan: parse(&plan)?, answer })
                })
            },
        }
    }
}

fn one(answer: &[u8]) -> Parts<Bytes> {
    stream::iter([Ok(with_header("", answer))]).boxed()
}

async fn first(mut parts: Parts<Bytes>) -> Result<Bytes, Status> {
    parts.next().await.unwrap_or_else(|| Err(Status::internal("the answer is empty")))
}

fn read<T: Message + Default>(message: Bytes) -> Result<T, Status> {
    T::decode(message).map_err(|error| Status::internal(error.to_string()))
}

fn write_json<T: Serialize>(value: &T) -> Vec<u8> {
    Json { text: serde_json::to_string(value).unwrap_or_default() }.encode_to_vec()
}

fn read_json<T: DeserializeOwned>(message: Bytes) -> Result<T, Status> {
    parse(&read::<Json>(message)?.text)
}

fn parse<T: DeserializeOwned>(json: &str) -> Result<T, Status> {
    serde_json::from_str(json).map_err(|error| {
        Status::invalid_argument(format!(
            "a message cannot be read: {error}; use a quartet of the node's release"
        ))
    })
}

/// A tonic codec that passes message bytes through unchanged.
#[derive(Clone, Copy, Debug)]
pub struct Unchanged;

impl Codec for Unchanged {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Unchanged {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put(message);
        Ok(())
    }
}

impl Decoder for Unchanged {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining())))
    }
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use serde_json::json;

    use super::*;

    #[test]
    fn request_for_another_protocol_version_or_cluster_is_rejected() {
        let code = |request| check_header(request, "c0ffee").err().map(|status| status.code());
        assert_eq!(with_header("ab", &[0x18, 7])[..], [0x08, 1, 0x12, 2, b'a', b'b', 0x18, 7]);
        assert_eq!([code(with_header("", &[])), code(with_header("c0ffee", &[]))], [None, None]);
        assert_eq!(code(with_header("beef", &[])), Some(Code::FailedPrecondition));
        assert_eq!(code(Bytes::from_static(&[0x08, 2])), Some(Code::Unimplemented));
    }

    #[test]
    fn logged_parameters_omit_the_request_body() {
        let request = with_header("", &write_json(&json!({ "name": "ann", "body": { "password": "x" } })));
        assert_eq!(parameters(request), Some(json!({ "name": "ann" })));
    }
}
