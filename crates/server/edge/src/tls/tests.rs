//! Tests of loading TLS files: valid ones, each kind of invalid one, and files that change while the node runs.

use std::fs;
use std::sync::Arc;

use x509_parser::time::ASN1Time;

use super::issuing::Authority;
use super::*;
use quartet_metrics::Metrics;

#[test]
fn error_for_an_invalid_tls_file_names_the_file_and_a_remedy() {
    let authority = Authority::new();
    let (good, key) = authority.issue(2000, 3000);
    let (_, other_key) = authority.issue(2000, 3000);
    let (old, old_key) = authority.issue(2000, 2001);
    let (young, young_key) = authority.issue(3000, 3001);
    let read = |certificate: &str, key: &str| {
        authority.write(certificate, key);
        TlsConfigs::read(&authority.config())
    };
    assert!(read(&good, &key).is_ok());
    let half = good.split_at(good.len() / 2).0;
    let encrypted = key.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
    let cases = [
        ("", &*key, "certificate", "there is no certificate in it"),
        (half, &key, "certificate", "it is not whole PEM"),
        (
            "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
            &key,
            "certificate",
            "issued again",
        ),
        (&old, &old_key, "certificate", "has expired on Jan  1 00:00:00 2001"),
        (&young, &young_key, "certificate", "is valid from Jan  1 00:00:00 3000"),
        (&good, "", "key", "there is no private key in it"),
        (&good, &encrypted, "key", "openssl pkey"),
        (&good, &other_key, "key", "does not fit the certificate in"),
    ];
    for (certificate, key, setting, said) in cases {
        let fault = read(certificate, key).err().expect(said).to_string();
        assert!(fault.starts_with(&format!("listener.0.{setting} = \"/")), "{fault}");
        assert!(fault.contains(said) && fault.contains(';') && !fault.contains('\n'), "{fault}");
    }
    authority.write(&good, &key);
    let mut elsewhere = authority.config();
    elsewhere.authority = Some(PemFile { setting: "x".to_owned(), path: "/nowhere/ca.pem".into() });
    let fault = TlsConfigs::read(&elsewhere).err().expect("refused").to_string();
    assert!(fault.starts_with("x = \"/nowhere/ca.pem\": there is no such file"), "{fault}");
}

#[test]
fn pem_files_that_are_joined_without_a_line_end_lose_nothing() {
    let authority = Authority::new();
    let (own, key) = authority.issue(2000, 3000);
    let (second, _) = authority.issue(2000, 3000);
    let joined = [own.trim_end(), second.trim_end(), &key].concat();
    authority.write(&joined, &joined);
    let config = authority.config();
    assert_eq!(pem::certificates(&config.certificate).expect("read").len(), 2);
    assert!(TlsConfigs::read(&config).is_ok());
    fs::write(&config.certificate.path, [utf_16(&own), utf_16(&second)].concat()).expect("written");
    assert_eq!(pem::certificates(&config.certificate).expect("read").len(), 2);
}

fn utf_16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn certificate_in_another_form_or_place_is_refused_for_that_cause() {
    let authority = Authority::new();
    let (own, key) = authority.issue(2000, 3000);
    let (other, _) = authority.issue(2000, 3000);
    authority.write(&own, &key);
    let config = authority.config();
    let der = pem::certificates(&config.certificate).expect("read")[0].to_vec();
    let trusted = own.replace("CERTIFICATE", "TRUSTED CERTIFICATE");
    let cases: [(Vec<u8>, &str); 10] = [
        (trusted.clone().into(), "a TRUSTED CERTIFICATE"),
        ((trusted + &other).into(), "a TRUSTED CERTIFICATE"),
        (own.replace("CERTIFICATE", "PKCS7").into(), "openssl pkcs7 -print_certs"),
        (b"\x30\x82\x01\x90\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02\xa0".into(), "PKCS #7 in DER"),
        (b"\x30\x82\x04\x10\x02\x01\x03\x30\x82".into(), "PKCS #12"),
        ([own.as_bytes(), &der].concat(), "a part in DER or UTF-16 beside"),
        ([own.as_bytes(), &utf_16(&other)].concat(), "a part in DER or UTF-16 beside"),
        ((own.clone() + &other.replace("CERTIFICATE", "X509 CERTIFICATE")).into(), "an X509 CERTIFICATE"),
        (der, "openssl x509 -inform DER"),
        ((other + &own).into(), "certificate number 2; put that one first"),
    ];
    for (content, said) in cases {
        fs::write(&config.certificate.path, content).expect("written");
        let fault = TlsConfigs::read(&config).err().expect(said).to_string();
        assert!(fault.starts_with("listener.0.certificate = ") && fault.contains(said), "{fault}");
    }
}

/// A certificate without extensions, as `openssl x509 -req` makes it.
const VERSION_1: &str = "\
-----BEGIN CERTIFICATE-----
MIIBIjCByAIUf/7X4UkggsbxkV3TP64BqRvs49QwCgYIKoZIzj0EAwIwEzERMA8G
A1UEAwwIUGxhbnQgQ0EwIBcNMjYxMjIyMjMyNTEwWhgPMjEyNjExMjgyMzI1MTBa
MBIxEDAOBgNVBAMMB3ByZXNzLTcwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAATG
3lRYqMxJZEH6mYVFx+REJWGgQsH8EuWChyFy6gZj9ZJRGILgesYqS1YkSNS5VdgK
1gIiXKAWrq9r+n7hWJOVMAoGCCqGSM49BAMCA0kAMEYCIQC3C3gPjhSd4s8ubTSj
DIZ1/Dcq2WcIF+JTPclbzuNXTQIhAJ7ehjMrF62tCXj1Q+KDBlqA9uxcIwgqvZej
Pnin4Sgr
-----END CERTIFICATE-----
";

