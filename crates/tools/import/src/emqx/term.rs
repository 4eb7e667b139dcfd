//! Erlang values, and a decoder for Erlang's external term format. The nesting depth and the number of values are limited, whatever lengths
//! the input claims.

use std::fmt;

/// The maximum nesting depth, which bounds stack use. EMQX's records have fewer than ten levels.
pub(super) const DEEPEST: usize = 64;

/// The maximum number of values in one record or text file. They take 64 MiB of memory, and suffice for more rules than an ACL can hold.
pub(super) const MOST_VALUES: usize = 2 << 20;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Term {
    Integer(i64),
    Atom(String),
    /// A binary, or a string of `acl.conf`.
    Binary(Vec<u8>),
    Tuple(Vec<Term>),
    List(Vec<Term>),
    /// A map, stored as alternating keys and values.
    Map(Vec<Term>),
    /// A float, process, port, reference, function or huge integer. None of them is needed.
    Other,
}

impl Term {
    /// Decodes one term that must span all of `bytes`. Returns the term and the number of values that it contains.
    pub(super) fn decode(bytes: &[u8]) -> Result<(Self, usize), &'static str> {
        let rest = bytes.strip_prefix(&[131]).ok_or("a record is no Erlang term")?;
        let mut decoder = Decoder { rest, values: 1 };
        let term = decoder.term(0)?;
        if decoder.rest.is_empty() {
            Ok((term, decoder.values))
        } else {
            Err("a record is longer than its content")
        }
    }

    pub(super) fn is(&self, atom: &str) -> bool {
        matches!(self, Self::Atom(name) if name == atom)
    }

    /// The text of an atom or a binary.
    pub(super) fn text(&self) -> Option<&str> {
        match self {
            Self::Atom(name) => Some(name),
            Self::Binary(bytes) => str::from_utf8(bytes).ok(),
            _ => None,
        }
    }

    /// The fields of a tuple; none for other values.
    pub(super) fn fields(&self) -> &[Self] {
        if let Self::Tuple(fields) = self { fields } else { &[] }
    }

    /// The parts of `{tag, Value}`.
    pub(super) fn tagged(&self) -> Option<(&str, &Self)> {
        if let [Self::Atom(tag), value] = self.fields() { Some((tag, value)) } else { None }
    }

    /// Looks up the atom `key` in a map. `None` if the key is absent or this term is not a map.
    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        let Self::Map(entries) = self else { return None };
        entries.as_chunks().0.iter().find_map(|[name, value]| name.is(key).then_some(value))
    }

    /// The bytes of a binary, or of nested lists of binaries and bytes (`iodata`).
    pub(super) fn bytes(&self) -> Option<Vec<u8>> {
        match self {
            Self::Binary(bytes) => Some(bytes.clone()),
            Self::Integer(byte) => Some(vec![u8::try_from(*byte).ok()?]),
            Self::List(parts) => Some(parts.iter().map(Self::bytes).collect::<Option<Vec<_>>>()?.concat()),
            _ => None,
        }
    }
}

/// Prints a value as in `acl.conf`.
impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let joined = |terms: &[Self]| terms.iter().map(Self::to_string).collect::<Vec<_>>().join(", ");
        match self {
            Self::Integer(number) => write!(f, "{number}"),
            Self::Atom(name) => f.write_str(name),
            Self::Binary(bytes) => write!(f, "{:?}", String::from_utf8_lossy(bytes)),
            Self::Tuple(fields) => write!(f, "{{{}}}", joined(fields)),
            Self::List(items) => write!(f, "[{}]", joined(items)),
            Self::Map(_) | Self::Other => f.write_str("…"),
        }
    }
}

struct Decoder<'a> {
    rest: &'a [u8],
    values: usize,
}

impl<'a> Decoder<'a> {
    fn take(&mut self, length: usize) -> Result<&'a [u8], &'static str> {
        self.rest.split_off(..length).ok_or("a record is cut off")
    }

