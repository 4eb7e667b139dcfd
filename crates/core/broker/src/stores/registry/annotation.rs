//! Annotations: what nodes remember about the origin of a user, a link or a limit. The core only deletes one together with its subject.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::stores::registry::Registry;
use crate::stores::registry::rows::{RegistryKey, RegistryRow};
use crate::values::receiver::RuleHolder;

/// Most annotations besides two for each user and one for each tenant: more than all links, streams, queues, limits and settings together.
const BESIDE_USERS: usize = 65_536;

/// What an annotation says. For each `Made…`, `quartet apply` has made the subject, and the text lists the owners of the files
/// that name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AnnotationKind {
    /// The subject is a user.
    MadeUser,
    /// The subject is a link, or the link of a stream or a work queue.
    MadeLink,
    /// The subject is the queue rule of a user.
    MadeUserRule,
    /// The subject is the queue rule of a session.
    MadeSessionRule,
    /// The subject is a setting.
    MadeSetting,
    /// The subject is an owner, and the text is a hash of its file that was applied last.
    AppliedFile,
    /// The subject is a user that a token for some groups has disabled, and no operator since.
    DisabledInScope,
    /// The subject is a link, and the text lists the fields that its file treats as secrets.
    SecretFields,
    /// The subject is a tenant.
    MadeTenant,
}

/// An annotation's kind, and the name of its subject.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AnnotationKey(pub AnnotationKind, pub Box<str>);

impl AnnotationKind {
    /// All kinds, in the order of their numbers on disk.
    pub const ALL: [Self; 9] = [
        Self::MadeUser,
        Self::MadeLink,
        Self::MadeUserRule,
        Self::MadeSessionRule,
        Self::MadeSetting,
        Self::AppliedFile,
        Self::DisabledInScope,
        Self::SecretFields,
        Self::MadeTenant,
    ];

    /// The key for the subject with this name.
    #[must_use]
    pub fn of(self, name: &str) -> AnnotationKey {
        AnnotationKey(self, name.into())
    }

    /// The kind's number on disk.
    #[must_use]
    pub fn number(self) -> u8 {
        (0..).zip(Self::ALL).find_map(|(number, kind)| (kind == self).then_some(number)).unwrap_or(u8::MAX)
    }
}

impl From<&RuleHolder> for AnnotationKey {
    fn from(holder: &RuleHolder) -> Self {
        match holder {
            RuleHolder::User(name) => AnnotationKind::MadeUserRule.of(name.as_str()),
            RuleHolder::Session(id) => AnnotationKind::MadeSessionRule.of(id.as_str()),
        }
    }
}

impl Registry {
    /// The text of an annotation.
    #[must_use]
    pub fn annotation(&self, key: &AnnotationKey) -> Option<&str> {
        self.annotations.get(key).map(|text| &**text)
    }

    /// Gives the keys this text, or deletes them. Returns false, and changes nothing, if there is no room.
    pub(crate) fn annotate(&mut self, keys: Vec<AnnotationKey>, text: Option<&str>) -> bool {
        let Some(text) = text else {
            keys.into_iter().for_each(|key| self.delete_annotation(key));
            return true;
        };
        let has_room =
            self.annotations.len() + keys.len() <= 2 * self.users.len() + self.tenants.len() + BESIDE_USERS;
        if has_room {
            keys.into_iter().for_each(|key| self.put(RegistryRow::Annotation(key, text.into())));
        }
        has_room
    }

    pub(crate) fn delete_annotation(&mut self, key: AnnotationKey) {
        self.delete(RegistryKey::Annotation(key));
    }
}
