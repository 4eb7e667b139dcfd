//! Encodes a link's tenants, its Kafka partitions and its notes (key-value pairs that the link keeps in the replicated state), for log
//! commands and stored rows.

use quartet_broker::{LinkNote, LinkTenants, Partition};

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(crate) fn put_link_tenants(out: &mut Writer<'_>, LinkTenants { all, named }: &LinkTenants) {
    out.bool(*all);
    out.texts(named);
}

pub(crate) fn link_tenants(reader: &mut Reader) -> Result<LinkTenants, Malformed> {
    Ok(LinkTenants { all: reader.bool()?, named: reader.texts()? })
}

pub(crate) fn put_partition(out: &mut Writer<'_>, Partition { topic, number }: &Partition) {
    out.bytes(topic.as_bytes());
    out.u32(*number);
}

pub(crate) fn partition(reader: &mut Reader) -> Result<Partition, Malformed> {
    Ok(Partition { topic: reader.string()?, number: reader.u32()? })
}

pub(crate) fn put_note(out: &mut Writer<'_>, LinkNote { key, value }: &LinkNote) {
    out.bytes(key.as_bytes());
    out.bytes(value);
}

/// Decodes a link's key-value note. The value is copied, because a slice would keep the whole log entry in memory as long as the note.
pub(crate) fn note(reader: &mut Reader) -> Result<LinkNote, Malformed> {
    Ok(LinkNote { key: reader.string()?.as_str().into(), value: reader.bytes()?.to_vec().into() })
}
