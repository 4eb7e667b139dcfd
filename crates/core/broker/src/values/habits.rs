//! What a session has learnt about its client's library. Each later connection starts with it.

use crate::values::digest::DigestHasher;

/// The habits of a client. Most clients have the default value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Habits {
    /// How many QoS 2 messages it has collected before it sent their PUBRECs. 0 if that was never reported.
    pub batch: u16,
    /// Whether it has resent a message with a topic alias of an earlier connection. It is then offered no aliases.
    pub resends_aliases: bool,
}

impl Habits {
    /// Adds nothing for the default value, so that older releases get the same digest.
    pub(crate) fn add_to_digest(self, mixer: DigestHasher) -> DigestHasher {
        let Self { batch, resends_aliases } = self;
        if self == Self::default() { mixer } else { mixer.word(batch.into()).flag(resends_aliases) }
    }
}
