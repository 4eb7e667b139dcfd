//! Tests the import with truncated, corrupted and oversized EMQX backups.

use crate::archives::{BACKUP, FILES, RULES, USERS, gzip, read, read_files};

#[test]
fn truncated_archive_is_rejected_and_a_flipped_bit_never_alters_the_import() {
    let whole = read(&BACKUP).expect("read");
    for at in (0..BACKUP.len()).step_by(7).chain(BACKUP.len() - 9..BACKUP.len()) {
        let error = read(&BACKUP[..at]).expect_err("cut").to_string();
        assert!(error.contains("cut off"), "{at}: {error}");
        let mut changed = BACKUP.clone();
        changed[at] ^= 0x10;
        // Some bits of a gzip file are insignificant. If the import succeeds, its result must be unchanged.
        if let Ok(export) = read(&changed) {
            assert_eq!((&export.password_file, &export.notes), (&whole.password_file, &whole.notes), "{at}");
        }
    }
}

#[test]
fn corrupted_file_in_a_backup_gives_an_error_naming_it_or_a_valid_acl() {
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

/// Returns the test backup's user table with one log item appended. The item contains `term`, and claims that it has `length` bytes.
fn with_item(length: usize, term: &[u8]) -> Vec<u8> {
    [&FILES[USERS], u32::try_from(length + 1).expect("a length").to_be_bytes().as_slice(), b"bWLA\x83", term]
        .concat()
}

#[test]
fn deletion_entry_in_a_mnesia_table_removes_the_user() {
    let term = b"h\x02w\x11emqx_authn_mnesiah\x02w\x0bmqtt:globalm\0\0\0\x03ann";
    let export = read_files(&[(USERS, &with_item(term.len(), term))]).expect("read");
    assert!(export.password_file.expect("users").starts_with("bob:"));
}

#[test]
fn oversized_or_unsupported_backup_fails_with_an_error_naming_the_cause() {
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
