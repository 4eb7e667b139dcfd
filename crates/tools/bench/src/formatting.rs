//! Readable numbers, and the colours of the output. `anstream` removes colours if the output is not a terminal.

use anstyle::{AnsiColor, Style};
use quartet_units::grouped;

/// The style of a value that has improved.
pub(crate) const GOOD: Style = AnsiColor::Green.on_default();
/// The style of a value that has worsened, or of an error.
pub(crate) const BAD: Style = AnsiColor::Red.on_default().bold();
/// The style of a warning.
pub(crate) const WARNING: Style = AnsiColor::Yellow.on_default();
/// The style of a title.
pub(crate) const STRONG: Style = Style::new().bold();
/// The style of less important text.
pub(crate) const FAINT: Style = Style::new().dimmed();

/// Formats a count with its noun in the singular or plural: "1 pair", "2 pairs".
pub(crate) fn counted(count: u32, one: &str) -> String {
    format!("{} {one}{}", grouped(count.into()), if count == 1 { "" } else { "s" })
}

/// A number with three significant digits or more: `153,688`, `41.3`, `0.412`.
pub(crate) fn number(value: f64) -> String {
    match value {
        value if value >= 1000.0 => grouped(value.round() as u64),
        value if value >= 100.0 => format!("{value:.0}"),
        value if value >= 10.0 => format!("{value:.1}"),
        value if value >= 1.0 => format!("{value:.2}"),
        value => format!("{value:.3}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers() {
        assert_eq!(
            [0.0, 0.41239, 4.1239, 41.239, 412.39, 41_239.0].map(number),
            ["0.000", "0.412", "4.12", "41.2", "412", "41,239"]
        );
    }
}
