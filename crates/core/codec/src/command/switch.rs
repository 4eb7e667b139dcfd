//! Encodes the changes that `quartet apply` makes at once.
//!
//! ```text
//!   a staged user   name bar(1) groups
//!   Switch          read-at [acl] [settings settings] tenants links deletes rules [run users] annotations deeds
//! ```
//! Each change of a link has its length before it, because its last fields are optional.

use alloc::boxed::Box;

use quartet_broker::{Bar, ChangeLink, LogIndex, StagedUser, Switch};

use super::link;
use crate::limits::{put_rule, rule};
use crate::reader::{Malformed, Reader};
use crate::registry::{audit_action, choice, put_audit_action, put_choice, put_subject, put_text, subject};
use crate::settings::{numbered, put_numbered};
use crate::tenant::{put_tenant_edit, tenant_edit};
use crate::writer::Writer;

fn put_list<T>(out: &mut Writer<'_>, items: &[T], put: impl Fn(&mut Writer<'_>, &T)) {
    out.length(items.len());
    items.iter().for_each(|item| put(out, item));
}

pub(super) fn put_staged(out: &mut Writer<'_>, users: &[(Box<str>, StagedUser)]) {
    put_list(out, users, |out, (name, StagedUser { groups, bar })| {
        put_text(out, name);
        put_choice(out, &Bar::ALL, bar);
        out.texts(groups.names());
    });
}

pub(super) fn staged(reader: &mut Reader) -> Result<(Box<str>, StagedUser), Malformed> {
    Ok((
        reader.text()?,
        StagedUser { bar: choice(reader, &Bar::ALL)?, groups: reader.texts()?.into_iter().collect() },
    ))
}

pub(super) fn put_switch(out: &mut Writer<'_>, switch: &Switch) {
    let Switch { read_at, acl, settings, tenants, links, deletes, queue_rules, stage, annotations, actions } =
        switch;
    out.u64(read_at.0);
    out.option(acl.as_deref(), put_text);
    out.option(settings.as_ref(), |out, both| both.iter().for_each(|one| put_numbered(out, one)));
    put_list(out, tenants, put_tenant_edit);
    put_list(out, links, |out, change| {
        out.with_length(0, |bytes| link::put_fields(&mut Writer::new(bytes), change))
    });
    out.bool(*deletes);
    put_list(out, queue_rules, |out, (holder, rule)| put_rule(out, holder, rule));
    out.option(stage.as_ref(), |out, (run, users)| {
        put_text(out, run);
        out.u64(*users);
    });
    put_list(out, annotations, |out, (key, text)| {
        put_subject(out, key);
        out.option(text.as_deref(), put_text);
    });
    put_list(out, actions, put_audit_action);
}

pub(super) fn switch(reader: &mut Reader) -> Result<Switch, Malformed> {
    Ok(Switch {
        read_at: LogIndex(reader.u64()?),
        acl: reader.option(Reader::text)?,
        settings: reader.option(|reader| Ok([numbered(reader)?, numbered(reader)?]))?,
        tenants: reader.list(5, tenant_edit)?,
        links: reader.list(4, change_link)?,
        deletes: reader.bool()?,
        queue_rules: reader.list(6, rule)?,
        stage: reader.option(|reader| Ok((reader.text()?, reader.u64()?)))?,
        annotations: reader.list(3, |reader| Ok((subject(reader)?, reader.option(Reader::text)?)))?,
        actions: reader.list(6, audit_action)?,
    })
}

fn change_link(reader: &mut Reader) -> Result<ChangeLink, Malformed> {
    let mut own = Reader::new("a change of a link", reader.bytes()?);
    let change = link::change_link(&mut own)?;
    own.end().map(|()| change)
}
