//! Which mount points become tenants, and what their rewritten ACL allows.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use quartet_acl::{AccessList, Action, Subject};
use quartet_import::{Installation, Outcome};

use super::{listeners, note, read, read_with};

const TWO: &str = "listener 1 ::1\nlistener 2 ::1\nmount_point a/";

fn with_rules(rules: &str) -> Installation {
    let conf = format!("password_file passwd\nacl_file rules\n{TWO}");
    read_with(&conf, &[("/etc/m/rules", rules.as_bytes())]).expect(rules)
}

fn list(installation: &Installation) -> &str {
    str::from_utf8(&installation.files["access-list"]).expect("text")
}

#[test]
fn listener_is_left_out_if_its_mount_point_cannot_become_a_tenant() {
    let named = ["a", "/a/", "a/b/", "a b/", "$a/", "spBv1.0/"].map(|name| {
        (read(&format!("allow_anonymous false; {}", TWO.replace("a/", name))), "a name and one slash")
    });
    let ruled = [
        (with_rules("pattern #\npattern deny %c/x"), "a client's name decides"),
        (with_rules("topic #\ntopic deny a/ x"), "begin with a space"),
        (with_rules("topic #\ntopic #/x"), "line 2"),
        (with_rules(&format!("topic a/{}\n", "x".repeat(60_000)).repeat(10)), "too long"),
    ];
    for (installation, why) in named.into_iter().chain(ruled) {
        let (outcome, text) = note(&installation, "mount_point");
        assert!(outcome == Outcome::Missing && text.contains(why), "{text}");
        assert!(listeners(&installation, &[]) == "[::1]:1" && installation.state.tenants.is_empty());
    }
}

#[test]
fn each_tenant_may_have_its_own_acl_file() {
    let own =
        ["mount_point a/\nacl_file one", "acl_file two", "mount_point b/", "mount_point a/\nacl_file two"];
    let lines =
        (1..).zip(own).map(|(port, own)| format!("listener {port} ::1\npassword_file passwd\n{own}\n"));
    let conf = format!("per_listener_settings true\n{}", String::from_iter(lines));
    let files: [(&str, &[u8]); 2] = [("/etc/m/one", b"user ann\ntopic read +/x"), ("/etc/m/two", b"topic #")];
    let installation = read_with(&conf, &files).expect("read");
    assert_eq!(listeners(&installation, &[]), "[::1]:2, [::1]:1, [::1]:3");
    assert_eq!(
        list(&installation),
        "no-tenant\ntopic #\n\ntenant a\nuser ann\ntopic read x\n\ntenant b\npattern readwrite #\n"
    );
}

#[test]
fn the_roles_of_dynamic_security_are_rewritten_too() {
    let file = br#"{"clients": [{"username": "ann", "roles": [{"rolename": "r"}]}],
        "roles": [{"rolename": "r", "acls": [{"acltype": "publishClientSend", "topic": "a/x", "allow": true}]}]}"#;
    let conf = format!("plugin mosquitto_dynamic_security.so\nplugin_opt_config_file roles\n{TWO}");
    let installation = read_with(&conf, &[("/etc/m/roles", file)]).expect("read");
    assert_eq!(
        list(&installation),
        "\nallow no-tenant group r publish a/x\n\nallow tenant a group r publish x\n"
    );
}

fn line() -> impl Strategy<Value = String> {
    let word = select(&["topic", "pattern", "pattern", "user ann\ntopic", "user a\ntopic"][..]);
    let access = select(&["read", "write", "readwrite", "deny"][..]);
    let first = select(&["a", "a", "a", "+", "+", "x", "%u", "a%c", "x%c"][..]);
    let rest = vec(select(&["/x", "/+", "/$x", "/%c", "/%u", "/"][..]), 0..3);
    let filter = (first, rest, select(&["", "/#"][..]))
        .prop_map(|(first, rest, end)| [first, &rest.concat(), end].concat());
    let filter = prop_oneof![6 => filter, 1 => Just("#".to_owned())];
    (word, access, filter).prop_map(|(word, access, filter)| format!("{word} {access} {filter}\n"))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn tenant_gains_no_rights_over_its_mount_point_and_lost_rights_are_reported(lines in vec(line(), 1..7)) {
        let installation = with_rules(&lines.concat());
        prop_assume!(!installation.state.tenants.is_empty());
        let [old, new] = [&lines.concat(), list(&installation)].map(|text| AccessList::parse(text).expect(text));
        let has_note = installation.notes.iter().any(|note| note.text.contains("left out for the tenant"));
        for (user, client_id) in [("", "x"), ("ann", "$x"), ("a", "/x"), ("a/x", "x/x"), ("ann", "+")] {
            for topic in ["x", "a", "x/x", "a/x", "/x", "ann/x", "x/$x", "x/x/x", "$x", "$x/x"] {
                let allows = |list: &AccessList, tenant, topic: &str| {
                    let subject = Subject { tenant, ..Subject::new(user, client_id) };
                    [Action::Publish, Action::Receive].map(|action| list.decide(subject, action, &topic.try_into().expect(topic)).allowed)
                };
                prop_assert_eq!(allows(&new, None, topic), allows(&old, None, topic));
                prop_assert_eq!(allows(&new, Some("later"), topic), [false; 2]);
                for (before, after) in allows(&old, None, &format!("a/{topic}")).into_iter().zip(allows(&new, Some("a"), topic)) {
                    let is_right = if topic.starts_with('$') { !after } else { before == after || (before && has_note) };
                    prop_assert!(is_right, "{user} {client_id} {topic}: {before}, then {after}");
                }
            }
        }
    }
}
