//! Tests of the private CA: its certificates have the right content, and no file is overwritten.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use quartet_edge::tls::holder::{HolderNames, HolderRole};
use tempfile::TempDir;

use super::authority::{Authority, Holder};
use super::description::of_file;

fn holder(role: HolderRole, name: &str, hosts: &[&str]) -> Holder {
    Holder { role, name: name.to_owned(), hosts: hosts.iter().map(|host| (*host).to_owned()).collect() }
}

fn authority() -> (TempDir, Authority) {
    let dir = tempfile::tempdir().expect("a directory");
    Authority::make(dir.path(), 100).expect("made");
    let authority = Authority::open(dir.path()).expect("opened");
    (dir, authority)
}

fn described(path: &Path) -> String {
    let text = fs::read(path).expect("there");
    of_file(path, &text).expect("certificates").iter().map(ToString::to_string).collect()
}

fn names(path: &Path) -> HolderNames {
    let text = fs::read(path).expect("there");
    let (_, pem) = x509_parser::pem::parse_x509_pem(&text).expect("PEM");
    HolderNames::of(&pem.contents)
}

#[test]
fn keys_of_the_ca_and_of_its_certificates_are_on_p_256() {
    let dir = tempfile::tempdir().expect("a directory");
    let of_ca = Authority::make(dir.path(), 100).expect("made");
    let authority = Authority::open(dir.path()).expect("opened");
    let of_node = authority.issue(dir.path(), &holder(HolderRole::Node, "node-1", &[]), 30).expect("issued");
    for files in [of_ca, of_node] {
        let key = rcgen::KeyPair::from_pem(&fs::read_to_string(&files.key).expect("there")).expect("a key");
        assert_eq!(key.algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
    }
}

#[test]
fn issued_certificate_names_its_role_and_hosts_and_does_not_outlive_the_ca() {
    let (dir, authority) = authority();
    let node = holder(HolderRole::Node, "node-1", &["10.0.0.1", "mqtt.example.org"]);
    let node = authority.issue(dir.path(), &node, 30).expect("a node's");
    assert_eq!(names(&node.certificate).nodes, ["node-1"]);
    let text = described(&node.certificate);
    assert!(text.contains("good for     node node-1, host 10.0.0.1, host mqtt.example.org\n"), "{text}");
    assert!(text.contains(", 29 days left\n") || text.contains(", 30 days left\n"), "{text}");
    let operator = authority.issue(dir.path(), &holder(HolderRole::Operator, "eve", &[]), 30).expect("one");
    assert_eq!(
        names(&operator.certificate),
        HolderNames { nodes: vec![], operators: vec!["eve".to_owned()] }
    );
    let client = authority.issue(dir.path(), &holder(HolderRole::Client, "alice", &[]), 30).expect("one");
    assert_eq!(names(&client.certificate), HolderNames::default());
    // No certificate is valid longer than its CA.
    let long = authority.issue(dir.path(), &holder(HolderRole::Client, "bob", &[]), 5000).expect("one");
    let text = described(&long.certificate);
    assert!(text.contains(", 99 days left\n") || text.contains(", 100 days left\n"), "{text}");
}

#[test]
fn keys_are_private_and_files_are_not_overwritten() {
    let (dir, authority) = authority();
    let node = holder(HolderRole::Node, "node-1", &[]);
    let pair = authority.issue(dir.path(), &node, 30).expect("made");
    for key in [&pair.key, &dir.path().join("authority.key")] {
        assert_eq!(fs::metadata(key).expect("there").permissions().mode() & 0o777, 0o600);
    }
    let before = fs::read(&pair.key).expect("there");
    let error = authority.issue(dir.path(), &node, 30).expect_err("there already").to_string();
    assert!(error.contains("is not written over") && error.contains("quartet cert renew"), "{error}");
    assert_eq!(fs::read(&pair.key).expect("there"), before);
    assert!(Authority::make(dir.path(), 1).is_err());
    assert!(authority.issue(dir.path(), &holder(HolderRole::Client, "authority", &[]), 1).is_err());
}

#[test]
fn a_renewed_certificate_keeps_its_holder_and_its_key() {
    let (dir, authority) = authority();
    let node = holder(HolderRole::Node, "node-1", &["::1", "localhost"]);
    let pair = authority.issue(dir.path(), &node, 3).expect("made");
    let (before, key) = (described(&pair.certificate), fs::read(&pair.key).expect("there"));
    authority.renew(&pair.certificate, 50, &[]).expect("renewed");
    let after = described(&pair.certificate);
    let line = |text: &str, head: &str| {
        text.lines().find(|line| line.trim_start().starts_with(head)).map(str::to_owned).expect("a line")
    };
    for same in ["subject", "good for", "signed by"] {
        assert_eq!(line(&before, same), line(&after, same));
    }
    assert_ne!(line(&before, "holds"), line(&after, "holds"));
    assert_eq!(fs::read(&pair.key).expect("there"), key);
    let (_elsewhere, other) = self::authority();
    let error = other.renew(&pair.certificate, 50, &[]).expect_err("another CA's").to_string();
    assert!(error.contains("was not made by the CA"), "{error}");
}

#[test]
fn errors_for_a_missing_ca_a_missing_key_or_a_wrong_file_explain_the_problem() {
    let dir = tempfile::tempdir().expect("a directory");
    let error = Authority::open(dir.path()).err().expect("none here").to_string();
    assert!(error.contains("quartet cert authority --dir"), "{error}");
    let pair = Authority::make(dir.path(), 1).expect("made");
    let text = fs::read(&pair.key).expect("there");
    let error = of_file(&pair.key, &text).expect_err("a key").to_string();
    assert!(error.contains("private key"), "{error}");
    fs::remove_file(&pair.key).expect("removed");
    let error = Authority::open(dir.path()).err().expect("no key").to_string();
    assert!(error.contains("run this where"), "{error}");
}
