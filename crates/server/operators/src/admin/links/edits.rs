//! Changes a part of a link: some fields of its definition, single items of its lists, or its name.

use std::collections::{BTreeMap, BTreeSet};

use quartet_admin::links::{ChangeLink, ChangedLink, LinkAction, PatchLink, RenameLink};
use quartet_admin::plan::Prepare;
use quartet_broker::LinkChange;
use quartet_link::error::DefinitionError;
use quartet_link::{LinkDefinition, LinkPlan, List};
use serde_json::{Map, Value, json};
use tonic::Status;

use super::definition::check_unused;
use super::{change_from, find, no_such_link, see};
use crate::admin::plan::Prepared;
use crate::admin::service::{Service, refused};

/// The items that a request adds to lists, or removes from them, by the field of each list.
type Items = BTreeMap<String, Vec<String>>;

impl Prepare<PatchLink> for Service {
    async fn prepare(&self, PatchLink { name, body }: PatchLink) -> Prepared<'_, ChangedLink> {
        let (seen, before) = see(&self.handle, &name)?;
        let view = seen.view.as_ref().ok_or_else(|| no_such_link(&name))?;
        let old = LinkDefinition::from_json(&view.link.definition).map_err(refused)?;
        let request = ChangeLink {
            definition: patched(&name, old, body)?.to_json(),
            ..ChangeLink::new(name, LinkAction::Replace)
        };
        change_from(&self.handle, request, (seen, before))
    }
}

/// Sets the fields of `body`, and then changes single items.
fn patched(name: &str, old: LinkDefinition, mut body: Map<String, Value>) -> Result<LinkDefinition, Status> {
    let invalid = |why: DefinitionError| Status::invalid_argument(why.to_string());
    let added = take_items(&mut body, "add")?;
    let removed = take_items(&mut body, "remove")?;
    let known = json!(old);
    let mut fields = LinkDefinition { retired_filters: Vec::new(), ..old }.fields();
    if let Some(field) = body.keys().find(|field| known.get(field).is_none()) {
        let all = Vec::from_iter(fields.keys().map(String::as_str)).join(", ");
        return Err(Status::invalid_argument(format!("a link has no field {field:?}; this one sets {all}")));
    }
    fields.extend(body);
    fields.retain(|_, value| !value.is_null());
    let mut new = LinkDefinition::from_json(&Value::from(fields).to_string()).map_err(invalid)?;
    for field in BTreeSet::from_iter(added.keys().chain(removed.keys())) {
        let [removed, added] =
            [&removed, &added].map(|items| items.get(field).map_or(&[][..], Vec::as_slice));
        new.edit(name, List::named(field).map_err(invalid)?, removed, added).map_err(invalid)?;
    }
    Ok(new)
}

fn take_items(body: &mut Map<String, Value>, key: &str) -> Result<Items, Status> {
    let Some(value) = body.remove(key) else { return Ok(Items::new()) };
    // The error of the parser could quote the value of a header.
    serde_json::from_value(value).map_err(|_| {
        Status::invalid_argument(format!(
            r#"{key} names lists with their items; write it as {{"filters": ["orders/#"]}}"#
        ))
    })
}

impl Prepare<RenameLink> for Service {
    async fn prepare(&self, RenameLink { name, to }: RenameLink) -> Prepared<'_, ChangedLink> {
        let (mut seen, _) = see(&self.handle, &name)?;
        let view = seen.view.as_ref().ok_or_else(|| no_such_link(&name))?;
        let definition = LinkDefinition::from_json(&view.link.definition);
        if let Some(option) =
            definition.and_then(|read| LinkPlan::new(&name, read)).map_err(refused)?.option_from_name()
        {
            return Err(refused(format!(
                "the link's name is also its {option}; first set that with quartet link change {name} {option}"
            )));
        }
        quartet_link::check_name("link", &to).map_err(|why| Status::invalid_argument(why.to_string()))?;
        self.replica().read(|broker| match broker.inspect().link(&to) {
            Some(_) => Err(refused(format!("there is a link {to}; choose another name"))),
            None => check_unused(broker, &to),
        })?;
        let line = format!("~ link {name}: its name becomes {to}");
        seen.set.intent.links.push((name, LinkChange::Rename(to.as_str().try_into().map_err(refused)?)));
        let draft = seen.into_draft(self.replica(), vec![line]);
        Ok(draft
            .map(move |()| ChangedLink { link: find(&self.handle, &to).unwrap_or_default(), added: false }))
    }
}
