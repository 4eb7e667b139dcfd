//! Golden tests for the encoding of tenants in log commands.

use quartet_broker::{
    ApiToken, ChangeRegistry, Expects, KeyScope, Login, Quota, RegistryChange, TenantEdit, UserEdit,
};

use super::*;
use crate::registry::samples::{TENANT, token, token_bytes};

#[track_caller]
pub(super) fn golden_change(change: RegistryChange, bytes: &[&[u8]]) {
    let command = ChangeRegistry {
        request: 1,
        valid_until: Timestamp(3),
        asked_at: Timestamp(2),
        action: None,
        change,
    };
    golden(
        ClusterCommand::ChangeRegistry(command),
        &[&b"\x24\0\0\0\0\0\0\0\x01\x03\x02\0"[..], &bytes.concat()].concat(),
    );
}

#[test]
fn commands_that_edit_or_remove_tenants_encode_to_the_expected_bytes() {
    let whole = TenantEdit {
        name: "a".into(),
        expects: Expects::Absent,
        is_disabled: Some(true),
        quotas: vec![(Quota::StoredBytes, Some(9)), (Quota::Sessions, None)],
        note: Some("n".into()),
    };
    golden_change(
        RegistryChange::EditTenants(vec![whole, TenantEdit { name: "b".into(), ..TenantEdit::default() }]),
        &[b"\x0c\x02", b"\x01a\x01\x01\x01\x02\x02\x01\x09\x01\0\x01\x01n", b"\x01b\0\0\0\0"],
    );
    golden_change(RegistryChange::RemoveTenant { id: TENANT, deletes: true }, &[b"\x0d\x07\x01"]);
}

#[test]
fn users_and_tokens_with_a_tenant_encode_to_the_expected_bytes() {
    let edit = |tenant| UserEdit { name: "u".into(), tenant: Some(tenant), ..UserEdit::default() };
    golden_change(
        RegistryChange::EditUsers(vec![edit(Some(TENANT)), edit(None)]),
        &[b"\x01\x02", b"\x01u\xff\x01\x07", &[0; 8], b"\x01u\xff\0", &[0; 8]],
    );
    golden_change(
        RegistryChange::EditUsersInScope(Some(TENANT), vec![edit(None)]),
        &[b"\x0e\x01\x07\x01", b"\x01u\xff\0", &[0; 8]],
    );
    golden_change(RegistryChange::RemoveUserInScope(None, "u".into()), &[b"\x0f\0\x01u"]);
    let token = ApiToken { tenant: Some(TENANT), prefix: "p".into(), ..*token() };
    golden_change(RegistryChange::AddToken(token.into()), &[b"\x05", &token_bytes(), b"\0\x01p\x07"]);
}

#[test]
fn http_publish_encodes_its_tenant_at_the_start_of_the_login_field() {
    let [plain, of_tenant] = [None, Some(TENANT)].map(|tenant| {
        let login = Some(Login { tenant, ..Login::default() }.into());
        Command::from(ClusterCommand::PublishOnce(PublishOnce {
            login,
            ..restarts::publish_once(KeyScope::Http)
        }))
    });
    let plain = encoded(&plain);
    let (start, login) = plain.split_at(plain.len() - 2);
    golden(of_tenant, &[start, b"\xff\x07", login].concat());
}

#[test]
fn switch_and_its_stage_encode_to_the_expected_bytes() {
    use quartet_broker::{AnnotationKind, AuditAction, QueueRule, RuleHolder, StagedUser, Switch};
    let staged = StagedUser { groups: ["g"].into_iter().collect(), bar: quartet_broker::Bar::Whole };
    golden_change(
        RegistryChange::Stage("r".into(), vec![("u".into(), staged)]),
        &[b"\x10\x01r\x01\x01u\x01\x01\x01g"],
    );
    golden_change(RegistryChange::Unstage("r".into()), &[b"\x12\x01r"]);
    let [who, proof, from, node, action, subject] = Default::default();
    let switch = Switch {
        read_at: LogIndex(5),
        acl: Some("a".into()),
        settings: Some([Settings::default(), Settings { losses_need_force: true, ..Settings::default() }]),
        tenants: vec![TenantEdit { name: "b".into(), ..TenantEdit::default() }],
        links: vec![ChangeLink { name: text("l"), read_at: LogIndex(5), change: LinkChange::Pause }],
        deletes: true,
        queue_rules: vec![(RuleHolder::User(text("u")), QueueRule::default())],
        stage: Some(("r".into(), 9)),
        annotations: vec![(AnnotationKind::Declared.of("d"), None)],
        actions: vec![AuditAction { who, proof, from, node, action, subject }],
    };
    golden_change(
        RegistryChange::Switch(switch.into()),
        &[
            b"\x11\x05\x01\x01a",
            b"\x01\0\x01\x2e\x01",
            b"\x01\x01b\0\0\0\0",
            b"\x01\x04\x01l\x05\x02\x01",
            b"\x01\x01\x01u\0\0\0\0",
            b"\x01\x01r\x09",
            b"\x01\x09\x01d\0",
            b"\x01\0\0\0\0\0\0",
        ],
    );
}
