//! The progress bar of a backup. It is drawn only on a terminal, and removed when it is dropped.

use indicatif::{ProgressBar, ProgressStyle};

/// Creates a progress bar that shows a byte count without a total.
pub(super) fn progress_bar(doing: &'static str) -> ProgressBar {
    ProgressBar::no_length().with_style(style("{msg} {bytes}")).with_message(doing)
}

/// Sets the expected total of the progress bar to `all` bytes. Does nothing for 0, which means unknown.
pub(super) fn expect_bytes(progress: &ProgressBar, all: u64) {
    if all > 0 {
        progress.set_style(style("{msg} {bar:30} {bytes} of about {total_bytes}"));
        progress.set_length(all);
    }
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("a valid template")
}
