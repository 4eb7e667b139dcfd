//! Tests the decoding of files in the encodings and with the line ends that editors, spreadsheets and other systems use.

use std::fs;
use std::os::unix::fs::symlink;

use super::*;

const TEXT: &str = "ann:1\n\nbøb:2\n";

fn utf16_of(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn all_supported_encodings_and_line_ends_decode_to_the_same_text() {
    let windows = TEXT.replace('\n', "\r\n");
    let marked = |text: &str| format!("\u{feff}{text}");
    let saved = [
        TEXT.as_bytes().to_vec(),
        marked(TEXT).into_bytes(),
        marked(&windows).into_bytes(),
        TEXT.replace('\n', "\r").into_bytes(),
        TEXT.replace('\n', "\r\r\n").into_bytes(),
        utf16_of(&marked(&windows), u16::to_le_bytes),
        utf16_of(&marked(TEXT), u16::to_be_bytes),
    ];
    for bytes in saved {
        let shown = format!("{bytes:02x?}");
        assert_eq!(text(bytes).expect(&shown), TEXT, "{shown}");
    }
    assert_eq!(text(Vec::new()).expect("empty"), "");
}

#[test]
fn decoding_errors_report_line_number_and_cause() {
    let cases: [(&[u8], usize, &str); 9] = [
        (b"ann:1\r\nb\xf6b:2\r\n", 2, "Windows-1252"),
        (b"ann:1\rb\xf6b:2\r", 2, "not UTF-8"),
        (b"ann:1\nbob:2\n\0\0\0", 3, "NUL byte"),
        (b"ann:1\r\nbob:2\x1a", 2, "Ctrl-Z"),
        (b"\xff\xfea\0\n\0b", 2, "cut off"),
        (b"\xff\xfea\0\n\0\x00\xd8b\0", 2, "another encoding"),
        (b"\xff\xfe\0\0a\0\0\0", 1, "UTF-32"),
        (b"a\0\n\0\xf6\0", 1, "UTF-16 without a byte order mark"),
        (b"PK\x03\x04\x14\0\xf6", 1, "spreadsheet"),
    ];
    for (bytes, line, said) in cases {
        let fault = text(bytes.to_vec()).expect_err(said);
        assert_eq!(fault.line(), Some(line), "{fault}");
        assert!(fault.wrong().contains(said), "{fault}");
    }
}

#[test]
fn error_for_unreadable_file_names_path_and_cause() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = |name: &str| directory.path().join(name);
    symlink("nowhere", at("link")).expect("linked");
    fs::write(at("large"), "123456").expect("written");
    for (path, said) in [
        (at("missing"), "no such file"),
        (at("link"), "fix the link"),
        (directory.path().to_owned(), "is a directory"),
        (at("large"), "more than the 5 bytes"),
    ] {
        let fault = read(&path, 5).expect_err(said);
        assert!(fault.at(&path).starts_with(&format!("{}: ", path.display())), "{fault}");
        assert!(fault.wrong().contains(said), "{fault}");
        assert_eq!(fault.is_missing(), matches!(said, "no such file" | "fix the link"), "{fault}");
    }
    assert_eq!(read(&at("large"), 6).expect("small enough"), "123456");
}

#[test]
fn secrets_may_be_binary_and_pem_may_be_inside_text() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("key");
    assert_eq!(secret(b"\xef\xbb\xbfsecret\r\n".to_vec()), b"secret\n");
    for random in [&b"\xf6\0\r\n\x01"[..], b"\xff\xfe\x12\x34\x56\x21"] {
        assert_eq!(secret(random.to_vec()), random);
    }
    let pem = |bytes: &[u8]| {
        fs::write(&path, bytes).expect("written");
        String::from_utf8_lossy(&read_pem(&path, 1000).expect("read")).into_owned()
    };
    let part = "-----BEGIN A-----\nAAAA\n-----END A-----\n";
    assert_eq!(pem(part.as_bytes()), part);
    assert_eq!(pem(format!("\u{feff}{}", part.replace('\n', " \r\n")).as_bytes()), part);
    assert_eq!(pem(&utf16_of(&format!("\u{feff}{part}"), u16::to_le_bytes)), part);
    let indented = format!("  {}", part.replace('\n', "\r\n  "));
    let behind_latin = [b"subject: M\xfcller\r\n", indented.as_bytes()].concat();
    assert!(pem(&behind_latin).ends_with(part));
    assert_eq!(pem(b"\x30\x82 no pem "), String::from_utf8_lossy(b"\x30\x82 no pem "));
}

#[test]
fn password_in_utf_16_needs_its_byte_order_mark() {
    assert_eq!(password(b"\xff\xfep\0w\0".to_vec()).expect("UTF-16"), b"pw");
    assert!(password(b"p\0w\0".to_vec()).expect_err("no mark").wrong().contains("NUL byte"));
}

#[test]
fn joined_pem_files_get_a_line_end_between_them() {
    let part = "-----BEGIN A-----\nAAAA\n-----END A-----";
    for between in ["", " ", "\u{feff}", "Bag Attributes\n"] {
        let read = String::from_utf8(pem(format!("{part}{between}{part}").into_bytes())).expect("text");
        assert_eq!(read.lines().filter(|line| *line == "-----BEGIN A-----").count(), 2, "{read}");
    }
    let commented = format!("# -----BEGIN A-----\n{part}\n");
    assert_eq!(pem(commented.clone().into_bytes()), commented.as_bytes());
}

#[test]
fn pipe_is_read_only_up_to_the_limit() {
    assert_eq!(read_at_most(io::repeat(1), 0, 5).expect("read"), None);
    assert_eq!(read_at_most(&b"12345"[..], 0, 5).expect("read").as_deref(), Some(&b"12345"[..]));
}
