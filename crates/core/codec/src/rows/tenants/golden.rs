//! The expected bytes of all rows and fields that tenants add.

use alloc::vec::Vec;

use bytes::{Bytes, BytesMut};
use quartet_broker::*;

use crate::registry::samples::{TENANT, token, token_bytes};
use crate::rows::{collector, decode_row, header, put_header, put_row, registry};

const ONE: &[u8] = b"\0\0\0\0\0\0\0\x01";

#[track_caller]
fn golden(row: RegistryRow, kind: u8, name: &[u8], bytes: &[&[u8]]) {
    let (mut key, mut value) = (Vec::new(), BytesMut::new());
    registry::put_key(&row.key(), &mut key);
    let row = Row::Registry(row);
    put_row(&row, &mut value);
    assert_eq!((&key, value.to_vec()), (&[&[kind], name].concat(), bytes.concat()));
    assert_eq!(decode_row(&key, value.freeze()), Ok(row));
}

#[test]
fn tenant_row_encodes_to_the_expected_bytes_and_invalid_rows_are_rejected() {
    use Quota::*;
    let quotas = [Connections, Sessions, StoredBytes, RetainedMessages, RetainedBytes, PublishesPerSecond];
    for (state, number) in [(TenantState::Enabled, 0), (TenantState::Disabled, 1), (TenantState::Removing, 2)]
    {
        let quotas = quotas.into_iter().zip(0x10..).collect();
        let tenant =
            Tenant { id: TENANT, name: "a".into(), state, quotas, note: "n".into(), added: Timestamp(9) };
        let rest = b"\x06\x00\x10\x01\x11\x02\x12\x03\x13\x04\x14\x05\x15\x01n\x09";
        golden(RegistryRow::Tenant(tenant.into()), 94, b"a", &[b"\x07\x01a", &[number], rest]);
    }
    // Invalid rows: tenant id 0, an unknown state, an unknown quota, and a truncated row.
    for bytes in
        [&b"\0\x01a\0\0\0\0"[..], b"\x07\x01a\x03\0\0\0", b"\x07\x01a\0\x01\x08\0\0\0", b"\x07\x01a\0\0\0"]
    {
        assert!(registry::row(94, Bytes::from_static(bytes)).is_err(), "{bytes:?}");
    }
}

#[test]
fn tenant_fields_in_registry_rows_encode_to_the_expected_bytes() {
    let tenant = Some(TENANT);
    golden(
        RegistryRow::Head(RegistryHead { tenants_added: 7, ..RegistryHead::default() }),
        81,
        b"",
        &[b"\0\0\0\x07"],
    );
    let user = User { name: "u".into(), tenant, ..User::default() };
    golden(RegistryRow::User(user.into()), 82, b"u", &[b"\x01u", &[0; 8], b"\x07"]);
    golden(
        RegistryRow::Token(ApiToken { tenant, ..*token() }.into()),
        84,
        b"t",
        &[&token_bytes(), b"\0\0\x07"],
    );
    for (why, number) in
        [(RejectReason::InUse, 5), (RejectReason::NoTenant, 6), (RejectReason::OutOfScope, 7)]
    {
        let answer = Answer { index: LogIndex(3), outcome: Err(Unchanged { why, edit: 4 }) };
        golden(RegistryRow::Answer(1, Timestamp(2), answer), 86, ONE, &[ONE, &[2, 3, 1, number, 4]]);
    }
    golden(
        RegistryRow::Annotation(AnnotationKind::MadeTenant.of("a"), "o".into()),
        92,
        b"\x08a",
        &[b"\x08\x01a\x01o"],
    );
    golden(RegistryRow::FormerMember(1, Timestamp(2)), 95, ONE, &[ONE, b"\x02"]);
}

#[test]
fn delayed_message_with_a_tenant_encodes_to_the_expected_bytes() {
    let by = Some(DelayedBy { user: "a/u".into(), tenant: Some(TENANT), ..DelayedBy::default() }.into());
    let message = DelayedMessage { number: 1, due: Timestamp(2), is_date: true, size: 3, key: None, by };
    let mut bytes = BytesMut::new();
    put_row(&Row::Delayed(message.clone()), &mut bytes);
    assert_eq!(&bytes[..], b"\x02\x03\0\x03a/u\0\0\xff\x07\x01");
    assert_eq!(collector::delayed(1, bytes.freeze()), Ok(message));
}

#[test]
fn tenant_fields_are_appended_to_the_header_row_only_when_set() {
    let written = |state: &StateHeader| {
        let mut bytes = BytesMut::new();
        put_header(state, &mut bytes);
        assert_eq!(header(bytes.clone().freeze()).as_ref(), Ok(state));
        bytes.to_vec()
    };
    let plain =
        StateHeader { cluster_version: 6, ..Broker::new(1, Settings::default()).freeze().parts().header };
    let (mut reached, mut paused, no_sites) = (plain.clone(), plain.clone(), [0; 5]);
    reached.counters.reached.of_tenants_mut().copy_from_slice(&[1, 2, 3, 4]);
    assert_eq!(written(&reached), [&written(&plain)[..], &no_sites, &[1, 2, 3, 4, 0]].concat());
    paused
        .budget
        .tenant_pauses
        .insert(TENANT, SearchPause { until: Timestamp(8), from_weight: 9, applies_to_lossless: true });
    assert_eq!(written(&paused), [&written(&plain)[..], &no_sites, &[0, 0, 0, 0, 1, 7, 8, 9, 1]].concat());
}
