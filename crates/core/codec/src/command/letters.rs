//! Encodes the commands that retry and clear the cluster's dead letters.
//!
//! ```text
//!   RetryLetters   node boot serial count (number message)*
//!   ClearLetters   count number*
//! ```

use quartet_broker::{ClearLetters, RetryLetters};

use super::kind;
use super::link::{connection, put_connection};
use crate::message::{message, put_message};
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(super) fn put_retry(out: &mut Writer<'_>, RetryLetters { requester, letters }: &RetryLetters) {
    out.u8(kind::RETRY_LETTERS);
    put_connection(out, *requester);
    out.length(letters.len());
    for (number, message) in letters {
        out.u64(*number);
        put_message(out, message);
    }
}

pub(super) fn retry(reader: &mut Reader) -> Result<RetryLetters, Malformed> {
    Ok(RetryLetters {
        requester: connection(reader)?,
        letters: reader.list(5, |reader| Ok((reader.u64()?, message(reader)?)))?,
    })
}

pub(super) fn put_clear(out: &mut Writer<'_>, ClearLetters { numbers }: &ClearLetters) {
    out.u8(kind::CLEAR_LETTERS);
    out.length(numbers.len());
    for number in numbers {
        out.u64(*number);
    }
}

pub(super) fn clear(reader: &mut Reader) -> Result<ClearLetters, Malformed> {
    Ok(ClearLetters { numbers: reader.list(1, Reader::u64)? })
}
