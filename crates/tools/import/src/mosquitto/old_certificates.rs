//! Looks for client certificates that Mosquitto accepts but Quartet rejects. Copies of client certificates are often stored next to their
//! CA.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::Import;
use super::certificates::{self, CertificateHolder};
use super::lines::Section;
use crate::Outcome;

/// The report's general warning, for client certificates that are not on this machine and so cannot be checked.
pub(super) const WARNING: &str = "Certificates of X.509 version 1, which `openssl x509 -req` makes without -extfile, are refused; so \
    are those with SHA-1, with an RSA key below 2048 bits, or with CA:TRUE. Before the move, check one of each kind of device with \
    `quartet cert show FILE`: it says how to sign it again";

/// The maximum number of files to examine for one listener. Reading them takes a few seconds.
const MOST_FILES: usize = 10_000;

/// The maximum number of rejected certificates that the report lists for one listener. The remedy is the same for all.
const MOST_NAMED: usize = 20;

/// The maximum size of a file to examine, in bytes. A certificate with its chain has a few thousand bytes.
const LARGEST: u64 = 64 << 10;

/// Adds a report note for each client certificate near the listener's files that one of `authorities` issued and that Quartet would reject.
/// `own` is the listener's server certificate, which is skipped.
pub(super) fn name(listener: &Section<'_>, own: &[u8], authorities: &[u8], import: &mut Import<'_>) {
    let issuers: BTreeSet<_> = certificates::all_in(authorities)
        .iter()
        .filter_map(certificates::names)
        .map(|(subject, _)| subject)
        .collect();
    let own = certificates::all_in(own);
    let mut found = Vec::new();
    for path in nearby(listener, import).into_iter().take(MOST_FILES) {
        // Ignore unreadable files: the directory may also hold private keys and files of other users.
        let all = certificates::all_in(&import.machine.bytes(&path, LARGEST).unwrap_or_default());
        let Some(first) = all.first().filter(|first| own.iter().all(|own| own.contents != first.contents))
        else {
            continue;
        };
        let is_of_client = certificates::names(first)
            .is_some_and(|(subject, issuer)| issuers.contains(&issuer) && !issuers.contains(&subject));
        if is_of_client
            && let Some(defect) = import.machine.defect(&first.contents, CertificateHolder::Client)
        {
            let subject = first.parse_x509().map(|certificate| certificate.subject().to_string());
            found.push((path, subject.unwrap_or_default(), defect));
        }
    }
    let more = found.split_off(found.len().min(MOST_NAMED)).len();
    let mut notes: Vec<_> = found
        .into_iter()
        .map(|(path, subject, defect)| {
            (format!("{} ({subject})", path.display()), format!("its client is refused: {defect}"))
        })
        .collect();
    notes.extend((more > 0).then(|| (format!("{more} more"), "their clients are refused too".to_owned())));
    for (original, text) in notes {
        // Several listeners may share a CA, so avoid reporting a certificate twice.
        if import.notes.0.iter().all(|note| note.original != original) {
            import.notes.add("old certificates", original, Outcome::Differs, text);
        }
    }
}

/// The files that may be certificates, beside the configuration and beside the listener's own files.
fn nearby(listener: &Section<'_>, import: &Import<'_>) -> BTreeSet<PathBuf> {
    let files = ["cafile", "certfile"].into_iter().filter_map(|option| listener.get(option));
    let beside = files.filter_map(|line| import.find(line).ok()?.parent().map(Path::to_owned));
    let directories: BTreeSet<_> = beside.chain([import.directory.to_owned()]).collect();
    let paths = directories.iter().flat_map(|directory| import.machine.files(directory).unwrap_or_default());
    paths
        .filter(|path| {
            path.extension()
                .is_some_and(|ending| ["crt", "pem", "cer", "cert"].iter().any(|usual| ending == *usual))
        })
        .collect()
}
