//! An exact decimal number, used to detect that a column would round a value.

/// The largest absolute exponent that is parsed here. Numbers beyond that are left for PostgreSQL to check.
const LARGEST_EXPONENT: i64 = 1000;

/// `digits` times ten to the power of `exponent`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Decimal {
    is_negative: bool,
    /// The significant digits, without leading or trailing zeros. Empty for 0.
    digits: String,
    exponent: i64,
}

impl Decimal {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let (number, exponent) = text
            .split_once(['e', 'E'])
            .map_or(Some((text, 0)), |(number, exponent)| Some((number, exponent.parse::<i64>().ok()?)))?;
        let unsigned = number.strip_prefix(['-', '+']).unwrap_or(number);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let all = [whole, fraction].concat();
        if all.is_empty()
            || !all.bytes().all(|digit| digit.is_ascii_digit())
            || exponent.unsigned_abs() > LARGEST_EXPONENT.unsigned_abs()
        {
            return None;
        }
        let (digits, zeros) = (all.trim_matches('0').to_owned(), all.len() - all.trim_end_matches('0').len());
        let exponent = if digits.is_empty() { 0 } else { exponent + zeros as i64 - fraction.len() as i64 };
        Some(Self { is_negative: number.starts_with('-') && !digits.is_empty(), digits, exponent })
    }

    /// The number of decimal places that the value needs. Negative for an integer that ends with zeros.
    pub(super) fn places(&self) -> i64 {
        if self.digits.is_empty() { i64::MIN } else { -self.exponent }
    }

    /// Returns the value times ten to the power of `shift`, truncated to an integer. `None` on overflow.
    pub(super) fn shifted(&self, shift: i64) -> Option<i128> {
        let exponent = self.exponent + shift;
        let kept = self.digits.len().saturating_sub(usize::try_from(-exponent).unwrap_or(0));
        let digits = if kept == 0 { 0 } else { self.digits[..kept].parse::<i128>().ok()? };
        let number = digits.checked_mul(10_i128.checked_pow(u32::try_from(exponent.max(0)).ok()?)?)?;
        Some(if self.is_negative { -number } else { number })
    }

    /// Whether the float `stored` preserves this decimal: printing it, in shortest form or with as many digits, gives the same number.
    pub(super) fn survives(&self, stored: impl std::fmt::LowerExp) -> bool {
        let places = self.digits.len().saturating_sub(1);
        [format!("{stored:e}"), format!("{stored:.places$e}")]
            .iter()
            .any(|printed| Self::parse(printed).as_ref() == Some(self))
    }
}
