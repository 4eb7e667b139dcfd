//! Remembers the secret that a file gave a user, once an operator replaces it. The unchanged file then does not bring it back.

use base64::prelude::{BASE64_STANDARD, Engine};
use quartet_broker::AnnotationKind::{MadeUser, ReplacedSecret};
use quartet_broker::{Broker, SecretHash, UserEdit};

use crate::admin::registry::Annotations;

const DIGEST: &str = "digest ";
const TEXT: &str = "text ";
const NONE: &str = "none";

/// What to note before these edits are made. After several changes by hand, the first replaced secret is still the file's.
pub(in crate::admin) fn replaced_by(broker: &Broker, edits: &[UserEdit]) -> Annotations {
    let registry = broker.registry();
    let note = |edit: &UserEdit| {
        let (user, made, key) =
            (registry.users().get(&edit.name)?, MadeUser.of(&edit.name), ReplacedSecret.of(&edit.name));
        registry.annotation(&made).or(registry.annotation(&made.declared()))?;
        let is_replaced = edit.clone().applied_to(Some(user), broker.date()).secret != user.secret;
        let text = match (is_replaced && registry.annotation(&key).is_none()).then_some(&user.secret)? {
            Some(SecretHash::Digest(bytes)) => format!("{DIGEST}{}", BASE64_STANDARD.encode(bytes)),
            Some(SecretHash::Text(text)) => format!("{TEXT}{text}"),
            None => NONE.to_owned(),
        };
        Some((key, Some(text.into())))
    };
    edits.iter().filter_map(note).collect()
}

/// Whether the file left the user without a secret, and an operator has given it one.
pub(super) fn replaced_none(broker: &Broker, user: &str) -> bool {
    broker.registry().annotation(&ReplacedSecret.of(user)) == Some(NONE)
}

/// The secret of the file that an operator has replaced, if any.
pub(super) fn replaced(broker: &Broker, user: &str) -> Option<SecretHash> {
    let text = broker.registry().annotation(&ReplacedSecret.of(user))?;
    match text.strip_prefix(DIGEST) {
        Some(bytes) => BASE64_STANDARD.decode(bytes).ok()?.try_into().ok().map(SecretHash::Digest),
        None => Some(SecretHash::Text(text.strip_prefix(TEXT)?.into())),
    }
}
