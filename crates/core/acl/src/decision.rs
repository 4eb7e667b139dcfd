//! The result of an ACL check, and the line of the ACL that decided it.

use core::fmt;
use core::num::NonZeroU32;

/// The result of checking an action against an ACL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Decision {
    /// Whether the action is allowed.
    pub allowed: bool,
    /// The line that decided; `None` if no rule matched and the default decided, or if there is no list.
    pub rule: Option<LineNumber>,
}

impl Decision {
    /// A client without a tenant is denied a topic of a tenant, for want of a rule that gives it that right. No list has this line.
    pub const NO_RIGHT_TO_TENANTS: Self = Self { allowed: false, rule: Some(LineNumber(NonZeroU32::MAX)) };

    /// Whether this is a denial for want of an `allow`, and not by a `deny` rule.
    #[must_use]
    pub fn lacks_allow(self) -> bool {
        !self.allowed && self.rule.is_none() || self == Self::NO_RIGHT_TO_TENANTS
    }
}

/// The number of a line, from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LineNumber(NonZeroU32);

impl LineNumber {
    pub(crate) const FIRST: Self = Self(NonZeroU32::MIN);

    /// Creates a line number. Returns `None` for 0, because lines are counted from 1.
    pub(crate) fn new(number: u32) -> Option<Self> {
        NonZeroU32::new(number).map(Self)
    }

    /// The line's number, from 1.
    #[must_use]
    pub const fn number(self) -> u32 {
        self.0.get()
    }
}

impl fmt::Display for LineNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}
