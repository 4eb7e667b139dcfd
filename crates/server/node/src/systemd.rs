//! Notifies systemd of the state of this process, for units with `Type=notify`.

use sd_notify::NotifyState;

/// Sends the notification if systemd started this process. A failure has no effect.
pub(crate) fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::debug!("cannot notify systemd: {error}");
    }
}
