//! Certificates of clients that Mosquitto takes and a node refuses. Copies of them often lie beside their CA.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::Import;
use super::certificates::{self, CertificateHolder};
use super::lines::Section;
use crate::Outcome;

/// For the certificates that are not on this machine.
pub(super) const WARNING: &str = "Certificates of X.509 version 1, which `openssl x509 -req` makes without -extfile, are refused; so \
    are those with SHA-1, with an RSA key below 2048 bits, or with CA:TRUE. Before the move, check one of each kind of device with \
    `quartet cert show FILE`: it says how to sign it again";

/// Most files that are read for one listener: a few seconds.
const MOST_FILES: usize = 10_000;

/// Most certificates that are named for one listener. The remedy is the same for all.
const MOST_NAMED: usize = 20;

/// Largest file, in bytes. A certificate with its chain has a few thousand.
const LARGEST: u64 = 64 << 10;

/// Adds a note for each such certificate near the listener's files that one of `authorities` has issued. `own` is the listener's.
pub(super) fn name(listener: &Section<'_>, own: &[u8], authorities: &[u8], import: &mut Import<'_>) {
    let issuers: BTreeSet<_> = certificates::all_in(authorities)
        .iter()
        .filter_map(certificates::names)
        .map(|(subject, _)| subject)
        .collect();
    let own = certificates::all_in(own);
    let mut found = Vec::new();
    for path in nearby(listener, import).into_iter().take(MOST_FILES) {
        // Keys, and files of other users, may lie there too.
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
        // Listeners share their CA.
        if import.notes.0.iter().all(|note| note.original != original) {
            import.notes.add("old certificates", original, Outcome::Differs, text);
        }
    }
}

/// The files that may be certificates, beside the configuration and beside the listener's own files.
fn nearby(listener: &Section<'_>, import: &Import<'_>) -> BTreeSet<PathBuf> {
    let files = ["cafile", "certfile"].into_iter().filter_map(|option| listener.get(option));
    let beside = files.filter_map(|line| import.find(&line.value).parent().map(Path::to_owned));
    let directories: BTreeSet<_> = beside.chain([import.directory.to_owned()]).collect();
    let paths = directories.iter().flat_map(|directory| import.machine.files(directory).unwrap_or_default());
    paths
        .filter(|path| {
            path.extension()
                .is_some_and(|ending| ["crt", "pem", "cer", "cert"].iter().any(|usual| ending == *usual))
        })
        .collect()
}
