//! Tests the ACLs that the import generates from typical EMQX access rules.

use quartet_import::Outcome;

use crate::archives::{BACKUP, RULES, USERS, authorization, configured, lines, note, read};

#[test]
fn rules_from_the_built_in_database_and_acl_file_are_merged_into_one_acl() {
    let expected = [
        "deny user eve publish presses/press-7/#",
        "deny user eve receive public/#",
        "deny user eve all users/eve/#",
        "allow user root all #",
        "allow user root all $SYS/#",
        "allow client press-7 publish presses/press-7/#",
        "allow user ann all presses/#",
        "allow user bob receive presses/#",
        "allow everyone all users/%u/#",
        "allow everyone receive public/#",
    ];
    assert_eq!(lines(&read(&BACKUP).expect("read")), expected);
}

/// Uses rules like the default rules of a fresh EMQX installation.
#[test]
fn emqx_default_rules_become_an_acl_that_allows_everything_except_sys() {
    let rules = r##"{allow, {user, {re, "^monitor$"}}, subscribe, ["$SYS/#"]}.
        {allow, {ipaddr, "192.0.2.1"}, all, ["#", "$SYS/#"]}.
        {deny, all, subscribe, [{eq, "#"}, {eq, "+/#"}, "$SYS/#"]}.
        {allow, all}."##;
    let export = configured(&authorization(rules, "deny"), &[]);
    assert_eq!(lines(&export), ["allow user monitor receive $SYS/#", "allow everyone all #"]);
    let outcomes = ["monitor", "ipaddr", "{deny", "{allow, all}"].map(|rule| note(&export, rule).outcome);
    assert_eq!(outcomes, [Outcome::Same, Outcome::Missing, Outcome::Differs, Outcome::Same]);
    assert_eq!(note(&export, "ipaddr").place, "acl.conf:2");
}

#[test]
fn user_allowed_one_topic_then_denied_all_keeps_only_that_topic() {
    let rules = r#"{allow, {user, "bob"}, all, ["bob/#"]}. {deny, {user, "bob"}, all, all}. {deny, all, all, ["keys/#"]}."#;
    let expected = [
        "group users ann eve",
        "allow user root all #",
        "allow user root all $SYS/#",
        "allow user bob all bob/#",
        "deny group users all keys/#",
        "allow group users all #",
    ];
    assert_eq!(lines(&configured(&authorization(rules, "allow"), &[USERS])), expected);
}

#[test]
fn client_id_rules_become_user_rules_if_passwords_were_tied_to_client_ids() {
    let rules = r#"{allow, {client, "bob"}, all, ["b"]}. {allow, all, all, ["c/${clientid}"]}."#;
    let config = authorization(rules, "deny")
        + "authentication = [{backend = built_in_database, user_id_type = clientid}]";
    assert_eq!(
        lines(&configured(&config, &[USERS]))[2..],
        ["allow user bob all b", "allow everyone all c/%u"]
    );
}

#[test]
fn rules_missing_from_the_backup_never_grant_access() {
    for source in ["type = http", "type = file, path = \"etc/acl.conf\"", "type = built_in_database"] {
        let export =
            configured(&format!("authorization {{no_match = allow, sources = [{{{source}}}]}}"), &[]);
        assert!(lines(&export).is_empty(), "{source}");
    }
    assert!(lines(&configured("authorization {no_match = allow}", &[])).is_empty());
    let behind =
        configured("authorization {sources = [{type = redis}, {type = built_in_database}]}", &[RULES]);
    assert!(lines(&behind).is_empty());
    assert_eq!(note(&behind, "users/").outcome, Outcome::Missing);
    assert_eq!(configured("authorization {no_match = allow, sources = []}", &[RULES]).access_list, None);
}

#[test]
fn newline_in_a_user_name_cannot_inject_acl_lines() {
    let rules = r#"{allow, {user, <<"a\ndefault \"\x{e9}"/utf8>>}, all, ["a " "b"]}."#;
    assert_eq!(
        lines(&configured(&authorization(rules, "deny"), &[])),
        [r#"allow user "a\ndefault \"é" all "a b""#]
    );
}

#[test]
fn ten_thousand_rules_are_imported_but_an_oversized_acl_denies_everything() {
    let export = |topic: &str| {
        let rule = |n| {
            format!(
                "{{allow, {{user, \"u{n}\"}}, all, [\"{topic}/{n}\"]}}. {{deny, {{user, \"u{n}\"}}, all, all}}."
            )
        };
        configured(&authorization(&(0..10_000).map(rule).collect::<String>(), "deny"), &[])
    };
    assert_eq!(lines(&export("t")).len(), 10_000);
    let large = export(&"t".repeat(100));
    assert!(lines(&large).is_empty());
    assert_eq!(note(&large, "access rules").outcome, Outcome::Missing);
}
