//! The typed value of a metric.

use std::borrow::Cow;

use crate::DataType;
use crate::error::DecodeError;
use crate::wire::Scalar;

/// The decoded value of a metric, a property or a data set cell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// No value.
    Null,
    /// A number as text, so that no type loses digits. A time is milliseconds since 1970. It may be `NaN`, `inf` or `-inf`.
    Number(String),
    /// A Boolean.
    Boolean(bool),
    /// Text, or bytes in Base64.
    Text(String),
    /// An array, a data set or a property set, as JSON text.
    Json(String),
}

impl Value {
    /// Converts a scalar to a value of `data_type`. This is lenient, because encoders differ in the protobuf field that they use for a
    /// type, and in how far they extend the sign.
    pub(crate) fn of_scalar(data_type: DataType, scalar: Scalar) -> Result<Self, DecodeError> {
        let (is_empty, Scalar { int, long, float, double, boolean, text }) =
            (scalar == Scalar::default(), scalar);
        let value = match data_type {
            _ if is_empty => Some(Self::Null),
            DataType::Float | DataType::Double => float
                .map(|number| format!("{number:?}"))
                .or(double.map(|number| format!("{number:?}")))
                .map(Self::Number),
            DataType::Boolean => boolean.map(Self::Boolean),
            DataType::String | DataType::Text | DataType::UUID => {
                text.map(|bytes| Self::Text(text_of(&bytes).into_owned()))
            }
            DataType::Int64 if long.is_none() => int.map(|bits| Self::of_bits(DataType::Int32, bits.into())),
            _ => {
                data_type.width().and(long.or(int.map(u64::from))).map(|bits| Self::of_bits(data_type, bits))
            }
        };
        value.ok_or(DecodeError::WrongValue { data_type })
    }

    fn of_bits(data_type: DataType, bits: u64) -> Self {
        let unused = 64 - 8 * data_type.width().unwrap_or(8);
        Self::Number(match data_type {
            DataType::Float => format!("{:?}", f32::from_bits(bits as u32)),
            DataType::Double => format!("{:?}", f64::from_bits(bits)),
            DataType::UInt8 | DataType::UInt16 | DataType::UInt32 | DataType::UInt64 => {
                (bits << unused >> unused).to_string()
            }
            _ => ((bits << unused).cast_signed() >> unused).to_string(),
        })
    }

    /// Decodes a packed array; `None` if it is malformed. Numbers are little-endian, and strings end with NUL. Booleans are a four-byte
    /// count followed by bits, the highest first.
    pub(crate) fn of_array(element: DataType, bytes: &[u8]) -> Option<Self> {
        let number = |bytes: &[u8]| bytes.iter().rfold(0, |bits, byte| bits << 8 | u64::from(*byte));
        match (element.width(), element) {
            (Some(width), _) => bytes
                .len()
                .is_multiple_of(width)
                .then(|| Self::list(bytes.chunks(width).map(|bytes| Self::of_bits(element, number(bytes))))),
            (None, DataType::Boolean) => {
                let (count, bits) = bytes.split_at_checked(4)?;
                let count = usize::try_from(number(count)).ok().filter(|count| *count <= 8 * bits.len())?;
                Some(Self::list(
                    (0..count).map(|nth| Self::Boolean(bits[nth / 8] & (0x80 >> (nth % 8)) != 0)),
                ))
            }
            (None, _) => Some(Self::list(
                text_of(bytes).split_terminator('\0').map(|text| Self::Text(text.to_owned())),
            )),
        }
    }

    pub(crate) fn list(values: impl IntoIterator<Item = Self>) -> Self {
        Self::joined('[', values.into_iter().map(|value| value.json()), ']')
    }

    pub(crate) fn object(members: impl IntoIterator<Item = (impl AsRef<str>, Self)>) -> Self {
        Self::joined(
            '{',
            members.into_iter().map(|(key, value)| format!("{}:{}", quoted(key.as_ref()), value.json())),
            '}',
        )
    }

    fn joined(open: char, items: impl Iterator<Item = String>, close: char) -> Self {
        let mut json = String::from(open);
        items.enumerate().for_each(|(nth, item)| json.extend([if nth == 0 { "" } else { "," }, &item]));
        json.push(close);
        Self::Json(json)
    }

    /// The value as JSON text. NaN and the infinities become `null`.
    #[must_use]
    pub fn json(&self) -> String {
        match self {
            Self::Number(number) if number.ends_with(|last: char| last.is_ascii_digit()) => number.clone(),
            Self::Null | Self::Number(_) => "null".to_owned(),
            Self::Boolean(value) => value.to_string(),
            Self::Text(text) => quoted(text),
            Self::Json(json) => json.clone(),
        }
    }
}

/// Bytes that are not UTF-8 are read as Latin-1. That is what most PLCs mean, and it loses nothing.
pub(crate) fn text_of(bytes: &[u8]) -> Cow<'_, str> {
    str::from_utf8(bytes).map_or_else(|_| bytes.iter().copied().map(char::from).collect(), Cow::Borrowed)
}

pub(crate) fn quoted(text: &str) -> String {
    serde_json::to_string(text).unwrap_or_default()
}
