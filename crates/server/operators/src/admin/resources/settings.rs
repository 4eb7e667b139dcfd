//! Each cluster setting as a resource of `quartet apply`. Removing the resource resets the setting to its default.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use quartet_admin::carry_out;
use quartet_admin::resources::{Difference, Resource};
use quartet_admin::settings::ChangeSettings;
use quartet_broker::{AnnotationKey, AnnotationKind, Broker, Page, SETTINGS, Settings, WhenQueueFull};
use quartet_configuration::settings::{self, retired};
use quartet_replica::Replica;
use serde_json::Value;
use tonic::Status;

use super::Together;
use super::{Outlook, ResourceKind, one_page, to_json_int_bool_or_string};
use crate::admin::Service;
use crate::admin::service::refused;

pub(super) struct ClusterSettings;

impl ResourceKind for ClusterSettings {
    fn list_names(&self, broker: &Broker, _: &str) -> Page<String> {
        // An export must not spell out a default of an older cluster version, which an upgrade is going to change.
        let defaults = Settings::defaults_at(broker.cluster_version());
        one_page(
            SETTINGS
                .iter()
                .filter(|setting| !setting.is_retired())
                .filter(|setting| (setting.get)(broker.settings()) != (setting.get)(&defaults))
                .map(|setting| setting.key),
        )
    }

    fn current_value(&self, broker: &Broker, name: &str) -> Value {
        value_of(broker.settings(), name)
    }

    fn value_after_change(
        &self,
        outlook: &mut Outlook,
        resource: &Resource,
        _: &Value,
    ) -> Result<(Value, Option<String>), Status> {
        let wanted = changed(&outlook.settings, resource)?;
        let after =
            if resource.value.is_null() { Value::Null } else { value_of(&wanted, resource.name.trim()) };
        outlook.settings = wanted;
        Ok((after, None))
    }

    fn find_outdated(&self, replica: &Replica, resources: &[Resource]) -> BTreeMap<String, String> {
        outdated(&replica.read(|broker| broker.settings().clone()), resources)
    }

    /// The ownership key includes the value, so a file owns a setting only while it has the value that the file gave it.
    fn owner_annotation_key(&self, name: &str, value: &Value) -> Option<AnnotationKey> {
        // Stored keys have the short name of this rule.
        let stored = Value::from("drop");
        let value = if *value == WhenQueueFull::Drop.name() { &stored } else { value };
        Some(AnnotationKind::MadeSetting.of(&assignment(name, value)))
    }

    fn add_to_switch(
        &self,
        together: &mut Together,
        name: &str,
        _: &Value,
        after: &Value,
    ) -> Result<(), Status> {
        let (so_far, assignment) =
            (together.intent.settings.as_ref().unwrap_or(&together.settings), assignment(name, after));
        let wanted = settings::changed(so_far, std::slice::from_ref(&assignment)).map_err(refused)?;
        settings::check_known(&wanted, together.replica.cluster_version()).map_err(refused)?;
        together.intent.settings = Some(wanted);
        together.audit_once("settings", " ", assignment);
        Ok(())
    }

    fn apply_changes<'a>(
        &'a self,
        service: &'a Service,
        changes: &'a [(Resource, Difference)],
        force: bool,
    ) -> BoxFuture<'a, Result<Vec<String>, Status>> {
        Box::pin(async move {
            let assignments =
                Vec::from_iter(changes.iter().map(|(Resource { name, value }, _)| assignment(name, value)));
            if !assignments.is_empty() {
                carry_out(service, ChangeSettings { assignments, force }).await?;
            }
            Ok(Vec::new())
        })
    }
}

pub(super) fn changed(before: &Settings, Resource { name, value }: &Resource) -> Result<Settings, Status> {
    settings::changed(before, &[assignment(name, value)]).map_err(refused)
}

/// Warns of the retired names in a file, and of the limits from before 0.4.0 that an export has carried into it and an upgrade has lifted.
fn outdated(in_force: &Settings, resources: &[Resource]) -> BTreeMap<String, String> {
    let new = Settings::of_new_clusters();
    let mut of_file = new.clone();
    let mut warnings = BTreeMap::new();
    for resource in resources {
        let Resource { name, value } = resource;
        let Some(advice) = retired::advice(name, value.as_str().unwrap_or_default()) else {
            of_file = changed(&of_file, resource).unwrap_or(of_file);
            continue;
        };
        // Old values of retired settings are also a sign of an old export.
        if (*value == "same" || *value == false)
            && let Some(setting) = SETTINGS.iter().find(|setting| setting.key == name)
        {
            (setting.set)(&mut of_file, (setting.get)(&Settings::default()));
        }
        // To ignore `refuse` would leave a rule that drops. Then it is a mistake in the file.
        let drops = matches!(in_force.when_queue_full, WhenQueueFull::Drop | WhenQueueFull::DropOldest);
        if !(drops && name == "when_queue_full") {
            warnings.insert(name.clone(), advice.to_owned());
        }
    }
    for setting in of_file.inherited_limits() {
        let key = setting.key;
        if (setting.get)(in_force) == (setting.get)(&new) {
            let warning = format!(
                "{key} stays as it is, since the file only repeats the defaults from before 0.4.0; remove it, or set that value with \
                 quartet settings set if you mean it"
            );
            warnings.insert(key.to_owned(), warning);
        }
    }
    warnings
}

fn assignment(name: &str, value: &Value) -> String {
    match value {
        Value::Null => format!("{name}=default"),
        Value::String(text) => format!("{name}={text}"),
        other => format!("{name}={other}"),
    }
}

fn value_of(all: &Settings, name: &str) -> Value {
    let key = settings::keys(all).into_iter().find(|key| key.name == name);
    key.map_or(Value::Null, |key| {
        to_json_int_bool_or_string(key.value.as_ref().map_or("never", |(toml, _)| toml.trim_matches('"')))
    })
}
