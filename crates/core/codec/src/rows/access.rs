//! Encodes the ACL and its earlier versions as one row of the stored state.

use alloc::boxed::Box;

use bytes::{Bytes, BytesMut};
use quartet_acl::AccessList;
use quartet_broker::{AccessHistory, AccessState, EarlierAccess, LogIndex, MessageHandle, Timestamp};

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(super) fn put_access(access: &AccessState, out: &mut BytesMut) {
    let AccessState { list, loaded_at, checked_from, file, history } = access;
    let out = &mut Writer::new(out);
    out.u64(loaded_at.0);
    out.u64(checked_from.0);
    out.option(*file, |out, digest| out.raw(&digest.to_be_bytes()));
    out.bytes(list.text().as_bytes());
    if !history.0.is_empty() {
        out.length(history.0.len());
    }
    for EarlierAccess { text, loaded_at, until, digest: _ } in history.0.iter() {
        out.bytes(text.as_bytes());
        out.u64(loaded_at.0);
        out.u64(until.0);
    }
}

pub(super) fn access(bytes: Bytes) -> Result<AccessState, Malformed> {
    let mut reader = Reader::new("row of the ACL", bytes);
    let (loaded_at, checked_from) = (LogIndex(reader.u64()?), MessageHandle(reader.u64()?));
    let file = reader.option(Reader::fixed_u64)?;
    let earlier = |reader: &mut Reader| {
        Ok(EarlierAccess::new(reader.text()?, LogIndex(reader.u64()?), Timestamp(reader.u64()?)))
    };
    let text: Box<str> = reader.text()?;
    let history =
        AccessHistory(reader.trailing(|reader| reader.list(3, earlier))?.unwrap_or_default().into());
    reader.end()?;
    let list = AccessList::restore(&text)
        .map_err(|_| reader.malformed("its text is no access list; run a newer release"))?;
    Ok(AccessState { list, loaded_at, checked_from, file, history })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acl_row_encodes_to_the_expected_bytes_and_back() {
        let access = AccessState {
            history: AccessHistory::default(),
            list: AccessList::parse("default deny\n").expect("a list"),
            loaded_at: LogIndex(300),
            checked_from: MessageHandle(2),
            file: Some(1),
        };
        let mut encoded = BytesMut::new();
        put_access(&access, &mut encoded);
        assert_eq!(&encoded[..], b"\xac\x02\x02\x01\0\0\0\0\0\0\0\x01\x0ddefault deny\n");
        let encoded = encoded.freeze();
        assert_eq!(super::access(encoded.clone()).as_ref(), Ok(&access));
        let history = AccessHistory([EarlierAccess::new("#".into(), LogIndex(7), Timestamp(9))].into());
        let (access, mut longer) = (AccessState { history, ..access }, BytesMut::new());
        put_access(&access, &mut longer);
        assert_eq!(longer.strip_prefix(&encoded[..]), Some(&b"\x01\x01#\x07\x09"[..]));
        assert_eq!(super::access(longer.freeze()), Ok(access));
        let (cut, other) = (encoded.slice(..20), Bytes::from_static(b"\x01\x01\0\x05allow"));
        assert!(super::access(cut).is_err() && super::access(other).is_err());
    }
}
