//! How many bytes of memory a jq value takes. The figures follow the layout of jaq's values, rounded up as an allocator does.

use jaq_json::{Num, Rc, Val};

/// A value in an array, without what it points to.
pub(super) const SLOT: usize = 16;
/// A key with its value and its hash in an object, and its place in the object's index.
pub(super) const ENTRY: usize = 50;
/// The box that each copy of a string has.
pub(super) const STRING_BOX: usize = 32;
/// The count of references of a text, and the rounding of its bytes.
const TEXT_HEAD: usize = 40;
const ARRAY_HEAD: usize = 48;
const OBJECT_HEAD: usize = 96;

/// An array of so many items, without what they point to. Its capacity grows by doubling.
pub(super) fn array(items: usize) -> usize {
    if items == 0 { ARRAY_HEAD } else { ARRAY_HEAD + SLOT * items.next_power_of_two().max(4) }
}

/// An object of so many fields, without what their keys and values point to. At most 7 of 8 places in its index are used.
pub(super) fn object(fields: usize) -> usize {
    if fields == 0 {
        return OBJECT_HEAD;
    }
    let places = (fields * 8).div_ceil(7).next_power_of_two().max(4);
    OBJECT_HEAD + places * ENTRY * 7 / 8
}

/// A string of so many bytes, or a number that keeps its digits.
pub(super) fn text(bytes: usize) -> usize {
    (STRING_BOX + TEXT_HEAD).saturating_add(bytes)
}

/// What a value adds to the array or object into which it is put, beside its place there. A string counts each time, since nothing
/// shows whether it is new. Of arrays and objects, only empty ones come into being without a charge.
pub(super) fn as_member(value: &Val) -> usize {
    match value {
        Val::TStr(bytes) | Val::BStr(bytes) => text(bytes.len()),
        Val::Num(Num::Dec(digits)) if Rc::strong_count(digits) == 1 => text(digits.len()),
        Val::Num(Num::BigInt(number)) => text(usize::try_from(number.bits() / 8).unwrap_or(usize::MAX)),
        Val::Arr(items) if items.is_empty() => array(0),
        Val::Obj(fields) if fields.is_empty() => object(0),
        Val::Null | Val::Bool(_) | Val::Num(_) | Val::Arr(_) | Val::Obj(_) => 0,
    }
}

/// The outermost level of a value. Each array or object in it was charged when it was built.
pub(super) fn outermost(value: &Val) -> usize {
    with_members(value, as_member)
}

/// All levels of a value, without the arrays and objects that it shares with another value.
pub(super) fn unshared(value: &Val) -> usize {
    if is_shared(value) { 0 } else { with_members(value, unshared) }
}

/// All levels of a value.
pub(super) fn whole(value: &Val) -> usize {
    with_members(value, whole)
}

/// A copy of an array or object, which shares the content of its members.
pub(super) fn copy(value: &Val) -> usize {
    let boxed = |member: &Val| if matches!(member, Val::TStr(_) | Val::BStr(_)) { STRING_BOX } else { 0 };
    match value {
        Val::Arr(items) => items.iter().map(|item| SLOT + boxed(item)).sum(),
        Val::Obj(fields) => fields.iter().map(|(key, item)| ENTRY + boxed(key) + boxed(item)).sum(),
        Val::Null | Val::Bool(_) | Val::Num(_) | Val::TStr(_) | Val::BStr(_) => 0,
    }
}

/// The copy that jaq makes before it changes a value or takes it apart. It makes none of a value that has one owner.
pub(super) fn copy_if_shared(value: &Val) -> usize {
    if is_shared(value) { copy(value) } else { 0 }
}

fn is_shared(value: &Val) -> bool {
    match value {
        Val::Arr(items) => Rc::strong_count(items) > 1,
        Val::Obj(fields) => Rc::strong_count(fields) > 1,
        Val::Null | Val::Bool(_) | Val::Num(_) | Val::TStr(_) | Val::BStr(_) => false,
    }
}

fn with_members(value: &Val, of_member: fn(&Val) -> usize) -> usize {
    match value {
        Val::Arr(items) => array(items.len()) + items.iter().map(of_member).sum::<usize>(),
        Val::Obj(fields) => {
            let members = fields.iter().map(|(key, item)| of_member(key) + of_member(item));
            object(fields.len()) + members.sum::<usize>()
        }
        Val::Null | Val::Bool(_) | Val::Num(_) | Val::TStr(_) | Val::BStr(_) => as_member(value),
    }
}

/// The memory that the values of one evaluation hold.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Held {
    pub(super) bytes: usize,
    /// A [`copy`] of the largest array or object. That much stays free: a slice, or an array that grows, copies without asking.
    pub(super) largest_copy: usize,
}

impl Held {
    /// The most memory that jq may take for one message.
    pub(super) const LIMIT: usize = 64 << 20;
    /// The part of that which is left to the interpreter's stack and its own tables.
    const INTERPRETER: usize = 2 << 20;

    /// The bytes that may still be taken. `None` beyond the limit.
    pub(super) fn room(self) -> Option<usize> {
        (Self::LIMIT - Self::INTERPRETER).checked_sub(self.bytes)?.checked_sub(self.largest_copy)
    }

    pub(super) fn with(self, other: Self) -> Self {
        Self {
            bytes: self.bytes.saturating_add(other.bytes),
            largest_copy: self.largest_copy.max(other.largest_copy),
        }
    }
}

/// Adds up, from the tokens of a JSON text, what its parsed value will hold.
#[derive(Default)]
pub(super) struct Forecast {
    held: Held,
    /// The open arrays and objects. The caller bounds their number.
    open: Vec<Level>,
    /// The parser stops behind the first value.
    is_complete: bool,
}

struct Level {
    is_object: bool,
    /// Keys count as members.
    members: usize,
    strings: usize,
}

impl Forecast {
    /// An integer with more digits may not fit into a machine's word.
    const SHORT_INTEGER: usize = 18;

    /// Takes a string with its quotes, a word, or any other single byte.
    pub(super) fn add(&mut self, token: &[u8]) {
        match token {
            _ if self.is_complete => {}
            [] | [b',' | b':' | b' ' | b'\t' | b'\r' | b'\n'] => {}
            [bracket @ (b'[' | b'{')] => {
                self.open.push(Level { is_object: *bracket == b'{', members: 0, strings: 0 });
            }
            [b']' | b'}'] => self.close(),
            [b'"', ..] => {
                if let Some(level) = self.open.last_mut() {
                    level.strings += 1;
                }
                self.add_member(text(token.len()));
            }
            [b'0'..=b'9' | b'+' | b'-', rest @ ..]
                if token.len() > Self::SHORT_INTEGER || !rest.iter().all(u8::is_ascii_digit) =>
            {
                self.add_member(text(token.len()));
            }
            _ => self.add_member(0),
        }
    }

    /// The sum. What was never closed counts too, because the parser builds it before it fails.
    pub(super) fn finish(mut self) -> Held {
        while !self.open.is_empty() {
            self.close();
        }
        self.held
    }

    fn add_member(&mut self, bytes: usize) {
        self.held.bytes += bytes;
        match self.open.last_mut() {
            Some(level) => level.members += 1,
            None => self.is_complete = true,
        }
    }

    fn close(&mut self) {
        let Some(Level { is_object, members, strings }) = self.open.pop() else { return };
        let (bytes, places) = if is_object {
            (object(members / 2), members / 2 * ENTRY)
        } else {
            (array(members), members * SLOT)
        };
        self.held.largest_copy = self.held.largest_copy.max(places + strings * STRING_BOX);
        self.add_member(bytes);
    }
}
