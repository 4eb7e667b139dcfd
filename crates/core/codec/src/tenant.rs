//! Encodes tenants and edits of tenants, for stored rows and log commands.
//!
//! ```text
//!   tenant    id name state(1) count (quota(1) most)* note added
//!   edit      name expects(1) [disabled] count (quota(1) [most])* [note]
//! ```

use core::num::NonZeroU32;

use quartet_broker::{Quota, Tenant, TenantEdit, TenantId, TenantState, Timestamp};

use crate::reader::{Malformed, Reader};
use crate::registry::{EXPECTS, choice, put_choice, put_text};
use crate::writer::Writer;

pub(crate) fn put_tenant(out: &mut Writer<'_>, Tenant { id, name, state, quotas, note, added }: &Tenant) {
    out.tenant_id(*id);
    put_text(out, name);
    put_choice(out, &TenantState::ALL, state);
    out.length(quotas.len());
    for (quota, most) in quotas {
        put_choice(out, &Quota::ALL, quota);
        out.u64(*most);
    }
    put_text(out, note);
    out.u64(added.0);
}

pub(crate) fn tenant(reader: &mut Reader) -> Result<Tenant, Malformed> {
    Ok(Tenant {
        id: reader.tenant_id()?,
        name: reader.text()?,
        state: choice(reader, &TenantState::ALL)?,
        quotas: reader
            .list(2, |reader| Ok((choice(reader, &Quota::ALL)?, reader.u64()?)))?
            .into_iter()
            .collect(),
        note: reader.text()?,
        added: Timestamp(reader.u64()?),
    })
}

pub(crate) fn put_tenant_edit(
    out: &mut Writer<'_>,
    TenantEdit { name, expects, is_disabled, quotas, note }: &TenantEdit,
) {
    put_text(out, name);
    put_choice(out, &EXPECTS, expects);
    out.option(*is_disabled, Writer::bool);
    out.length(quotas.len());
    for (quota, most) in quotas {
        put_choice(out, &Quota::ALL, quota);
        out.option(*most, Writer::u64);
    }
    out.option(note.as_deref(), put_text);
}

pub(crate) fn tenant_edit(reader: &mut Reader) -> Result<TenantEdit, Malformed> {
    Ok(TenantEdit {
        name: reader.text()?,
        expects: choice(reader, &EXPECTS)?,
        is_disabled: reader.option(Reader::bool)?,
        quotas: reader.list(2, |reader| Ok((choice(reader, &Quota::ALL)?, reader.option(Reader::u64)?)))?,
        note: reader.option(Reader::text)?,
    })
}

impl Writer<'_> {
    pub(crate) fn tenant_id(&mut self, id: TenantId) {
        self.u32(id.0.get());
    }
}

impl Reader {
    pub(crate) fn tenant_id(&mut self) -> Result<TenantId, Malformed> {
        NonZeroU32::new(self.u32()?).map(TenantId).ok_or_else(|| self.malformed("no tenant has the number 0"))
    }
}
