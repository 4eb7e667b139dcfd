//! Encodes a connection's grants (the topics that its credentials allow) as the text of an ACL.

use alloc::boxed::Box;

use quartet_acl::AccessList;

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(crate) fn put_grants(out: &mut Writer<'_>, grants: &AccessList) {
    out.bytes(grants.text().as_bytes());
}

pub(crate) fn grants(reader: &mut Reader) -> Result<AccessList, Malformed> {
    let text: Box<str> = reader.text()?;
    AccessList::restore(&text)
        .map_err(|_| reader.malformed("its grants are no access list; run a newer release"))
}
