//! What a client can ask Quartet for in CONNECT. CONNACK confirms each with the same user property.

use quartet_packet::{UserProperties, Utf8String};

/// Something that a broker may lack. It would then ignore it without a word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// A message whose key was used before is not published again.
    IdempotencyKeys,
    /// Each message comes with an id that stays the same when it is sent again.
    MessageIds,
}

impl Feature {
    /// Its user property: in CONNECT and CONNACK with the value `true`, and in PUBLISH with the key or the id.
    pub fn property(self) -> &'static str {
        match self {
            Self::IdempotencyKeys => "idempotency-key",
            Self::MessageIds => "message-id",
        }
    }

    /// The user properties of a CONNECT that also asks for this.
    pub fn asked_in(self, properties: &UserProperties) -> UserProperties {
        let asking = Utf8String::try_from(self.property()).ok().zip(Utf8String::try_from("true").ok());
        UserProperties::new(properties.iter().chain(asking)).unwrap_or_else(|_| properties.clone())
    }

    /// Checks the user properties of CONNACK. The error says what to do.
    pub fn confirmed_in(self, properties: &UserProperties) -> Result<(), &'static str> {
        match self {
            _ if properties.is_true(self.property()) => Ok(()),
            Self::IdempotencyKeys => Err(
                "the broker has no idempotency keys; in Quartet 0.6.0 or later: quartet settings set idempotency_keys=true",
            ),
            Self::MessageIds => {
                Err("the broker gives no message ids; that needs Quartet with behaviour 6 or later")
            }
        }
    }
}
