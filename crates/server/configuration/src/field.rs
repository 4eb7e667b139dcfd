//! The kinds of value that a setting can have: how each is read, and how it is printed as TOML.

use std::net::SocketAddr;
use std::path::PathBuf;

use quartet_units::{ByteSize, Span, parse_size, parse_span};

use super::layers::Value;

/// Why a value cannot be read.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum FieldError {
    /// The value has the wrong type or form. [`Field::EXPECTED`] is explanation enough.
    WrongKind,
    /// The value is invalid for the given reason.
    Invalid(String),
}

impl FieldError {
    /// The text that follows the value in an error's line.
    pub(super) fn suffix(&self) -> String {
        match self {
            Self::WrongKind => String::new(),
            Self::Invalid(why) => format!(": {why}"),
        }
    }
}

/// A type that a configuration key can have, with its conversion from and to TOML.
pub(crate) trait Field: Sized {
    /// The hint on valid values, with an example, that ends an error message.
    const EXPECTED: &'static str;

    /// Whether the field is a list of values.
    const IS_LIST: bool = false;

    /// Parses a raw value from the file, the environment or a flag.
    fn read(value: &Value) -> Result<Self, FieldError>;

    /// Formats the value as TOML.
    fn toml(&self) -> String;
}

/// Returns the string in a TOML string, an environment variable or a flag. Other kinds of value are an error.
pub(super) fn text(value: &Value) -> Result<&str, FieldError> {
    match value {
        Value::Text(text) | Value::Untyped(text) => Ok(text),
        Value::Integer(_) | Value::Boolean(_) | Value::List(_) | Value::Other(_) => {
            Err(FieldError::WrongKind)
        }
    }
}

/// Returns the text of a size or duration, which is either a string with a unit or a bare integer.
fn quantity(value: &Value) -> Result<&str, FieldError> {
    if let Value::Integer(digits) = value { Ok(digits) } else { text(value) }
}

impl Field for String {
    const EXPECTED: &'static str = "write text in quotes";

    fn read(value: &Value) -> Result<Self, FieldError> {
        text(value).map(str::to_owned)
    }

    fn toml(&self) -> String {
        format!("{self:?}")
    }
}

impl Field for PathBuf {
    const EXPECTED: &'static str = "write a path in quotes";

    fn read(value: &Value) -> Result<Self, FieldError> {
        match text(value)? {
            "" => Err(FieldError::Invalid("the path is empty".to_owned())),
            path => Ok(Self::from(path)),
        }
    }

    fn toml(&self) -> String {
        format!("{:?}", self.to_string_lossy())
    }
}

impl Field for bool {
    const EXPECTED: &'static str = "write true or false";

    fn read(value: &Value) -> Result<Self, FieldError> {
        match value {
            Value::Boolean(value) => Ok(*value),
            Value::Untyped(text) => text.trim().parse().map_err(|_| FieldError::WrongKind),
            Value::Text(_) | Value::Integer(_) | Value::List(_) | Value::Other(_) => {
                Err(FieldError::WrongKind)
            }
        }
    }

    fn toml(&self) -> String {
        self.to_string()
    }
}

/// Implements `Field` for an unsigned integer type. `$expected` is the error hint that states its range.
macro_rules! integer {
    ($kind:ty, $expected:literal) => {
        impl Field for $kind {
            const EXPECTED: &'static str = $expected;

            fn read(value: &Value) -> Result<Self, FieldError> {
                match value {
                    Value::Integer(digits) | Value::Untyped(digits) => {
                        digits.trim().replace('_', "").parse().map_err(|_| FieldError::WrongKind)
                    }
                    Value::Text(_) | Value::Boolean(_) | Value::List(_) | Value::Other(_) => {
                        Err(FieldError::WrongKind)
                    }
                }
            }

            fn toml(&self) -> String {
                self.to_string()
            }
        }
    };
}

integer!(u16, "write a whole number up to 65535");
integer!(u32, "write a whole number up to 4294967295");
integer!(u64, "write a whole number, not negative");

impl Field for ByteSize {
    const EXPECTED: &'static str = "write a whole number and B, KB, MB, GB, KiB, MiB or GiB, as \"256 KiB\"";

    fn read(value: &Value) -> Result<Self, FieldError> {
        parse_size(quantity(value)?).map_err(FieldError::Invalid)
    }

    fn toml(&self) -> String {
        format!("\"{self}\"")
    }
}

impl Field for Span {
    const EXPECTED: &'static str = "write a whole number and ms, s, min, h or d, as \"10s\"";

    fn read(value: &Value) -> Result<Self, FieldError> {
        parse_span(quantity(value)?).map_err(FieldError::Invalid)
    }

    fn toml(&self) -> String {
        format!("\"{self}\"")
    }
}

impl Field for SocketAddr {
    const EXPECTED: &'static str = "write an IP address and a port, as \"127.0.0.1:1884\" or \"[::1]:1884\"";

    fn read(value: &Value) -> Result<Self, FieldError> {
        let address: Self = text(value)?.trim().parse().map_err(|_| FieldError::WrongKind)?;
        if address.port() == 0 {
            return Err(FieldError::Invalid("port 0 would be a different port at each start".to_owned()));
        }
        Ok(address)
    }

    fn toml(&self) -> String {
        format!("\"{self}\"")
    }
}

/// Splits the list in an environment variable or a flag at its commas. Entries with a comma, such as names in LDAP, need the form of a
/// TOML array of strings. Only a quotation mark after the bracket selects that form, since an IPv6 address begins with a bracket too.
fn untyped_list(text: &str) -> Result<Vec<Value>, FieldError> {
    let text = text.trim();
    if !text.strip_prefix('[').is_some_and(|rest| rest.trim_start().starts_with(['"', '\''])) {
        let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
        return Ok(items.map(|item| Value::Untyped(item.to_owned())).collect());
    }
    let strings = |array: toml::Value| -> Option<Vec<Value>> {
        array.as_array()?.iter().map(|item| Some(Value::Untyped(item.as_str()?.to_owned()))).collect()
    };
    text.parse().ok().and_then(strings).ok_or_else(|| {
        FieldError::Invalid("it begins as a list in TOML, but is none of texts in quotes".to_owned())
    })
}

/// A list is written as a TOML array, or as text in an environment variable or a flag.
impl<T: Field> Field for Vec<T> {
    const EXPECTED: &'static str = T::EXPECTED;

    const IS_LIST: bool = true;

    fn read(value: &Value) -> Result<Self, FieldError> {
        let items = match value {
            Value::List(items) => items.clone(),
            Value::Untyped(text) => untyped_list(text)?,
            Value::Text(_) | Value::Integer(_) | Value::Boolean(_) | Value::Other(_) => {
                return Err(FieldError::WrongKind);
            }
        };
        let read = |(index, item): (usize, &Value)| {
            T::read(item).map_err(|wrong| {
                FieldError::Invalid(format!("entry {} is {item}{}", index + 1, wrong.suffix()))
            })
        };
        items.iter().enumerate().map(read).collect()
    }

    fn toml(&self) -> String {
        format!("[{}]", self.iter().map(T::toml).collect::<Vec<_>>().join(", "))
    }
}
