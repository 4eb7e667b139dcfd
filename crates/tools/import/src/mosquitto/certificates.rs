//! Files of certificates and keys. They are renewed in place, so a node on this machine follows them; others get copies.

use std::path::PathBuf;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use x509_parser::pem::Pem;

use super::lines::Line;
use super::{Import, LARGEST_FILE, Placement};
use crate::Outcome;
pub(super) use crate::machine::CertificateHolder;

/// Carries over the file that a line names for `what`. Returns the path for the configuration: its own, or `name` for a copy.
pub(super) fn carry(
    line: &Line,
    what: &str,
    name: String,
    import: &mut Import<'_>,
) -> Result<String, String> {
    let (bytes, path) = (import.file(line)?, import.find(&line.value));
    let Some(text) = path.to_str().filter(|_| import.placement == Placement::ThisMachine) else {
        let text = format!(
            "{what}: {name} is a copy. Renewals do not reach it: have each one copied there, on every node"
        );
        line.say(Outcome::Differs, text);
        import.installation.files.insert(name.clone(), bytes);
        return Ok(name);
    };
    match path == import.directory.join(&line.value) {
        true => line.say(Outcome::Same, format!("{what}: the node follows {text}")),
        false => line.say(
            Outcome::Differs,
            format!("{what}: the node follows {text}. Keep it there, and see that renewals reach it"),
        ),
    }
    import.installation.followed.insert(PathBuf::from(text));
    Ok(text.to_owned())
}

/// Carries over the CAs in `bytes` (see [`authorities`]), and returns their path for the configuration. A node follows no directory.
pub(super) fn carry_authorities(
    named: [Option<&Line>; 2],
    bytes: Vec<u8>,
    what: &str,
    name: String,
    import: &mut Import<'_>,
) -> Result<String, String> {
    if let [Some(file), None] = named {
        return carry(file, what, name, import);
    }
    let text = format!(
        "{what}: {name} is a copy of these certificates. Renewals do not reach it: change it when they change"
    );
    named.into_iter().flatten().for_each(|line| line.say(Outcome::Differs, &text));
    import.installation.files.insert(name.clone(), bytes);
    Ok(name)
}

/// Says so if the first certificate in a file is one that TLS libraries refuse.
pub(super) fn note_defect(line: &Line, file: &[u8], holder: CertificateHolder, import: &Import<'_>) {
    if let Some(defect) = all_in(file).first().and_then(|own| import.machine.defect(&own.contents, holder)) {
        line.say(Outcome::Differs, format!("{defect}; then import again"));
    }
}

/// The CAs in a file and in a directory; `None` if neither is named.
pub(super) fn authorities(
    [file, directory]: [Option<&Line>; 2],
    import: &Import<'_>,
) -> Result<Option<Vec<u8>>, String> {
    let mut all = file.map(|line| import.file(line)).transpose()?;
    let Some(line) = directory else { return Ok(all) };
    let mut found = Vec::new();
    for path in import.machine.files(&import.find(&line.value)).map_err(|why| line.fault(&why))? {
        // OpenSSL trusts only the files that `openssl rehash` has named.
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_hashed = name.split_once('.').is_some_and(|(hash, number)| {
            hash.len() == 8 && u32::from_str_radix(hash, 16).is_ok() && number.parse::<u8>().is_ok()
        });
        if is_hashed {
            found.extend(all_in(&import.machine.bytes(&path, LARGEST_FILE).map_err(|why| line.fault(&why))?));
        }
    }
    found.sort_by(|one, other| one.contents.cmp(&other.contents));
    found.iter().for_each(|pem| append(all.get_or_insert_default(), pem));
    Ok(all)
}

/// Whether OpenSSL takes a server's chain from the CAs: its file has only its own certificate, whose issuer is among them and
/// is no root.
pub(super) fn lacks_chain(file: &[u8], authorities: &[u8]) -> bool {
    let own = all_in(file);
    let Some((_, wanted)) = own.first().filter(|_| own.len() == 1).and_then(names) else { return false };
    all_in(authorities)
        .iter()
        .filter_map(names)
        .any(|(subject, issuer)| subject == wanted && issuer != subject)
}

/// Subject and issuer.
pub(super) fn names(pem: &Pem) -> Option<(Vec<u8>, Vec<u8>)> {
    let certificate = pem.parse_x509().ok()?;
    Some((certificate.subject().as_raw().to_vec(), certificate.issuer().as_raw().to_vec()))
}

/// The certificates in a file.
pub(super) fn all_in(file: &[u8]) -> Vec<Pem> {
    Pem::iter_from_buffer(file).map_while(Result::ok).filter(|pem| pem.label == "CERTIFICATE").collect()
}

fn append(file: &mut Vec<u8>, certificate: &Pem) {
    file.extend(b"\n-----BEGIN CERTIFICATE-----\n");
    for line in certificate.contents.chunks(48) {
        file.extend(STANDARD.encode(line).bytes().chain(*b"\n"));
    }
    file.extend(b"-----END CERTIFICATE-----\n");
}
