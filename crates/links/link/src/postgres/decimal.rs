//! A number exactly as it was written.

/// Most places by which an exponent moves the point. PostgreSQL judges numbers beyond that.
const LARGEST_EXPONENT: i64 = 1000;

/// `digits` times ten to the power of `exponent`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Decimal {
    is_negative: bool,
    /// Without zeros at either end; empty for 0.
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

    /// The places behind the point that it needs; below 0 if it ends with zeros.
    pub(super) fn places(&self) -> i64 {
        if self.digits.is_empty() { i64::MIN } else { -self.exponent }
    }

    /// The decimal times ten to the power of `shift`, without the fraction that is left then.
    pub(super) fn shifted(&self, shift: i64) -> Option<i128> {
        let exponent = self.exponent + shift;
        let kept = self.digits.len().saturating_sub(usize::try_from(-exponent).unwrap_or(0));
        let digits = if kept == 0 { 0 } else { self.digits[..kept].parse::<i128>().ok()? };
        let number = digits.checked_mul(10_i128.checked_pow(u32::try_from(exponent.max(0)).ok()?)?)?;
        Some(if self.is_negative { -number } else { number })
    }

    /// Whether the decimal comes back from this floating-point number, if that is printed with as many digits.
    pub(super) fn survives(&self, stored: impl std::fmt::LowerExp) -> bool {
        let places = self.digits.len().saturating_sub(1);
        [format!("{stored:e}"), format!("{stored:.places$e}")]
            .iter()
            .any(|printed| Self::parse(printed).as_ref() == Some(self))
    }
}
