//! The colours of the output, and their meanings. `anstream` removes them in pipes and files, and if `NO_COLOR` is set.

use anstyle::{AnsiColor, Style};

/// No colour.
pub(crate) const PLAIN: Style = Style::new();
/// Style for a healthy state or a success.
pub(crate) const GOOD: Style = AnsiColor::Green.on_default();
/// Style for something that works, but needs attention.
pub(crate) const WARNING: Style = AnsiColor::Yellow.on_default();
/// Style for a failure.
pub(crate) const BAD: Style = AnsiColor::Red.on_default().bold();
/// Important text.
pub(crate) const STRONG: Style = Style::new().bold();
/// Less important text.
pub(crate) const FAINT: Style = Style::new().dimmed();