    /// Reads a big-endian unsigned integer of `width` bytes (one to four).
    fn number(&mut self, width: usize) -> Result<u32, &'static str> {
        Ok(self.take(width)?.iter().fold(0, |number, byte| (number << 8) | u32::from(*byte)))
    }

    fn length(&mut self, width: usize) -> Result<usize, &'static str> {
        Ok(usize::try_from(self.number(width)?).unwrap_or(usize::MAX))
    }

    /// Reads a byte string with a length prefix of `width` bytes.
    fn bytes(&mut self, width: usize) -> Result<&'a [u8], &'static str> {
        let length = self.length(width)?;
        self.take(length)
    }

    fn count(&mut self, values: usize) -> Result<(), &'static str> {
        self.values = self.values.saturating_add(values);
        if self.values > MOST_VALUES { Err("a record has too many values") } else { Ok(()) }
    }

    fn terms(&mut self, count: usize, depth: usize) -> Result<Vec<Term>, &'static str> {
        self.count(count)?;
        let mut terms = Vec::with_capacity(count);
        for _ in 0..count {
            terms.push(self.term(depth + 1)?);
        }
        Ok(terms)
    }

    /// Passes over a value that consists of some terms and then some bytes.
    fn skip(&mut self, terms: usize, bytes: usize, depth: usize) -> Result<Term, &'static str> {
        self.terms(terms, depth)?;
        self.take(bytes).map(|_| Term::Other)
    }

    fn term(&mut self, depth: usize) -> Result<Term, &'static str> {
        if depth > DEEPEST {
            return Err("a record is nested too deeply");
        }
        let latin1 = |bytes: &[u8]| Term::Atom(bytes.iter().copied().map(char::from).collect());
        let utf8 = |bytes: &[u8]| Term::Atom(String::from_utf8_lossy(bytes).into_owned());
        let tag = self.number(1)?;
        Ok(match tag {
            97 => Term::Integer(self.number(1)?.into()),
            98 => Term::Integer(self.number(4)?.cast_signed().into()),
            110 | 111 => {
                let length = self.length(if tag == 110 { 1 } else { 4 })?;
                let sign = if self.number(1)? == 0 { 1 } else { -1 };
                let mut digits = self.take(length)?.iter().rev();
                let number = digits
                    .try_fold(0_i64, |number, digit| number.checked_mul(256)?.checked_add((*digit).into()));
                number.map_or(Term::Other, |number| Term::Integer(sign * number))
            }
            100 => latin1(self.bytes(2)?),
            115 => latin1(self.bytes(1)?),
            118 => utf8(self.bytes(2)?),
            119 => utf8(self.bytes(1)?),
            109 => Term::Binary(self.bytes(4)?.to_vec()),
            104 | 105 => {
                let count = self.length(if tag == 104 { 1 } else { 4 })?;
                Term::Tuple(self.terms(count, depth)?)
            }
            106 => Term::List(Vec::new()),
            107 => {
                let bytes = self.bytes(2)?;
                self.count(bytes.len())?;
                Term::List(bytes.iter().map(|byte| Term::Integer((*byte).into())).collect())
            }
            108 => {
                let count = self.length(4)?.saturating_add(1);
                let mut items = self.terms(count, depth)?;
                // Drop the list's tail if it is the usual empty list. In `iodata` the tail can be a binary, which is kept.
                items.pop_if(|tail| *tail == Term::List(Vec::new()));
                Term::List(items)
            }
            116 => {
                let count = self.length(4)?.saturating_mul(2);
                Term::Map(self.terms(count, depth)?)
            }
            // Skip floats, in the binary and the older text encoding.
            70 => self.skip(0, 8, depth)?,
            99 => self.skip(0, 31, depth)?,
            // Skip Erlang process ids and ports.
            88 | 120 => self.skip(1, 12, depth)?,
            89 => self.skip(1, 8, depth)?,
            // Skip an Erlang reference.
            90 => self.length(2).and_then(|words| self.skip(1, 4 + 4 * words, depth))?,
            // Skip a bit string.
            77 => self.length(4).and_then(|bytes| self.skip(0, bytes.saturating_add(1), depth))?,
            // Skip Erlang function values.
            112 => self.length(4).and_then(|bytes| self.skip(0, bytes.saturating_sub(4), depth))?,
            113 => self.skip(3, 0, depth)?,
            _ => return Err("a record has a value of an unknown type"),
        })
    }
}
