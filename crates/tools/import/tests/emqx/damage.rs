//! Cut, damaged and huge archives.

use crate::archives::{BACKUP, FILES, RULES, USERS, gzip, read, read_files};

#[test]
fn a_cut_or_changed_archive_is_refused() {
    let whole = read(&BACKUP).expect("read");
    for at in (0..BACKUP.len()).step_by(7).chain(BACKUP.len() - 9..BACKUP.len()) {
        let error = read(&BACKUP[..at]).expect_err("cut").to_string();
        assert!(error.contains("cut off"), "{at}: {error}");
        let mut changed = BACKUP.clone();
        changed[at] ^= 0x10;
        // Some bits of gzip mean nothing.
        if let Ok(export) = read(&changed) {
            assert_eq!((&export.password_file, &export.notes), (&whole.password_file, &whole.notes), "{at}");
        }
    }
}

#[test]
fn a_changed_file_gives_an_error_or_a_valid_list() {
    for name in [USERS, RULES, "cluster.hocon", "mnesia/emqx_retainer_message"] {
        for at in 0..FILES[name].len().min(1200) {
            let mut changed = FILES[name].clone();
            changed[at] ^= 1 << (at % 8);
            match read_files(&[(name, &changed)]) {
                Ok(export) => assert!(
                    !export.notes.iter().any(|note| note.text.contains("beyond the limits")),
                    "{name} {at}"
                ),
                Err(error) => assert!(
                    [name, "acl.conf"].iter().any(|place| error.to_string().contains(place)),
                    "{error}"
                ),
            }
        }
    }
}

/// The table of users with one more item.
fn with_item(length: usize, term: &[u8]) -> Vec<u8> {
    [&FILES[USERS], u32::try_from(length + 1).expect("a length").to_be_bytes().as_slice(), b"bWLA\x83", term]
        .concat()
}

#[test]
fn a_deletion_removes_its_record() {
    let term = b"h\x02w\x11emqx_authn_mnesiah\x02w\x0bmqtt:globalm\0\0\0\x03ann";
    let export = read_files(&[(USERS, &with_item(term.len(), term))]).expect("read");
    assert!(export.password_file.expect("users").starts_with("bob:"));
}

#[test]
fn limits_and_other_files_are_named() {
    let claiming = |name: &str, size| {
        let mut header = tar::Header::new_ustar();
        header.set_path(name).expect("a path");
        header.set_size(size);
        header.set_cksum();
        read(&gzip(header.as_bytes()))
    };
    for (result, said) in [
        (read(b"{\"version\": \"4.4\"}"), "no backup of EMQX"),
        (read(&gzip(&[0; 1024])), "META.hocon"),
        (read_files(&[("META.hocon", b"version = \"7.0.0\"")]), "7.0.0"),
        (claiming("backup/other", 3 << 30), "more than 2 GiB"),
        (claiming("backup/cluster.hocon", 1 << 30), "more than 16 MiB"),
        (read_files(&[("cluster.hocon", &b"a {".repeat(50_000))]), "nested too deeply"),
        (read_files(&[("authz/acl.conf", &b"[".repeat(50_000))]), "nested too deeply"),
        (read_files(&[(USERS, &with_item(60_000, &b"h\x01".repeat(30_000)))]), "nested too deeply"),
        (read_files(&[(USERS, &with_item(5, b"l\xff\xff\xff\xff"))]), "too many values"),
        (read_files(&[(USERS, &with_item(1 << 30, b""))]), "more than 257 MiB"),
        (read_files(&[(USERS, &with_item(100, b""))]), "cut off"),
    ] {
        let error = result.expect_err(said).to_string();
        assert!(error.contains(said), "{error}");
    }
}
