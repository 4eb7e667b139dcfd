//! Validates the tenant fields of an operator's request, and converts them to a `TenantEdit`.

use quartet_admin::tenants::TenantFields;
use quartet_broker::{Expects, Namespace, Quota, TENANT_NAMES, TenantEdit};
use quartet_units::{ByteSize, parse_size};
use tonic::Status;

use crate::admin::user_fields::check_note;

const UNLIMITED: &str = "unlimited";

pub(in crate::admin) fn edit(fields: &TenantFields) -> Result<TenantEdit, Status> {
    if !Namespace(&fields.name).is_valid() {
        return Err(Status::invalid_argument(format!("the name of a tenant has {TENANT_NAMES}")));
    }
    check_note("the note", fields.note.as_deref().unwrap_or_default()).map_err(Status::invalid_argument)?;
    let given = |quota| match quota {
        Quota::Connections => &fields.connections,
        Quota::Sessions => &fields.sessions,
        Quota::StoredBytes => &fields.stored_bytes,
        Quota::RetainedMessages => &fields.retained_messages,
        Quota::RetainedBytes => &fields.retained_bytes,
        Quota::PublishesPerSecond => &fields.publishes_per_second,
        Quota::Subscriptions => &fields.subscriptions,
        Quota::Qos0Bytes => &fields.qos0_bytes,
    };
    let quotas = Quota::ALL
        .into_iter()
        .filter_map(|quota| Some(read(quota, given(quota).as_ref()?).map(|most| (quota, most))));
    Ok(TenantEdit {
        name: fields.name.as_str().into(),
        expects: Expects::Either,
        is_disabled: fields.disabled,
        quotas: quotas.collect::<Result<_, _>>()?,
        note: fields.note.as_deref().map(Box::from),
    })
}

/// Parses a quota, where `None` means unlimited. 0 is rejected: in other brokers it means no limit, but here it would drop every message.
fn read(quota: Quota, text: &str) -> Result<Option<u64>, Status> {
    let (number, expected) = match quota.is_in_bytes() {
        true => (text.parse().ok().or_else(|| Some(parse_size(text).ok()?.0)), "a size such as 100MiB"),
        false => (text.parse().ok(), "a whole number"),
    };
    match number {
        None | Some(0) if text != UNLIMITED => Err(Status::invalid_argument(format!(
            "{}: {text:?} is no quota; write {expected}, above 0, or {UNLIMITED}",
            quota.name()
        ))),
        number => Ok(number),
    }
}

/// A quota as an operator would write it.
pub(in crate::admin) fn spelled(quota: Quota, most: u64) -> String {
    if quota.is_in_bytes() { ByteSize(most).to_string() } else { most.to_string() }
}

/// What an edit changes, for the audit trail.
pub(in crate::admin) fn in_words(edit: &TenantEdit) -> String {
    let quotas = edit.quotas.iter().map(|(quota, most)| {
        format!(
            "; {} {}",
            quota.name(),
            most.map_or_else(|| UNLIMITED.to_owned(), |most| spelled(*quota, most))
        )
    });
    let state =
        edit.is_disabled.map_or("", |is_disabled| if is_disabled { "; disabled" } else { "; enabled" });
    format!("{}{}{state}", edit.name, String::from_iter(quotas))
}
