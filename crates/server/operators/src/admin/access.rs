//! Reads, tests and loads the ACL.

pub(super) mod pitfalls;

use std::collections::HashSet;
use std::sync::Arc;

use quartet_acl::{OPERATOR_PREFIX, Problem};
use quartet_admin::Perform;
use quartet_admin::access::{
    AccessChanges, AccessHistory, AccessList, Decision, EarlierAccessList, EarlierText, GetAccessList,
    GetEarlierAccessList, ListAccessHistory, LoadAccessList, NewAccessList, ReplaceAccessList, TestAccess,
};
use quartet_admin::plan::{Draft, Prepare};
use quartet_broker::Intent;
use quartet_broker::{AccessState, EarlierAccess, LogIndex, UserGroups, text_digest};
use quartet_configuration::acl_owner::{self, AclOwner};
use quartet_replica::AccessLoad;
use tonic::Status;

use super::clock::rfc3339;
use super::decisions;
use super::plan::{Prepared, shortened_list};
use super::scan::in_turn;
use super::service::{Service, refused};
use crate::handle::Handle;

fn in_force(service: &Service) -> AccessState {
    service.replica().access().borrow().clone()
}

/// The digest of the last version of this node's ACL file.
fn own_file(node: &Handle) -> Option<u64> {
    node.alarms.access_file.text.load().as_deref().map(|text| text_digest(text))
}

pub(super) fn owner_of_acl(node: &Handle) -> Option<AclOwner> {
    node.replica.read(|broker| AclOwner::of(broker, own_file(node)))
}

/// The warning for an operator who loads this text, if that gives the ACL another owner.
fn handover(node: &Handle, text: &str) -> Option<String> {
    let refused = node.alarms.access_file.refused_text.load().as_deref().map(|text| text_digest(text));
    let is_of_file =
        [own_file(node), refused, node.replica.access().borrow().file].contains(&Some(text_digest(text)));
    owner_of_acl(node)?.handover_to(if is_of_file { &AclOwner::File } else { &AclOwner::Operators })
}

/// Parses the text of an ACL that an operator wrote. The error has one line per problem.
pub(super) fn parse(text: &str) -> Result<quartet_acl::AccessList, Status> {
    let line =
        |problem: &Problem| format!("line {}, column {}: {}", problem.line, problem.column, problem.text);
    quartet_acl::AccessList::parse_typed(text).map_err(|problems| {
        Status::invalid_argument(problems.iter().map(line).collect::<Vec<_>>().join("\n"))
    })
}

fn parse_or_none(text: &str) -> Result<quartet_acl::AccessList, Status> {
    if text.is_empty() { Ok(quartet_acl::AccessList::default()) } else { parse(text) }
}

impl Perform<GetAccessList> for Service {
    async fn perform(&self, _: GetAccessList) -> Result<AccessList, Status> {
        let AccessState { list, loaded_at, .. } = in_force(self);
        Ok(AccessList {
            cluster_id: self.cluster_id(),
            text: list.text().to_owned(),
            loaded: loaded_at.0,
            rules: list.len() as u64,
            owner: owner_of_acl(&self.handle).map(|owner| owner.to_string()).unwrap_or_default(),
        })
    }
}

impl Perform<TestAccess> for Service {
    async fn perform(&self, request: TestAccess) -> Result<Decision, Status> {
        decisions::by_acl(self.replica(), &request)
    }
}

