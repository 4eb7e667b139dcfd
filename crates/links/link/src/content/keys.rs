//! How a message keeps its identity across a link.
//!
//! A *derived key* is a hash of the origin (the cluster and the link), the user, the topic and the publisher's key. Each part of a split
//! message adds its number. Nothing in it changes with a retry, a failover or a restore.

use quartet_broker::{IDEMPOTENCY_KEY, PublishKey};
use quartet_packet::PublishProperties;

use super::{Part, field};

const UNSALTED: PublishKey = PublishKey([0; 16]);

/// Which messages get a derived key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Derive {
    #[default]
    Never,
    /// Those with a key, for receivers in this cluster. They drop duplicates even by a key that no broker has checked.
    Here,
    /// Those with a key. Keys for all would fill the other broker's memory for keys.
    ForBroker,
    /// All. One without a key has its id in that place.
    Always,
}

/// A link's rule for keys.
#[derive(Clone, Debug, Default)]
pub(crate) struct Keys {
    pub(crate) derive: Derive,
    /// The name with which the link was added, and the log entry.
    pub(crate) link: String,
}

impl Part<'_> {
    /// The part's derived key, if its link gives it one.
    pub(crate) fn key(&self) -> Option<String> {
        let (Keys { derive, link }, message) = (self.keys, &self.record.message);
        let property =
            || message.properties.last_user_property(IDEMPOTENCY_KEY).filter(|key| !key.is_empty());
        let basis = match (derive, self.used_key()) {
            (Derive::Never, _) => return None,
            (_, Some(key)) => key,
            (Derive::Here, None) => UNSALTED.derive(&[
                field::user(self).unwrap_or_default().as_bytes(),
                message.topic.as_bytes(),
                property()?.as_bytes(),
            ]),
            (Derive::ForBroker, None) if !self.record.is_key_judged || property().is_none() => return None,
            (Derive::ForBroker | Derive::Always, None) => {
                UNSALTED.derive(&[message.id?.to_string().as_bytes()])
            }
        };
        let whole = text(basis.derive(&[link.as_bytes()]));
        Some(self.number.map(|number| format!("{whole}.{number}")).unwrap_or(whole))
    }

    /// The hash that the part has for later links, once it is republished.
    pub(crate) fn republished_key(&self) -> Option<PublishKey> {
        let number = self.number.unwrap_or(0) as u64;
        Some(self.used_key()?.derive(&[self.keys.link.as_bytes(), &number.to_le_bytes()]))
    }

    /// The message's id, if the link sends ids beside its keys.
    pub(crate) fn sent_id(&self) -> Option<String> {
        (self.keys.derive == Derive::Always).then(|| self.record.id()).flatten()
    }

    /// The message's properties, with the derived key in place of the publisher's.
    #[must_use]
    pub fn properties(&self) -> PublishProperties {
        let properties = &self.record.message.properties;
        self.key().map_or_else(|| properties.clone(), |key| with_key(properties, &key))
    }

    /// The properties that fields and jq read. Where keys are derived without the option, they still see the publisher's key.
    pub(crate) fn field_properties(&self) -> PublishProperties {
        if self.keys.derive == Derive::Always {
            self.properties()
        } else {
            self.record.message.properties.clone()
        }
    }

    fn used_key(&self) -> Option<PublishKey> {
        self.record.message.published_by.as_ref()?.key
    }
}

pub(crate) fn with_key(properties: &PublishProperties, key: &str) -> PublishProperties {
    properties
        .without_user_properties(|name| name == IDEMPOTENCY_KEY)
        .with_user_properties(&[(IDEMPOTENCY_KEY, key)])
}

/// The key of a request that holds the parts with these keys.
pub(crate) fn key_of_all(keys: &[&str]) -> String {
    match keys {
        [only] => (*only).to_owned(),
        _ => text(UNSALTED.derive(&Vec::from_iter(keys.iter().map(|key| key.as_bytes())))),
    }
}

fn text(key: PublishKey) -> String {
    format!("{:032x}", u128::from_be_bytes(key.0))
}
