//! Changes a part of a link: some fields of its definition, or its name.

use quartet_admin::links::{ChangeLink, ChangedLink, LinkAction, PatchLink, RenameLink};
use quartet_admin::plan::Prepare;
use quartet_broker::{Capability, LinkChange};
use quartet_link::{LinkDefinition, LinkPlan};
use serde_json::{Value, json};
use tonic::Status;

use super::definition::check_unused;
use super::{change_from, draft, find, look_up, no_such_link};
use crate::admin::plan::Prepared;
use crate::admin::service::{Service, check_cluster_version, refused};

impl Prepare<PatchLink> for Service {
    async fn prepare(&self, PatchLink { name, body }: PatchLink) -> Prepared<'_, ChangedLink> {
        let (read_at, before) = look_up(&self.handle, &name)?;
        let old =
            LinkDefinition::from_json(&before.as_ref().ok_or_else(|| no_such_link(&name))?.link.definition)
                .map_err(refused)?;
        let (known, mut fields) =
            (json!(old), LinkDefinition { retired_filters: Vec::new(), ..old }.fields());
        if let Some(field) = body.keys().find(|field| known.get(field).is_none()) {
            let all = Vec::from_iter(fields.keys().map(String::as_str)).join(", ");
            return Err(Status::invalid_argument(format!(
                "a link has no field {field:?}; this one sets {all}"
            )));
        }
        fields.extend(body);
        fields.retain(|_, value| !value.is_null());
        let request = ChangeLink {
            definition: Value::from(fields).to_string(),
            ..ChangeLink::new(name, LinkAction::Replace)
        };
        let mut draft = change_from(&self.handle, request, (read_at, before))?;
        // The operator has named each field that is dropped.
        draft.plan.warnings.clear();
        Ok(draft)
    }
}

impl Prepare<RenameLink> for Service {
    async fn prepare(&self, RenameLink { name, to }: RenameLink) -> Prepared<'_, ChangedLink> {
        let (read_at, before) = look_up(&self.handle, &name)?;
        let definition =
            LinkDefinition::from_json(&before.as_ref().ok_or_else(|| no_such_link(&name))?.link.definition);
        if let Some(option) =
            definition.and_then(|read| LinkPlan::new(&name, read)).map_err(refused)?.option_from_name()
        {
            return Err(refused(format!(
                "the link's name is also its {option}; first set that with quartet link change {name} {option}"
            )));
        }
        check_cluster_version(self.replica(), Capability::Switches.since(), "renamed links")?;
        quartet_link::check_name("link", &to).map_err(|why| Status::invalid_argument(why.to_string()))?;
        self.replica().read(|broker| match broker.inspect().link(&to) {
            Some(_) => Err(refused(format!("there is a link {to}; choose another name"))),
            None => check_unused(broker, &to),
        })?;
        let (line, change) = (
            format!("~ link {name}: its name becomes {to}"),
            LinkChange::Rename(to.as_str().try_into().map_err(refused)?),
        );
        let draft = draft(self.replica(), vec![line], name, (read_at, before), change);
        Ok(draft
            .map(move |()| ChangedLink { link: find(&self.handle, &to).unwrap_or_default(), added: false }))
    }
}