impl Prepare<LoadAccessList> for Service {
    async fn prepare(&self, request: LoadAccessList) -> Prepared<'_, AccessChanges> {
        let NewAccessList { text, replaces } = request.body;
        let AccessState { list: old, loaded_at, .. } = in_force(self);
        if replaces.is_some_and(|seen| seen != loaded_at.0) {
            return Err(refused(
                "another list was loaded in the meantime; read it, and make your change to it",
            ));
        }
        // What a program has read and sends back changes nothing, not even the owner.
        if text == old.text() {
            let rules = old.len() as u64;
            let same = AccessChanges {
                added: Vec::new(),
                removed: Vec::new(),
                rules,
                loaded: loaded_at.0,
                empty_groups: Vec::new(),
            };
            return Ok(Draft {
                preview: Some(same.clone()),
                ..Draft::new(Vec::new(), Intent::default(), async { Ok(same) })
            });
        }
        let (changes, list) =
            in_turn(move || parse(&text).map(|list| (old.changes_to(&list), list))).await??;
        let draft =
            self.prepare(ReplaceAccessList { text: list.text().to_owned(), replaces: loaded_at.0 }).await?;
        let in_use = self.replica().read(|broker| broker.registry().users().groups_in_use());
        let in_use: HashSet<&str> = in_use.iter().flat_map(UserGroups::names).map(|name| &**name).collect();
        let empty_groups = list
            .undeclared_groups()
            .iter()
            .filter(|group| !in_use.contains(group.as_str()) && !group.starts_with(OPERATOR_PREFIX))
            .cloned()
            .collect();
        let (added, removed) = changes.keys().cloned().partition(|rule| changes[rule] > 0);
        let preview =
            AccessChanges { added, removed, rules: list.len() as u64, loaded: loaded_at.0, empty_groups };
        Ok(Draft {
            preview: Some(preview.clone()),
            ..draft.map(move |new| AccessChanges { loaded: new.loaded, ..preview })
        })
    }
}

impl Prepare<ReplaceAccessList> for Service {
    async fn prepare(&self, request: ReplaceAccessList) -> Prepared<'_, AccessList> {
        let load =
            AccessLoad { text: request.text.into(), replaces: LogIndex(request.replaces), from_file: false };
        let old = in_force(self).list;
        let text = Arc::clone(&load.text);
        // `load_access` refuses a text that cannot be read, and says why.
        let read = move || parse_or_none(&text).ok().map(|list| (old.changes_to(&list), list));
        let (changes, acl) = in_turn(read).await?.unzip();
        let lines = changes
            .into_iter()
            .flatten()
            .map(|(rule, count)| format!("{} {rule}", if count > 0 { '+' } else { '-' }));
        let mut warnings = Vec::from_iter(acl.iter().flat_map(|list| pitfalls::of(self.replica(), list)));
        warnings.extend(acl.as_ref().and_then(|list| handover(&self.handle, list.text())));
        let mut draft = Draft::new(shortened_list(lines), Intent { acl, ..Intent::default() }, async {
            self.replica().load_access(load).await.map_err(refused)?;
            let note = acl_owner::note_key();
            if self.replica().read(|broker| broker.registry().annotation(&note).is_some()) {
                // The note names the digest of its list, so it has ended by itself unless the text is the same.
                self.annotate(vec![note], None).await.ok();
            }
            let list = in_force(self).list;
            match list.is_loaded() {
                true => tracing::info!(rules = list.len(), "an operator has loaded another ACL"),
                false => tracing::info!("an operator has cleared the ACL"),
            }
            self.perform(GetAccessList {}).await
        });
        draft.plan.warnings = warnings;
        Ok(draft)
    }
}

impl Perform<ListAccessHistory> for Service {
    async fn perform(&self, _: ListAccessHistory) -> Result<AccessHistory, Status> {
        let shown = |list: &EarlierAccess| EarlierAccessList {
            loaded: list.loaded_at.0,
            until: rfc3339(list.until),
            lines: list.text.lines().count() as u64,
        };
        Ok(AccessHistory { lists: in_force(self).history.0.iter().map(shown).collect() })
    }
}

impl Perform<GetEarlierAccessList> for Service {
    async fn perform(
        &self,
        GetEarlierAccessList { loaded }: GetEarlierAccessList,
    ) -> Result<EarlierText, Status> {
        let found = in_force(self)
            .history
            .0
            .iter()
            .find(|list| list.loaded_at.0 == loaded)
            .map(|list| EarlierText { text: list.text.to_string() });
        found.ok_or_else(|| {
            Status::not_found(format!("no earlier ACL has the entry {loaded}; see quartet acl history"))
        })
    }
}
