//! The files that this node cannot use, for the status and the metrics.

use quartet_admin::alarms::{Alarm, AlarmKind};
use quartet_configuration::access_file;
use quartet_edge::file_watch::RefusedFile;

use crate::handle::Handle;

const REMEDY: &str = "the node goes on with the version before, and may not start again until the file is corrected \
    (quartet config check lists all faults)";

/// One alarm for each file, with its first fault. Several settings may name one file.
pub(crate) fn refused(handle: &Handle) -> Vec<Alarm> {
    let mut files = [
        handle.context.authentication.refused(),
        handle.certificates.refused(),
        handle.alarms.access_file.watch.refused(),
        handle.alarms.next_start.refused(),
    ]
    .concat();
    files.sort_by(|one, other| one.path.cmp(&other.path));
    files.dedup_by(|one, other| one.path == other.path);
    let alarm = |RefusedFile { setting, fault, .. }| {
        let kind = if setting.starts_with("authentication.") {
            AlarmKind::LoginFileRefused
        } else {
            AlarmKind::FileRefused
        };
        match handle
            .alarms
            .access_file
            .forcing_command
            .load_full()
            .filter(|_| setting == access_file::SETTING)
        {
            Some(command) => {
                let remedy =
                    format!("the ACL in force stays; correct the file, or accept that with {command}");
                Alarm::new(kind, &setting, fault, remedy)
            }
            None => Alarm::new(kind, &setting, fault, REMEDY),
        }
    };
    files.into_iter().map(alarm).collect()
}
