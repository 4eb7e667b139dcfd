//! Tests of tenant scopes in ACLs that the decision tables in `scripts/` cannot express: parse errors, older releases, and many tenants.

use quartet_acl::{AccessList, Action, Subject};

#[test]
fn malformed_tenant_scope_is_a_parse_error() {
    for (text, wanted) in [
        ("deny tenant * all #", "is no name of a tenant"),
        ("tenant\ntopic a", "is no name of a tenant"),
        ("allow tenant all #", "say for whom"),
        ("allow all #", "say for whom"),
        ("tenant acme bolt\ntopic a", "ends its line"),
        ("default deny\ntenant acme\nallow everyone all #", "use one format"),
    ] {
        let problems = AccessList::parse(text).expect_err(text);
        assert!(problems.iter().any(|problem| problem.text.contains(wanted)), "{text}: {problems:?}");
    }
}

#[test]
fn has_scopes_detects_tenant_scopes_but_not_names_that_resemble_them() {
    let has_scopes = |text| AccessList::parse(text).expect(text).has_scopes();
    assert!(has_scopes("allow no-tenant all #") && has_scopes("topic a\ntenant acme"));
    assert!(!has_scopes("allow user tenant all any-tenant") && !has_scopes("user no-tenant\ntopic tenant"));
}

/// Group members must be stored only once: a copy of 40,000 members for each of 10,000 tenants would take 400 million entries.
#[test]
fn acl_decides_correctly_for_ten_thousand_tenants_sharing_a_large_group() {
    let members = (0..40_000).map(|nth| format!(" u{nth}"));
    let rules = (0..10_000).map(|nth| format!("\nallow tenant t{nth} group staff all hall/{nth}"));
    let list = AccessList::parse(&format!("group staff{}", String::from_iter(members.chain(rules))))
        .expect("a list");
    let topic = "hall/7".try_into().expect("a topic");
    for nth in 0..10_000 {
        let subject = Subject { tenant: Some(&format!("t{nth}")), ..Subject::new("u9", "c") };
        assert_eq!(list.decide(subject, Action::Publish, &topic).allowed, nth == 7);
    }
}
