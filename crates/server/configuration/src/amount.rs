//! A count or size setting that may be `unlimited`. The word stands for the type's maximum, which can be too large for TOML and JavaScript
//! numbers.

use quartet_units::ByteSize;

use super::field::{self, Field, FieldError};
use super::layers::Value;

const UNLIMITED: &str = "unlimited";

/// A numeric type whose maximum value means "unlimited".
pub(super) trait Limit: Field + Copy + PartialEq {
    /// The hint on valid values that ends an error message.
    const EXPECTED: &'static str;

    /// The value that stands for no limit.
    const MOST: Self;
}

impl Limit for u32 {
    const EXPECTED: &'static str = "write a whole number up to 4294967295, or \"unlimited\"";
    const MOST: Self = Self::MAX;
}

impl Limit for u64 {
    const EXPECTED: &'static str = "write a whole number, or \"unlimited\"";
    const MOST: Self = Self::MAX;
}

impl Limit for ByteSize {
    const EXPECTED: &'static str =
        "write a whole number and B, KB, MB, GB, KiB, MiB or GiB, as \"256 KiB\", or \"unlimited\"";
    const MOST: Self = Self(u64::MAX);
}

/// A limit in the configuration: a number, or `unlimited`, which is stored as `T::MOST`.
pub(super) struct Amount<T>(pub(super) T);

impl<T: Limit> Field for Amount<T> {
    const EXPECTED: &'static str = <T as Limit>::EXPECTED;

    fn read(value: &Value) -> Result<Self, FieldError> {
        match field::text(value).map(str::trim) {
            Ok(UNLIMITED) => Ok(Self(T::MOST)),
            _ => T::read(value).map(Self),
        }
    }

    fn toml(&self) -> String {
        if self.0 == T::MOST { format!("{UNLIMITED:?}") } else { self.0.toml() }
    }
}
