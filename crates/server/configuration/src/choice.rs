//! Settings whose value is one of a few names.

use super::field::{Field, FieldError, text};
use super::layers::Value;
use super::nearest::nearest;

/// A setting type with a fixed set of values, each written as a name.
pub trait Choice: Copy + PartialEq + 'static {
    /// The hint on valid values that ends an error message.
    const EXPECTED: &'static str;

    /// All values with their names.
    const NAMES: &'static [(&'static str, Self)];

    /// The name of a value.
    fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(_, one)| *one == self).map_or("", |(name, _)| name)
    }
}

/// Looks up the configured name in `names`. For an unknown name, the error suggests a similar one if there is any.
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
