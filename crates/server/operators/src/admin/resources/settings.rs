//! Each cluster setting as a resource of `quartet apply`. Removing the resource resets the setting to its default.

use futures::future::BoxFuture;
use quartet_admin::carry_out;
use quartet_admin::resources::{Difference, Resource};
use quartet_admin::settings::ChangeSettings;
use quartet_broker::{AnnotationKey, AnnotationKind, Broker, Page, SETTINGS, Settings};
use quartet_configuration::settings;
use serde_json::Value;
use tonic::Status;

use super::Together;
use super::{Outlook, ResourceKind, one_page, to_json_int_bool_or_string};
use crate::admin::Service;
use crate::admin::service::refused;

pub(super) struct ClusterSettings;

impl ResourceKind for ClusterSettings {
    fn list_names(&self, broker: &Broker, _: &str) -> Page<String> {
        let defaults = Settings::of_new_clusters();
        one_page(
            SETTINGS
                .iter()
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

    /// The ownership key includes the value, so a file owns a setting only while it has the value that the file gave it.
    fn owner_annotation_key(&self, name: &str, value: &Value) -> Option<AnnotationKey> {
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
