//! Encodes the `Origin` field of cluster commands: a node id and a boot number, which identifies one run of that node's process.

use quartet_broker::{Boot, NodeId, Origin};

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(super) fn put_origin(out: &mut Writer<'_>, kind: u8, origin: Origin) {
    out.u8(kind);
    put_origin_fields(out, origin);
}

pub(super) fn put_origin_fields(out: &mut Writer<'_>, origin: Origin) {
    out.u64(origin.node.0);
    out.u64(origin.boot.0);
}

pub(super) fn origin(reader: &mut Reader) -> Result<Origin, Malformed> {
    Ok(Origin { node: NodeId(reader.u64()?), boot: Boot(reader.u64()?) })
}
