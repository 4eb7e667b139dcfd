//! Encodes the stored rows that remember which idempotency keys publishers have used.

use core::num::NonZeroU64;

use bytes::{Bytes, BytesMut};
use quartet_broker::{KeyBatch, KeyBatchId, PublishKey, Timestamp, UsedKey};

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(super) fn put_earlier(used: &UsedKey, out: &mut BytesMut) {
    let UsedKey { content, at, user } = used;
    let out = &mut Writer::new(out);
    out.raw(&content.to_be_bytes());
    out.u64(at.0);
    user.iter().for_each(|user| out.u64(user.get()));
}

pub(super) fn earlier(value: Bytes) -> Result<UsedKey, Malformed> {
    let mut reader = Reader::new("row of an idempotency key", value);
    let used = UsedKey {
        content: reader.fixed_u64()?,
        at: Timestamp(reader.u64()?),
        user: reader.trailing(Reader::u64)?.and_then(NonZeroU64::new),
    };
    reader.end().map(|()| used)
}

pub(super) fn put_batch(batch: &KeyBatch, out: &mut BytesMut) {
    let KeyBatch { id: _, user, keys } = batch;
    let out = &mut Writer::new(out);
    out.u64(user.map_or(0, NonZeroU64::get));
    out.length(keys.len());
    for (key, content) in keys {
        out.raw(&key.0);
        out.raw(&content.to_be_bytes());
    }
}

pub(super) fn batch(at: Timestamp, holder: u64, value: Bytes) -> Result<KeyBatch, Malformed> {
    let mut reader = Reader::new("row of idempotency keys", value);
    let holder = NonZeroU64::new(holder).ok_or_else(|| reader.malformed("it has no holder"))?;
    let user = NonZeroU64::new(reader.u64()?);
    let keys = reader.list(24, |reader| Ok((PublishKey(reader.array()?), reader.fixed_u64()?)))?;
    reader.end().map(|()| KeyBatch { id: KeyBatchId { at, holder }, user, keys })
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use quartet_broker::Row;

    use super::*;
    use crate::rows::{decode_row, put_key, put_row};

    #[test]
    fn row_of_idempotency_keys_encodes_to_the_expected_bytes() {
        let id = KeyBatchId { at: Timestamp(0x0203), holder: NonZeroU64::MIN };
        let row =
            Row::KeyBatch(KeyBatch { id, user: NonZeroU64::new(5), keys: [(PublishKey([7; 16]), 9)].into() });
        let (mut key, mut value) = (Vec::new(), BytesMut::new());
        put_key(&row.key(), &mut key);
        put_row(&row, &mut value);
        assert_eq!(key, [91, 0, 0, 0, 0, 0, 0, 2, 3, 0, 0, 0, 0, 0, 0, 0, 1]);
        assert_eq!(value, [&[5, 1][..], &[7; 16], &[0, 0, 0, 0, 0, 0, 0, 9]].concat());
        assert_eq!(decode_row(&key, value.freeze()), Ok(row));
    }
}
