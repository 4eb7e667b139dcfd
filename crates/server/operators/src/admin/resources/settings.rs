//! Each cluster setting as a resource. Removing the resource resets the setting to its default.

use std::collections::BTreeMap;

use quartet_admin::resources::Resource;
use quartet_broker::{AnnotationKey, AnnotationKind, Broker, Page, SETTINGS, Settings, WhenQueueFull};
use quartet_configuration::settings::{self, retired};
use quartet_replica::Replica;
use serde_json::Value;
use tonic::Status;

use super::change_set::{Change, ChangeSet};
use super::{Catalogue, Outlook, Resolved, ResourceKind, one_page, to_json_int_bool_or_string};
use crate::admin::service::refused;

const DEFAULT: &str = "default";

pub(super) struct ClusterSettings;

impl Catalogue for ClusterSettings {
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

    fn find_outdated(&self, replica: &Replica, resources: &[Resource]) -> BTreeMap<String, String> {
        outdated(&replica.read(|broker| broker.settings().clone()), resources)
    }

    /// The ownership key includes the value, so a file owns a setting only while it has the value that the file gave it.
    fn owner_annotation_key(&self, name: &str, value: &Value) -> Option<AnnotationKey> {
        // Stored keys have the short name of this rule.
        let text = if *value == WhenQueueFull::Drop.name() { "drop".to_owned() } else { text_of(value) };
        Some(AnnotationKind::MadeSetting.of(&format!("{name}={text}")))
    }
}

impl ResourceKind for ClusterSettings {
    /// The value as `quartet settings set` takes it.
    type Spec = String;

    fn find(&self, broker: &Broker, name: &str) -> Option<String> {
        value_of(broker.settings(), name)
    }

    fn spell(&self, text: &String) -> Value {
        to_json_int_bool_or_string(text)
    }

    fn read(&self, _: &Replica, _: &str, value: &Value) -> Result<String, Status> {
        Ok(text_of(value))
    }

    fn resolve(
        &self,
        outlook: &mut Outlook,
        section: &Resource,
        _: Option<&String>,
    ) -> Result<Resolved<String>, Status> {
        outlook.settings = changed(&outlook.settings, section)?;
        let after =
            if section.value.is_null() { None } else { value_of(&outlook.settings, section.name.trim()) };
        Ok(Resolved::harmless(after))
    }

    fn changes(
        &self,
        earlier: &ChangeSet,
        name: &str,
        _: Option<&String>,
        after: Option<&String>,
    ) -> Result<Vec<Change>, Status> {
        let assignment = format!("{name}={}", after.map_or(DEFAULT, String::as_str));
        let wanted =
            settings::changed(earlier.settings(), std::slice::from_ref(&assignment)).map_err(refused)?;
        settings::check_known(&wanted, earlier.replica.cluster_version()).map_err(refused)?;
        Ok(vec![Change::Setting(assignment, Box::new(wanted))])
    }
}

pub(super) fn changed(before: &Settings, Resource { name, value }: &Resource) -> Result<Settings, Status> {
    settings::changed(before, &[format!("{name}={}", text_of(value))]).map_err(refused)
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

fn text_of(value: &Value) -> String {
    match value {
        Value::Null => DEFAULT.to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn value_of(all: &Settings, name: &str) -> Option<String> {
    let key = settings::keys(all).into_iter().find(|key| key.name == name)?;
    Some(key.value.as_ref().map_or("never", |(toml, _)| toml.trim_matches('"')).to_owned())
}
