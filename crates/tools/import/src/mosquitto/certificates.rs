//! Imports certificate and key files. Such files are renewed in place, so a node on this machine uses the originals. Nodes on other
//! machines get copies.

use std::path::PathBuf;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use x509_parser::pem::Pem;

use super::lines::Line;
use super::{Import, LARGEST_FILE, Placement};
use crate::Outcome;
pub(super) use crate::machine::CertificateHolder;

/// Imports the file that `line` names; `what` describes it in the report. Returns the path for `quartet.toml`: the original path, or `name`
/// if the file is copied.
pub(super) fn carry(
    line: &Line,
    what: &str,
    name: String,
    import: &mut Import<'_>,
) -> Result<String, String> {
    let (bytes, path) = (import.file(line)?, import.find(line)?);
    let Some(text) = path.to_str().filter(|_| import.placement == Placement::ThisMachine) else {
        let text = format!(
            "{what}: {name} is a copy of {}. Renewals do not reach it: have each one copied there, on every node",
            path.display()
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

/// Imports the CA certificates in `bytes` (see [`authorities`]), and returns their path for `quartet.toml`. CAs from a directory are always
/// copied into one file, because a node cannot use a directory.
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
    for line in named.into_iter().flatten() {
        let text = format!(
            "{what}: {name} is a copy of the certificates in {}. Renewals do not reach it: change it when they change",
            import.find(line)?.display()
        );
        line.say(Outcome::Differs, text);
    }
    import.installation.files.insert(name.clone(), bytes);
    Ok(name)
}

/// Adds a report note to `line` if TLS libraries would reject the first certificate in `file`.
pub(super) fn note_defect(line: &Line, file: &[u8], holder: CertificateHolder, import: &Import<'_>) {
    if let Some(defect) = all_in(file).first().and_then(|own| import.machine.defect(&own.contents, holder)) {
        line.say(Outcome::Differs, format!("{defect}; then import again"));
    }
}

/// Reads the CA certificates of a `cafile` line and a `capath` line into one PEM text. `None` if neither supplies any.
pub(super) fn authorities(
    [file, directory]: [Option<&Line>; 2],
    import: &Import<'_>,
) -> Result<Option<Vec<u8>>, String> {
    let mut all = file.map(|line| import.file(line)).transpose()?;
    let Some(line) = directory else { return Ok(all) };
    let mut found = Vec::new();
    for path in import.machine.files(&import.find(line)?).map_err(|why| line.fault(&why))? {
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

/// Whether the server's certificate file relies on OpenSSL to complete the chain from the CA file. That is so if `file` holds a single
/// certificate whose issuer is an intermediate CA in `authorities`.
pub(super) fn lacks_chain(file: &[u8], authorities: &[u8]) -> bool {
    let own = all_in(file);
    let Some((_, wanted)) = own.first().filter(|_| own.len() == 1).and_then(names) else { return false };
    all_in(authorities)
        .iter()
        .filter_map(names)
        .any(|(subject, issuer)| subject == wanted && issuer != subject)
}

/// Returns the raw subject and issuer names of a certificate, or `None` if it cannot be parsed.
pub(super) fn names(pem: &Pem) -> Option<(Vec<u8>, Vec<u8>)> {
    let certificate = pem.parse_x509().ok()?;
    Some((certificate.subject().as_raw().to_vec(), certificate.issuer().as_raw().to_vec()))
}

/// The certificates in a file.
pub(super) fn all_in(file: &[u8]) -> Vec<Pem> {
    let file = quartet_text_file::pem(file.to_vec());
    Pem::iter_from_buffer(&file).map_while(Result::ok).filter(|pem| pem.label == "CERTIFICATE").collect()
}

fn append(file: &mut Vec<u8>, certificate: &Pem) {
    file.extend(b"\n-----BEGIN CERTIFICATE-----\n");
    for line in certificate.contents.chunks(48) {
        file.extend(STANDARD.encode(line).bytes().chain(*b"\n"));
    }
    file.extend(b"-----END CERTIFICATE-----\n");
}
