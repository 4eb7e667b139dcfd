//! Quartet's extensions to MQTT that a client can request with a user property in CONNECT. CONNACK confirms each with the same property.

use quartet_packet::{UserProperties, Utf8String};

const WHEN_FULL: &str = "when-full";

/// An extension to MQTT. A broker that lacks the extension would silently ignore it, so the client asks for a confirmation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// A message whose key was used before is not published again.
    IdempotencyKeys,
    /// Each message comes with an id that stays the same when it is sent again.
    MessageIds,
}

impl Feature {
    /// The name of the feature's user property. Its value is `true` in CONNECT and CONNACK, and the idempotency key or message id in
    /// PUBLISH.
    pub fn property(self) -> &'static str {
        match self {
            Self::IdempotencyKeys => "idempotency-key",
            Self::MessageIds => "message-id",
        }
    }

    /// Returns the CONNECT user properties `properties`, extended by the request for this feature.
    pub fn asked_in(self, properties: &UserProperties) -> UserProperties {
        let asking = Utf8String::try_from(self.property()).ok().zip(Utf8String::try_from("true").ok());
        UserProperties::new(properties.iter().chain(asking)).unwrap_or_else(|_| properties.clone())
    }

    /// Checks that the user properties of CONNACK confirm this feature. The error tells the user how to get the feature.
    pub fn confirmed_in(self, properties: &UserProperties) -> Result<(), &'static str> {
        match self {
            _ if properties.is_true(self.property()) => Ok(()),
            Self::IdempotencyKeys => {
                Err("the broker has no idempotency keys; Quartet always has them from behaviour 9 on")
            }
            Self::MessageIds => Err("the broker gives no message ids; Quartet does"),
        }
    }
}

/// Returns the CONNECT user properties `properties` with `when-full` = `refuse`, unless they have `when-full` already. CONNACK does not
/// confirm it, since most other brokers never make a publisher wait.
pub(crate) fn refusals_asked_in(properties: &UserProperties) -> UserProperties {
    if properties.iter().any(|(name, _)| name.as_str() == WHEN_FULL) {
        return properties.clone();
    }
    let asking = Utf8String::try_from(WHEN_FULL).ok().zip(Utf8String::try_from("refuse").ok());
    UserProperties::new(properties.iter().chain(asking)).unwrap_or_else(|_| properties.clone())
}