#[test]
fn x509_version_1_certificate_is_rejected_with_a_command_to_reissue_it() {
    let authority = Authority::new();
    let (_, key) = authority.issue(2000, 3000);
    authority.write(VERSION_1, &key);
    let fault = TlsConfigs::read(&authority.config()).err().expect("refused").to_string();
    for words in ["listener.0.certificate = ", "X.509 version 1", "-extfile", "quartet cert node NAME HOST"] {
        assert!(fault.contains(words), "{fault}");
    }
}

#[test]
fn certificates_that_clients_refuse_cause_warnings() {
    let authority = Authority::new();
    let now = ASN1Time::now();
    let warned = |names: &[&str], usage: Option<rcgen::ExtendedKeyUsagePurpose>| {
        let (certificate, key) = authority.issue_for(names, usage);
        authority.write(&certificate, &key);
        let config = authority.config();
        let read = TlsConfigs::read(&config).expect("good enough to start");
        assert_eq!(read.overdue(&config, now), []);
        read.doubtful(&config).map(|warning| format!("{}: {}", warning.text, warning.remedy))
    };
    assert_eq!(warned(&["localhost"], None), None);
    assert_eq!(warned(&["127.0.0.1"], Some(rcgen::ExtendedKeyUsagePurpose::ServerAuth)), None);
    let nameless = warned(&[], None).expect("warned");
    assert!(nameless.contains("names no host") && nameless.contains("subjectAltName"), "{nameless}");
    let of_client = warned(&["localhost"], Some(rcgen::ExtendedKeyUsagePurpose::ClientAuth)).expect("warned");
    assert!(of_client.contains("no serverAuth"), "{of_client}");
}

#[test]
fn changed_certificate_files_are_reloaded_only_if_valid() {
    let authority = Authority::new();
    let metrics = Arc::new(Metrics::default());
    let certificates = Certificates::new(Arc::clone(&metrics));
    let now = ASN1Time::now();
    let (certificate, key) = authority.issue(2000, 3000);
    authority.write(&certificate, &key);
    let identity = certificates.load(authority.config()).expect("good");
    let first = identity.server();
    let look_twice = || (0..2).for_each(|_| certificates.look(now));
    look_twice();
    assert!(Arc::ptr_eq(&first, &identity.server()), "nothing has changed");

    // Only the certificate has changed: its key will follow later, or never.
    let (certificate, key) = authority.issue(2000, 3001);
    let own = authority.path();
    fs::write(own.join("a.crt"), &certificate).expect("written");
    certificates.look(now);
    assert_eq!(
        metrics.edge.certificates_refused("listener.0.key"),
        0,
        "a file that has just changed is left to settle"
    );
    certificates.look(now);
    certificates.look(now);
    assert_eq!(metrics.edge.certificates_refused("listener.0.key"), 1, "told once");
    assert!(Arc::ptr_eq(&first, &identity.server()), "the old one holds");
    assert_eq!(certificates.refused()[0].path, own.join("a.key"));
    let faults = certificates.reload(&[]).expect_err("refused, and said");
    assert!(faults.len() == 1 && faults[0].to_string().contains("does not fit"), "{faults:?}");
    assert!(Arc::ptr_eq(&first, &identity.server()), "the old one still holds");

    fs::write(own.join("a.key"), &key).expect("written");
    look_twice();
    let second = identity.server();
    assert!(!Arc::ptr_eq(&first, &second), "the new one is in force");
    assert_eq!(certificates.refused(), []);

    // A reload reads the files at once.
    let (certificate, key) = authority.issue(2000, 3002);
    authority.write(&certificate, &key);
    let renewals = certificates.reload(&[]).expect("good");
    assert_eq!(renewals.len(), 1);
    assert_eq!(renewals[0].setting, "listener.0.certificate");
    assert!(renewals[0].from.contains("3001") && renewals[0].to.contains("3002"), "{renewals:?}");
    assert!(!Arc::ptr_eq(&second, &identity.server()));
    assert_eq!(certificates.reload(&[]).expect("good"), [], "nothing is new");
}

#[test]
fn valid_renewal_is_picked_up_after_a_reload_failed_on_another_certificate() {
    let certificates = Certificates::new(Arc::default());
    let [good, bad] = [Authority::new(), Authority::new()];
    let [identity, _] = [&good, &bad].map(|authority| {
        let (certificate, key) = authority.issue(2000, 3000);
        authority.write(&certificate, &key);
        certificates.load(authority.config()).expect("good")
    });
    let first = identity.server();
    // Write the certificate twice so that the file's size changes. Its timestamp may not, within one tick of the file system's clock.
    let (certificate, key) = good.issue(2000, 3001);
    good.write(&certificate.repeat(2), &key);
    bad.write("", "");
    certificates.reload(&[]).expect_err("refused");
    (0..2).for_each(|_| certificates.look(ASN1Time::now()));
    assert!(!Arc::ptr_eq(&first, &identity.server()));
}

#[test]
fn short_lived_certificate_is_reported_only_when_its_renewal_is_overdue() {
    let at = |hour: i64| ASN1Time::from_timestamp(hour * 3600).expect("a date");
    let (config, validity) = (Authority::new().config(), validity::Validity::between(at(0), at(144)));
    let is_urgent = |hour| ends::of(&config, validity, at(hour)).first().map(|end| end.is_urgent);
    assert_eq!([1, 100, 110, 135].map(is_urgent), [None, None, Some(false), Some(true)]);
}
