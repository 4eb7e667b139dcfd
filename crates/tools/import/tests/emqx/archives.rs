//! Helpers that build and read EMQX backup archives for the import tests.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::process::Command;
use std::sync::LazyLock;
use std::time::SystemTime;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use quartet_import::Note;
use quartet_import::emqx::{self, Error, Export};

pub(crate) const USERS: &str = "mnesia/emqx_authn_mnesia";
pub(crate) const RULES: &str = "mnesia/emqx_acl";

/// The standard test backup, which `emqx-backup.escript` generates. `FILES` holds its unpacked files.
pub(crate) static BACKUP: LazyLock<Vec<u8>> = LazyLock::new(|| by_mnesia("sha256"));
pub(crate) static FILES: LazyLock<BTreeMap<String, Vec<u8>>> = LazyLock::new(|| {
    let mut files = BTreeMap::new();
    for entry in tar::Archive::new(GzDecoder::new(BACKUP.as_slice())).entries().expect("entries") {
        let mut entry = entry.expect("an entry");
        let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let name = path.split_once('/').expect("a directory").1.to_owned();
        entry.read_to_end(files.entry(name).or_default()).expect("its bytes");
    }
    files
});

pub(crate) fn by_mnesia(algorithm: &str) -> Vec<u8> {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("backup.tar.gz");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/admin/import/emqx-backup.escript");
    let status = Command::new("escript").arg(script).arg(&file).arg(algorithm).status();
    assert!(status.expect("escript; install erlang-base, erlang-mnesia and erlang-crypto").success());
    std::fs::read(file).expect("the backup")
}

pub(crate) fn read(archive: &[u8]) -> Result<Export, Error> {
    emqx::read(archive, SystemTime::now())
}

pub(crate) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(bytes).expect("written");
    gzip.finish().expect("finished")
}

/// Reads an archive of `META.hocon` and these files.
pub(crate) fn read_files(files: &[(&str, &[u8])]) -> Result<Export, Error> {
    let mut tar = tar::Builder::new(Vec::new());
    for (name, bytes) in [("META.hocon", b"version = \"5.8.6\"".as_slice())].iter().chain(files) {
        let mut header = tar::Header::new_ustar();
        header.set_size(bytes.len() as u64);
        tar.append_data(&mut header, format!("backup/{name}"), *bytes).expect("appended");
    }
    read(&gzip(&tar.into_inner().expect("finished")))
}

/// Imports a backup that has `config` as its `cluster.hocon`, and the named tables of the standard test backup.
pub(crate) fn configured(config: &str, tables: &[&str]) -> Export {
    let mut files = vec![("cluster.hocon", config.as_bytes())];
    files.extend(tables.iter().map(|name| (*name, FILES[*name].as_slice())));
    read_files(&files).expect(config)
}

pub(crate) fn authorization(rules: &str, no_match: &str) -> String {
    format!("authorization {{no_match = {no_match}, sources = [{{type = file, rules = {rules:?}}}]}}\n")
}

pub(crate) fn note<'a>(export: &'a Export, original: &str) -> &'a Note {
    let found = export.notes.iter().find(|note| note.original.contains(original));
    found.unwrap_or_else(|| panic!("no note on {original}: {:#?}", export.notes))
}

/// The lines of the generated ACL that follow `default deny`.
pub(crate) fn lines(export: &Export) -> Vec<&str> {
    let list = export.access_list.as_deref().expect("a list");
    list.split_once("default deny\n").expect("a default").1.lines().collect()
}
