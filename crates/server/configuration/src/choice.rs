//! Settings whose value is one of a few names.

use super::field::{Field, FieldError, text};
use super::layers::Value;
use super::nearest::nearest;

/// A kind of value with a name for each.
pub trait Choice: Copy + PartialEq + 'static {
    /// What to write instead, for errors.
    const EXPECTED: &'static str;

    /// All values with their names.
    const NAMES: &'static [(&'static str, Self)];

    /// The name of a value.
    fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(_, one)| *one == self).map_or("", |(name, _)| name)
    }
}

/// The value whose name is written.
pub(super) fn named<T: Copy>(names: &[(&str, T)], value: &Value) -> Result<T, FieldError> {
    let text = text(value)?.trim();
    if let Some((_, value)) = names.iter().find(|(name, _)| *name == text) {
        return Ok(*value);
    }
    let meant = nearest(text, names.iter().map(|(name, _)| *name));
    Err(meant.map_or(FieldError::WrongKind, |meant| FieldError::Invalid(format!("did you mean {meant:?}?"))))
}

impl<T: Choice> Field for T {
    const EXPECTED: &'static str = <T as Choice>::EXPECTED;

    fn read(value: &Value) -> Result<Self, FieldError> {
        named(T::NAMES, value)
    }

    fn toml(&self) -> String {
        format!("{:?}", self.name())
    }
}
