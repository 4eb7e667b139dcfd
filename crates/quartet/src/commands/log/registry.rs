//! Describes a logged change of users, bans or tokens. The output never includes the hash of a password or token.

use quartet_broker::{ChangeRegistry, RegistryChange};
use serde_json::{Map, Value};

pub(super) fn line(command: &ChangeRegistry) -> String {
    match (&command.action, &command.change) {
        (Some(deed), _) => format!("{} {}, by {} from {}", deed.action, deed.subject, deed.who, deed.from),
        (None, RegistryChange::Failed(number)) => format!("the change of audit record {number} has failed"),
        (None, RegistryChange::SignOut(..)) => "an operator signs out".to_owned(),
        (None, RegistryChange::Switch(switch)) if !switch.actions.is_empty() => {
            let all = switch.actions.iter().map(|deed| format!("{} {}", deed.action, deed.subject));
            format!("at once, by {}: {}", switch.actions[0].who, Vec::from_iter(all).join("; "))
        }
        (None, _) => "a change of the registry".to_owned(),
    }
}

pub(super) fn json(command: &ChangeRegistry) -> Value {
    let deed = command
        .action
        .iter()
        .flat_map(|deed| deed.fields())
        .map(|(name, text)| (name.to_owned(), text.into()));
    let own = [("kind", "change-registry".into()), ("text", line(command).into())]
        .map(|(name, value)| (name.to_owned(), value));
    deed.chain(own).collect::<Map<_, _>>().into()
}
