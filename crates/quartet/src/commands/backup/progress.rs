//! The progress bar of a backup. It is drawn only on a terminal, and removed when it is dropped.

use indicatif::{ProgressBar, ProgressStyle};

/// Counts bytes, without a known end.
pub(super) fn progress_bar(doing: &'static str) -> ProgressBar {
    ProgressBar::no_length().with_style(style("{msg} {bytes}")).with_message(doing)
}

/// Shows how far it is to `all` bytes. 0 means that their number is not known.
pub(super) fn expect_bytes(progress: &ProgressBar, all: u64) {
    if all > 0 {
        progress.set_style(style("{msg} {bar:30} {bytes} of about {total_bytes}"));
        progress.set_length(all);
    }
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("a valid template")
}
