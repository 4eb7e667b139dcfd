//! Tests of parsing and exporting cluster files.

use super::secrets::{Source, may_hold_a_key};
use super::write::Export;
use super::*;

const FILE: &str = r#"acl = """
allow everyone all a/#
allow group g all b/#
"""

[streams.orders]
filters = ["orders/#"]
keep = "soon"

[users."ann.b"]
password_env = "ANN"
until = 2027-03-31
"#;

fn parse(text: &str) -> Result<ClusterFile, Vec<Mistake>> {
    read::parse(Path::new("f"), text, &|source| match source {
        Source::Variable("ANN") => Ok("her password\r\n".to_owned()),
        _ => Err("it is missing".to_owned()),
    })
}

#[test]
fn password_env_is_resolved_and_toml_date_becomes_a_string() {
    let Resource { name, value } = parse(FILE).expect("valid").entries.pop().expect("valid").resource;
    assert_eq!((&*name, value), ("ann.b", json!({ "password": "her password", "until": "2027-03-31" })));
}

#[test]
fn digest_ignores_encoding_line_endings_and_whitespace() {
    let windows = FILE.replace('\n', "\r\n");
    let utf16 = format!("\u{feff}{windows}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [
        format!("\u{feff}{windows}").into_bytes(),
        utf16,
        FILE.trim_end().replace(" = ", "\t=\t").into_bytes(),
    ] {
        let saved = parse(&quartet_text_file::text(bytes).expect("valid")).expect("valid");
        assert_eq!(saved.digest(false), parse(FILE).expect("valid").digest(false));
    }
}

#[test]
fn parse_error_has_its_line_number_and_shows_no_secret() {
    for (more, said) in [
        ("password = \"hunter2\"", "never written"),
        ("password = hunter2", "no TOML"),
        ("secret_file = \"gone\"", "it is missing"),
        ("[stream.a]", "did you mean streams?"),
        ("[users.a.b]", "needs quotes"),
        ("[streams.orders]", "duplicate"),
        ("note = “a”", "here is"),
        ("acl_file = \"acl\"", "above the first section"),
    ] {
        let mistakes = parse(&format!("{FILE}{more}\n")).err().expect("refused");
        assert!(
            matches!(&mistakes[..], [(13, text)] if text.contains(said) && !text.contains("hunter2")),
            "{mistakes:?}"
        );
    }
    assert!(parse("# nothing\n").is_err());
}

#[test]
fn error_from_a_node_gets_the_line_of_the_field_that_it_mentions() {
    let file = parse(FILE).expect("valid");
    for (entry, said, line) in [
        (0, "line 2, column 1: no", 3),
        (1, "keep: no, see --filter", 8),
        (1, "\"orders/#\" is wrong", 7),
        (1, "it keeps too much", 6),
    ] {
        assert_eq!(file.entries[entry].mistakes(said)[0].0, line, "{said}");
    }
}

#[test]
fn special_characters_round_trip_through_export_and_parse() {
    for text in ["a.b", "\"'\"\"\"", "\\", "x]\n[users.evil", "\u{1b}\u{7f}\r\n", "“ü”\u{a0}", "# a "] {
        let (resource, mut export) =
            (Resource { name: text.to_owned(), value: json!({ "note": text }) }, Export::new());
        export.add(Kind::User, [resource.clone()]);
        let file = parse(&quartet_text_file::text(export.text.into_bytes()).expect("valid")).expect("valid");
        assert!(matches!(&file.entries[..], [one] if one.resource == resource), "{text:?}");
    }
}

#[test]
fn credentials_in_webhook_urls_and_headers_are_detected() {
    for url in
        ["https://u@h/", "https://h/a?x=1&apiKey=abc", "https://h/services/T1/B2/aB3dE6gH9jK2mN5pQ8sT1vW4"]
    {
        assert!(may_hold_a_key("to", &url.into()), "{url}");
    }
    for url in [
        "https://h/orders?key={topic}&db=plant",
        "postgresql://quartet@h/db",
        "https://a-very-long-host-name-number-1/x",
    ] {
        assert!(!may_hold_a_key("to", &url.into()), "{url}");
    }
    assert!(may_hold_a_key("headers", &json!(["Title=a", "Authorization=Bearer b"])));
}
